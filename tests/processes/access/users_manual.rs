//! Runs the commands of the manual page about users and roles as written.

use crate::support::{Fleet, manual::Manual, stderr_of};

const PAGE: &str = include_str!("../../../docs/guides/users.md");

#[test]
fn users_page_works_as_written() {
    let fleet = Fleet::start();
    // The page begins after the login with the setup secret, which the demo has used already.
    let mut manual = Manual::of(&fleet, &[]);
    manual.run_page(PAGE);

    let [before, after] = manual.outputs_of("bursar user explain ")[..] else { panic!("the page explains a permission twice") };
    let is_allowed = |output: &str| output.lines().any(|line| line.starts_with("allowed ") && line.ends_with(" yes"));
    assert!(is_allowed(before) && !is_allowed(after), "{before}\n{after}");
    let users = manual.outputs_of("bursar user list").concat();
    for shown in ["System administrator", "Berlin operator@site:Berlin", "Auditor"] {
        assert!(users.contains(shown), "{shown}: {users}");
    }

    let refused = manual.shell.run("bursar user list");
    assert_eq!(refused.status.code(), Some(3), "the page ends with a logout: {}", stderr_of(&refused));
    manual.shell.output_of("bursar login --user vera --password-file vera.password --context vera");
    manual.shell.output_of("bursar site list");
    let refused = manual.shell.run("bursar site add Paris");
    let errors = stderr_of(&refused);
    assert!(refused.status.code() == Some(3) && errors.contains("permission_missing"), "an auditor changes nothing: {errors}");
}
