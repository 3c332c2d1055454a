//! `--out -` writes the data, and nothing else, to standard output.

use crate::support::restic::Laptop;

#[tokio::test(flavor = "multi_thread")]
async fn dash_means_standard_output_for_every_command() {
    let laptop = Laptop::new().await;
    let shell = &laptop.shell;
    // Each command, and one that accepts only its exact output.
    for (command, reader) in [
        ("cluster backup keygen", "cp out backup.key && grep -o 'age1[a-z0-9]*' out > backup.pub"),
        ("cluster backup --recipient $(cat backup.pub)", "bursar cluster backup verify out --key-file backup.key"),
        ("token add service", "bursar site list --token-file out"),
        ("cluster invite", "test $(wc -w < out) = 1"),
        ("archive ticket 1 --access restore", "bursar archive objects --ticket-file out"),
        ("support-bundle", "tar tzf out && gzip -t out"),
        ("event export", "echo >> out && bursar event verify out"),
        ("alert export", "test \"$(head -c 3 out | od -An -tx1)\" = ' ef bb bf'"),
        ("cluster replace-license-key --yes", "test $(wc -w < out) = 1"),
    ] {
        shell.output_of(&format!("rm -f out; bursar {command} --out - > out"));
        shell.output_of(&format!("test ! -e ./- && test $(stat -c %a out) = 600 && {reader}"));
    }
    assert!(shell.output_of("bursar alert export").starts_with("id,"), "a pipe gets no byte-order mark");
    assert_eq!(shell.run("bursar device add other --destination 1 --out -").status.code(), Some(2));
}
