//! Commands for users, roles, sessions and grants.

use std::fs;

use bursar_wire::{
    Problem,
    objects::ObjectRef,
    problem::{FieldError, MissingPermission},
};
use serde_json::{Value, json};

use crate::harness::{CommandResult, Harness, QUORUM_PROBE, event, page, problem, site, stamp, status};

const STATUS: &str = "GET /api/v1/status?consistency=stale";
const ADA: &str = "GET /api/v1/users?filter=name%3Dada&limit=10";
const BEN: &str = "GET /api/v1/users?filter=name%3Dben&limit=10";
const AUDITOR: &str = "GET /api/v1/roles?filter=name%3DAuditor&limit=10";
const SITE_OPERATOR: &str = "GET /api/v1/roles?filter=name%3DSite%20operator&limit=10";
const BERLIN: &str = "GET /api/v1/sites?filter=name%3DBerlin&limit=10";
const PASSWORD: &str = "correct horse battery";

fn named(kind: &str, id: u64, name: &str) -> Value {
    json!({ "kind": kind, "id": id, "name": name })
}

fn ada() -> Value {
    let grant = json!({ "role": named("role", 1, "System administrator"), "scope": null });
    json!({
        "id": 3, "name": "ada", "email": "ada@example.com", "enabled": true, "present": true, "has_password": true,
        "grants": [grant], "created": stamp(5), "changed": stamp(7), "etag": "1-7",
    })
}

fn grants_of_ben() -> [Value; 2] {
    let operator = json!({ "role": named("role", 3, "Site operator"), "scope": named("site", 2, "Berlin") });
    [operator, json!({ "role": named("role", 5, "Auditor"), "scope": null })]
}

fn ben() -> Value {
    json!({
        "id": 4, "name": "ben", "email": null, "enabled": false, "present": true, "has_password": false,
        "grants": grants_of_ben(), "created": stamp(5), "changed": stamp(7), "etag": "1-7",
    })
}

fn role(id: u64, name: &str, permissions: &[&str]) -> Value {
    json!({
        "id": id, "name": name, "description": "Operates the storage.", "built_in": id < 7, "permissions": permissions,
        "created": stamp(5), "changed": stamp(7), "etag": "1-7",
    })
}

/// The token of a session of ada.
fn session() -> Value {
    json!({
        "id": 9, "name": "session", "expires_at": "2031-05-17T20:30:00.000Z", "user": named("user", 3, "ada"),
        "session": { "address": "192.0.2.7", "used_at": "2031-05-17T08:30:00.000Z", "idle_seconds": 1800 },
        "created": stamp(8), "changed": stamp(8),
    })
}

fn whoami() -> Value {
    json!({ "actor": { "kind": "user", "id": 3, "token": 9 }, "token": session(), "user": ada() })
}

/// Expects the requests of a login with a password.
fn expect_login(harness: Harness) -> Harness {
    let started = json!({
        "token": 9, "user": named("user", 3, "ada"), "secret": "session-1", "expires_at": "2031-05-17T20:30:00.000Z",
        "idle_seconds": 1800,
    });
    let harness = harness.expect("POST /api/v1/session", 201, started).expect("GET /api/v1/whoami", 200, whoami());
    harness.expect(STATUS, 200, status("OK", json!([])))
}

fn assert_logged_in(harness: &Harness, result: &CommandResult) {
    let expected = "\
logged in as user “ada”
the session ends at 2031-05-17T20:30:00.000Z, or after 30 minutes without use
";
    assert_eq!((result.code, result.out.as_str()), (0, expected), "{}", result.err);
    let requests = harness.requests();
    assert_eq!(requests[0]["body"], json!({ "user": "ada", "password": PASSWORD, "cookie": false }));
    assert_eq!((&requests[0]["authorization"], &requests[1]["authorization"]), (&Value::Null, &json!("Bearer session-1")));
    assert!(!format!("{result:?}").contains("session-1"), "the token is saved, not shown");
}

#[tokio::test]
async fn users_are_listed_and_shown_with_their_grants() {
    let harness = Harness::start().await.expect("GET /api/v1/users?limit=1000", 200, page(vec![ada(), ben()]));
    let expected = "\
ID  NAME  EMAIL            STATE     GRANTS                              CHANGED
3   ada   ada@example.com  enabled   System administrator                2031-05-17T08:30:00.000Z
4   ben   -                disabled  Site operator@site:Berlin, Auditor  2031-05-17T08:30:00.000Z
";
    let result = harness.run("user list").await;
    assert_eq!((result.code, result.out.as_str(), result.err.as_str()), (0, expected, ""));

    // The name of a removed user can be used again.
    let mut removed = ben();
    (removed["id"], removed["present"]) = (json!(2), json!(false));
    let result = Harness::start().await.expect(BEN, 200, page(vec![removed, ben()])).run("user show ben").await;
    let expected = "\
id        4
name      ben
email     -
state     disabled
password  none
grants    Site operator@site:Berlin, Auditor
created   2031-05-17T08:30:00.000Z by token 1, at 1-5
changed   2031-05-17T08:30:00.000Z by token 1, at 1-7
etag      1-7
";
    assert_eq!((result.code, result.out.as_str()), (0, expected), "{}", result.err);
}

#[tokio::test]
async fn explanation_shows_what_each_grant_contributes() {
    let [operator, auditor] = grants_of_ben();
    let explanation = json!({
        "user": named("user", 4, "ben"), "permission": "storage.server.drain", "scope": named("site", 2, "Berlin"),
        "allowed": true, "reason": "Site operator includes it.",
        "grants": [
            { "grant": operator, "included_by": "storage", "applies": true },
            { "grant": auditor, "included_by": null, "applies": true },
        ],
    });
    let harness = Harness::start().await.expect(BEN, 200, page(vec![ben()])).expect(BERLIN, 200, page(vec![site(2, "Berlin")]));
    let harness = harness.expect("GET /api/v1/users/4/explain?permission=storage.server.drain&site=2", 200, explanation);
    let result = harness.run("user explain ben storage.server.drain --site Berlin").await;
    let expected = "\
user        user “ben”
permission  storage.server.drain
scope       site “Berlin”
allowed     yes
reason      Site operator includes it.

GRANT                      INCLUDED BY  APPLIES
Site operator@site:Berlin  storage      yes
Auditor                    -            yes
";
    assert_eq!((result.code, result.out.as_str()), (0, expected), "{}", result.err);
}

#[tokio::test]
async fn own_permissions_are_explained_without_user_read() {
    let explanation = json!({
        "user": named("user", 3, "ada"), "permission": "user.read", "scope": null, "allowed": false, "reason": "No role.",
        "grants": [],
    });
    let harness = Harness::start().await.expect_problem(ADA, problem(403, "permission_missing"));
    let harness = harness.expect("GET /api/v1/whoami", 200, whoami());
    let harness = harness.expect("GET /api/v1/users/3/explain?permission=user.read", 200, explanation);
    let result = harness.run("user explain ada user.read").await;
    assert!(result.code == 0 && result.out.contains("allowed     no\n"), "{result:?}");
}

#[tokio::test]
async fn unknown_permission_leads_to_the_list() {
    let refusal = Problem::from(FieldError::new("?permission", "is not a permission; see /api/v1/permissions"));
    let harness = Harness::start().await.expect(BEN, 200, page(vec![ben()]));
    let harness = harness.expect_problem("GET /api/v1/users/4/explain?permission=storage", refusal);
    let result = harness.run("user explain ben storage").await;
    let expected = "error: Unknown permission “storage”.\nnext: bursar role permissions\n";
    assert_eq!((result.code, result.err.as_str()), (2, expected));
}

#[tokio::test]
async fn password_file_with_two_lines_is_refused() {
    let harness = Harness::start().await;
    let file = harness.secret_file("password", "correct horse\nbattery staple\n");
    let result = harness.run(&format!("user add ben --password-file {file}")).await;
    assert!(result.code == 2 && result.err.contains("has more than one line") && !result.err.contains("horse"), "{result:?}");
}

#[tokio::test]
async fn user_is_created_with_grants_by_name() {
    let harness = Harness::start().await.expect(SITE_OPERATOR, 200, page(vec![role(3, "Site operator", &["storage"])]));
    let harness = harness.expect(BERLIN, 200, page(vec![site(2, "Berlin")])).expect("POST /api/v1/users", 201, ben());
    let file = harness.secret_file("password", &format!("{PASSWORD}\n"));
    let words = ["user", "add", "ben", "--grant", "Site operator@Site:Berlin", "--password-file", &file];
    let result = harness.run_words(&words).await;
    assert_eq!((result.code, result.err.as_str()), (0, "created user “ben”\n"));
    let request = json!({ "name": "ben", "password": PASSWORD, "grants": [{ "role": 3, "site": 2 }], "enabled": true });
    assert_eq!(harness.requests()[2]["body"], request);

    // Without a file and a terminal, the user has no password.
    let harness = Harness::start().await.expect("POST /api/v1/users", 201, ben());
    let result = harness.run("user add ben").await;
    assert!(result.code == 0 && result.err.contains("set one with `bursar user edit ben --password-file -`\n"), "{result:?}");
    assert_eq!(harness.requests()[0]["body"].get("password"), None);
}

#[tokio::test]
async fn new_password_is_typed_twice() {
    let typed = "correct horse battery\ncorrect horse battery\n";
    let harness = Harness::start().await.with_input(typed).expect("POST /api/v1/users", 201, ada());
    let result = harness.run("user add ada").await;
    let prompts = "Password (empty: the user cannot log in): Repeat the password: created user “ada”\n";
    assert_eq!((result.code, result.err.as_str()), (0, prompts));
    assert_eq!(harness.requests()[0]["body"]["password"], PASSWORD);

    for (typed, message) in [
        ("correct horse battery\ncorrect horse\n", "error: The two passwords differ.\n"),
        ("horse\nhorse\n", "error: The new password must have 10 to 256 characters.\n"),
    ] {
        let result = Harness::start().await.with_input(typed).run("user add ada").await;
        assert!(result.code == 2 && result.err.contains(message), "{result:?}");
    }
}

#[tokio::test]
async fn own_password_is_changed_with_the_present_one() {
    let typed = "old password\ncorrect horse battery\ncorrect horse battery\n";
    let harness = Harness::start().await.with_input(typed).expect("POST /api/v1/session/password", 204, Value::Null);
    let result = harness.run("user password").await;
    assert_eq!(result.code, 0, "{result:?}");
    assert_eq!(harness.requests()[0]["body"], json!({ "password": "old password", "new_password": PASSWORD }));
    let result = Harness::start().await.run("user password").await;
    assert!(result.code == 2 && result.err.contains("set --present-password-file"), "{result:?}");
}

#[tokio::test]
async fn grants_are_revoked_and_added_in_one_request() {
    let harness = Harness::start().await.expect(BEN, 200, page(vec![ben()]));
    let harness = harness.expect(AUDITOR, 200, page(vec![role(5, "Auditor", &["site.read"])]));
    let harness = harness.expect(BERLIN, 200, page(vec![site(2, "Berlin")])).expect("PATCH /api/v1/users/4", 200, ben());
    let words = ["user", "edit", "ben", "--revoke", "Site operator@site:Berlin", "--grant", "Auditor@site:Berlin", "--enable"];
    let result = harness.run_words(&words).await;
    assert_eq!(result.code, 0, "{result:?}");
    let edit = &harness.requests()[3];
    assert_eq!(edit["body"], json!({ "grants": [{ "role": 5 }, { "role": 5, "site": 2 }], "enabled": true }));
    assert_eq!(edit["if-match"], "\"1-7\"", "a concurrent change is not undone");

    let result =
        Harness::start().await.expect(BEN, 200, page(vec![ben()])).run("user edit ben --revoke Auditor@site:Berlin").await;
    let expected = "\
error: Not found: grant “Auditor@site:Berlin” of user “ben”.
  Site operator@site:Berlin
  Auditor
next: bursar user show 4
";
    assert_eq!((result.code, result.err.as_str()), (4, expected));
}

#[tokio::test]
async fn misspelled_grant_is_reported_with_the_accepted_forms() {
    let request = "GET /api/v1/roles?filter=name%3DAuditor%40Berlin&limit=10";
    let vault = "GET /api/v1/destinations?filter=name%3DBerlin&limit=10";
    let harness = Harness::start().await.expect(request, 200, page(vec![])).expect(BERLIN, 200, page(vec![site(2, "Berlin")]));
    let result = harness.run("user add ben --grant Auditor@Berlin").await;
    assert!(result.code == 4 && result.err.contains("\nhint: Did you mean Auditor@site:Berlin?\n"), "{result:?}");

    let harness = Harness::start().await.expect(request, 200, page(vec![])).expect(BERLIN, 200, page(vec![]));
    let result = harness.expect(vault, 200, page(vec![])).run("user add ben --grant Auditor@Berlin").await;
    let expected = "\
error: Not found: role “Auditor@Berlin”.
hint: A grant is written ROLE, ROLE@site:NAME or ROLE@destination:NAME.
next: bursar role list
";
    assert_eq!((result.code, result.err.as_str()), (4, expected));
}

#[tokio::test]
async fn role_is_created_as_a_copy_without_a_permission() {
    let permissions = ["alert", "site.add", "site.edit", "site.read"];
    let harness = Harness::start().await.expect(SITE_OPERATOR, 200, page(vec![role(3, "Site operator", &["alert", "site"])]));
    let harness = harness.expect("POST /api/v1/roles", 201, role(7, "Berlin operator", &permissions));
    let words = ["role", "add", "Berlin operator", "--copy-of", "Site operator", "--deny", "site.remove"];
    let result = harness.run_words(&words).await;
    let expected = "\
id            7
name          Berlin operator
description   Operates the storage.
built in      no
permissions   alert, site.add, site.edit, site.read
full control  no
created       2031-05-17T08:30:00.000Z by token 1, at 1-5
changed       2031-05-17T08:30:00.000Z by token 1, at 1-7
etag          1-7
";
    assert_eq!((result.code, result.out.as_str(), result.err.as_str()), (0, expected, "created role “Berlin operator”\n"));
    let request = json!({ "name": "Berlin operator", "copy_of": 3, "permissions": permissions });
    assert_eq!(harness.requests()[1]["body"], request);
}

#[tokio::test]
async fn token_for_a_service_has_grants() {
    let issued = json!({ "id": 8, "name": "monitoring", "expires_at": null, "created": stamp(4), "secret": "bearer-8" });
    let harness = Harness::start().await.expect(AUDITOR, 200, page(vec![role(5, "Auditor", &["site.read"])]));
    let harness = harness.expect("POST /api/v1/tokens", 201, issued);
    let result = harness.run("token add monitoring --service --grant Auditor").await;
    assert_eq!((result.code, result.out.as_str()), (0, "bearer-8\n"), "{}", result.err);
    assert_eq!(harness.requests()[1]["body"], json!({ "name": "monitoring", "service": true, "grants": [{ "role": 5 }] }));
}

#[tokio::test]
async fn sessions_are_listed_with_a_filter() {
    let list = "GET /api/v1/tokens?filter=session%3Dtrue&limit=1000";
    let result = Harness::start().await.expect(list, 200, page(vec![session()])).run("token list --filter session=on").await;
    let expected = "\
ID  NAME     USER  GRANTS           SESSION         EXPIRES                   ISSUED                    BY
9   session  ada   all of the user  from 192.0.2.7  2031-05-17T20:30:00.000Z  2031-05-17T08:30:00.000Z  token 1
";
    assert_eq!((result.code, result.out.as_str()), (0, expected), "{}", result.err);
}

#[tokio::test]
async fn user_logs_in_with_a_typed_password() {
    let harness = expect_login(Harness::start().await.with_input("correct horse battery\n"));
    let result = harness.run("login --user ada").await;
    assert_logged_in(&harness, &result);
    assert!(result.err.starts_with("Password of ada: saved context “default” in "), "{}", result.err);
}

#[tokio::test]
async fn user_logs_in_with_a_password_file() {
    let harness = expect_login(Harness::start().await);
    let file = harness.secret_file("password", &format!("{PASSWORD}\n"));
    let result = harness.run(&format!("login --user ada --password-file {file} --context here")).await;
    assert_logged_in(&harness, &result);
    // Older releases read the same context file and reject unknown fields.
    let config = fs::read_to_string(harness.path("config.toml")).unwrap();
    assert!(!config.contains("ada"), "{config}");

    let harness = harness.expect_problem("GET /api/v1/sites?limit=1000", problem(401, "credential_expired"));
    let result = harness.run("site list").await;
    let expected = "\
error: The request failed. (credential_expired)
  the token is from context “here”
hint: The session has ended. Log in again.
next: bursar login --user ada --context here
";
    assert_eq!((result.code, result.err.as_str()), (3, expected));

    let result = Harness::start().await.run("login --user ada").await;
    assert!(result.code == 2 && result.err.contains("A password is required: set --password-file."), "{result:?}");
}

#[tokio::test]
async fn refused_login_is_not_repeated() {
    let delayed = || problem(429, "sign_in_delayed").with_retry_after(8);
    let wait = "hint: Wait 8 seconds, then try again.\nnext: bursar login --help\n";
    let check = "hint: Check the name and the password. An administrator can set a new password with `bursar user edit NAME --password-file -`.\n";
    for (refusal, advice) in [(delayed(), wait), (problem(401, "sign_in_refused"), check)] {
        let harness = Harness::start().await.with_input("wrong password\n").expect_problem("POST /api/v1/session", refusal);
        let result = harness.run("login --user ada").await;
        assert!(result.code == 3 && result.err.contains(advice) && !result.err.contains("the token"), "{result:?}");
        assert_eq!(harness.requests().len(), 1);
    }
}

#[tokio::test]
async fn logout_ends_the_session_and_removes_the_token() {
    let harness = expect_login(Harness::start().await.with_input("correct horse battery\n"));
    assert_eq!(harness.run("login --user ada").await.code, 0);
    let harness = harness.expect("GET /api/v1/whoami", 200, whoami()).expect("DELETE /api/v1/session", 204, Value::Null);
    let result = harness.run("logout").await;
    assert_eq!((result.code, result.err.as_str()), (0, "logged out: removed the token from context “default”\n"));
    assert!(harness.run("context show").await.out.contains("token    none\n"));
    assert_eq!(harness.run("logout").await.err, "context “default” has no token\n");
    let harness = harness.expect_problem("GET /api/v1/sites?limit=1000", problem(401, "unauthenticated"));
    let result = harness.run("site list").await;
    let expected = "\
error: Context “default” has no token.
hint: Log in, or set --token-file.
next: bursar login --user NAME
";
    assert_eq!((result.code, result.err.as_str()), (3, expected));
}

#[tokio::test]
async fn logout_ends_the_session_of_a_suspended_user() {
    for code in ["user_disabled", "not_confirmed"] {
        let harness = expect_login(Harness::start().await.with_input("correct horse battery\n"));
        assert_eq!(harness.run("login --user ada").await.code, 0);
        let refused = |harness: Harness| harness.expect_problem("GET /api/v1/whoami", problem(401, code));
        // Below feature level 7, the node refuses this too.
        let harness = refused(harness).expect_problem("DELETE /api/v1/session", problem(401, code));
        assert_eq!(harness.run("logout").await.code, 3);
        let harness = refused(harness).expect("DELETE /api/v1/session", 204, Value::Null);
        let result = harness.run("logout").await;
        assert_eq!((result.code, result.err.as_str()), (0, "logged out: removed the token from context “default”\n"));
    }
}

#[tokio::test]
async fn logout_removes_an_expired_token_without_a_quorum() {
    let harness = expect_login(Harness::start().await.with_input("correct horse battery\n"));
    assert_eq!(harness.run("login --user ada").await.code, 0);
    let expired = || problem(401, "credential_expired");
    let harness = harness.expect_no_response(QUORUM_PROBE).expect_problem(STATUS, expired());
    let harness = harness.expect_problem("GET /api/v1/whoami?consistency=stale", expired());
    let result = harness.run("logout").await;
    assert!(result.code == 0 && result.err.contains("may still be valid"), "{result:?}");
    assert!(harness.run("context show").await.out.contains("token    none\n"));
}

#[tokio::test]
async fn logout_asks_before_it_removes_another_token() {
    let token = json!({ "id": 1, "name": "ci", "expires_at": null, "created": stamp(4), "changed": stamp(4) });
    let whoami = || json!({ "actor": { "kind": "token", "id": 1 }, "token": token });
    let harness = Harness::start().await.expect("GET /api/v1/whoami", 200, whoami());
    let config = format!("current = 'home'\n[contexts.home]\nurls = ['{}']\ntoken = 'bearer-1'\n", harness.url);
    harness.secret_file("config.toml", &config);
    let result = harness.run("logout").await;
    assert!(result.code == 2 && result.err.ends_with("next: bursar logout --yes\n"), "{result:?}");
    let harness = harness.expect("GET /api/v1/whoami", 200, whoami());
    assert_eq!(harness.run("logout --yes").await.code, 0);
    assert!(!fs::read_to_string(harness.path("config.toml")).unwrap().contains("bearer-1"));
}

#[tokio::test]
async fn events_of_a_removed_user_are_found_by_name() {
    let mut removed = ben();
    removed["present"] = json!(false);
    let by_name = "GET /api/v1/users?consistency=stale&filter=name%3Dben&limit=10";
    let list = "GET /api/v1/users?consistency=stale&filter=present%3Dfalse&limit=1000";
    for (option, query) in
        [("--actor", "actor=user%3A4&follow=false&since=1-4"), ("--subject", "follow=false&since=1-4&subject=user%3A4")]
    {
        let harness = Harness::start().await.expect(by_name, 200, page(vec![])).expect(list, 200, page(vec![removed.clone()]));
        let harness = harness.expect_text(&format!("GET /api/v1/events?{query}"), 200, format!("{}\n", event(5)));
        let result = harness.run(&format!("event list {option} user:ben --since 1-4")).await;
        assert_eq!((result.code, result.out.lines().count()), (0, 2), "{}", result.err);
    }
}

#[tokio::test]
async fn access_failures_lead_to_the_next_command() {
    let role_3 = Some(ObjectRef { kind: "role".into(), id: 3 });
    let missing = |user| {
        let scope = Some(ObjectRef { kind: "site".into(), id: 2 });
        let missing_permission = Some(MissingPermission { permission: "user.edit".into(), user, scope });
        Problem { missing_permission, ..problem(403, "permission_missing") }
    };
    let read = MissingPermission { permission: "user.read".into(), user: Some(3), scope: None };
    let missing_read = Problem { missing_permission: Some(read), ..problem(403, "permission_missing") };
    for (problem, code, next) in [
        (missing(Some(3)), 3, "bursar user explain 3 user.edit --site 2"),
        (missing(None), 3, "bursar token list"),
        (missing_read, 3, "bursar user explain 3 user.read"),
        (problem(409, "level_required"), 5, "bursar cluster raise-level"),
        (problem(409, "last_administrator"), 5, "bursar user list"),
        (Problem { object: role_3, ..problem(409, "role_locked") }, 5, "bursar role add NAME --copy-of 3"),
    ] {
        let harness = Harness::start().await.expect(ADA, 200, page(vec![ada()])).expect_problem("PATCH /api/v1/users/3", problem);
        let result = harness.run("user edit ada --disable").await;
        assert!(result.code == code && result.err.ends_with(&format!("next: {next}\n")), "{result:?}");
        assert!(result.err.contains("\nhint: "), "{result:?}");
    }
}
