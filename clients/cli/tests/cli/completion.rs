//! Runs the completion script in bash.

use std::{fs, os::unix::fs::PermissionsExt, process::Command};

use serde_json::{Value, json};

use crate::harness::{Harness, operation, page, problem, site, stamp};

/// Completes the last word of a line in bash. A fake `bursar` records its arguments and
/// prints `names`. Returns the arguments and the completions of bash.
async fn in_bash(harness: &Harness, line: &[&str], names: &str) -> (Vec<String>, Vec<String>) {
    let script = harness.run("completion bash").await.out;
    fs::write(harness.path("completion"), script).unwrap();
    fs::write(harness.path("names"), names).unwrap();
    let program = harness.path("bursar");
    fs::write(&program, "#!/bin/bash\nprintf '%s\\n' \"$@\" > \"${0%/*}/arguments\"\ncat \"${0%/*}/names\"\n").unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o700)).unwrap();
    let complete = r#"
        source "$1/completion"
        program=$1/bursar; shift
        function=$(complete -p bursar | sed 's/.*-F \([^ ]*\).*/\1/')
        COMP_WORDS=("$program" "$@"); COMP_CWORD=$#; COMP_LINE="bursar $*"; COMP_POINT=${#COMP_LINE}
        "$function" "$program" "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD-1]}"
        printf '%s\n' "${COMPREPLY[@]}"
    "#;
    let folder = harness.path("");
    let result = Command::new("bash").args(["--norc", "-c", complete, "bash"]).arg(folder).args(line).output().unwrap();
    assert!(result.status.success() && result.stderr.is_empty(), "{result:?}");
    let lines = |text: &str| text.lines().map(str::to_owned).collect::<Vec<_>>();
    (lines(&fs::read_to_string(harness.path("arguments")).unwrap()), lines(&String::from_utf8(result.stdout).unwrap()))
}

#[tokio::test]
async fn bash_completes_object_names() {
    let sites = || page(vec![site(1, "West"), site(2, "Far East"), site(3, "Far West")]);
    let all = "GET /api/v1/sites?consistency=stale&limit=1000";
    let far = "GET /api/v1/sites?consistency=stale&filter=name~Far&limit=1000";
    let two = "GET /api/v1/sites?consistency=stale&filter=name~Far%20&limit=1000";
    let cases: [(&[&str], &str, &[&str]); 6] = [
        (&["site", "show", ""], all, &["West", r"Far\ East", r"Far\ West"]),
        (&["site", "remove", "--yes", "Far"], far, &[r"Far\ East", r"Far\ West"]),
        (&["site", "show", r"Far\ "], two, &[r"Far\ East", r"Far\ West"]),
        (&["site", "show", "\"Far "], two, &["Far East", "Far West"]),
        (&["destination", "add", "Vault", "--site", "Far"], far, &[r"Far\ East", r"Far\ West"]),
        // bash splits words at the equals sign.
        (&["destination", "add", "Vault", "--site", "=", "Far"], far, &[r"Far\ East", r"Far\ West"]),
    ];
    for (line, request, expected) in cases {
        let harness = Harness::start().await;
        let (arguments, _) = in_bash(&harness, line, "").await;
        let harness = harness.expect(request, 200, sites());
        let printed = harness.run_words(&arguments.iter().map(String::as_str).collect::<Vec<_>>()).await;
        assert_eq!((printed.code, printed.err.as_str()), (0, ""), "{line:?}");
        let (_, completions) = in_bash(&harness, line, &printed.out).await;
        assert_eq!(completions, expected, "{line:?}");
    }
}

#[tokio::test]
async fn bash_completes_commands_and_flags() {
    let harness = Harness::start().await;
    for (line, expected) in [(&["site", "sh"][..], "show"), (&["site", "show", "--sta"], "--stale"), (&["st"], "status")] {
        let (arguments, completions) = in_bash(&harness, line, "").await;
        let printed = harness.run_words(&arguments.iter().map(String::as_str).collect::<Vec<_>>()).await;
        assert_eq!((printed.code, printed.out.as_str(), printed.err.as_str()), (0, "", ""), "{line:?}");
        assert!(completions.iter().any(|word| word == expected), "{line:?}: {completions:?}");
    }
}

#[tokio::test]
async fn completion_ignores_errors() {
    let request = "GET /api/v1/sites?consistency=stale&limit=1000";
    let result = Harness::start()
        .await
        .expect_problem(request, problem(401, "unauthenticated"))
        .run_words(&["complete", "--", "site", "show", ""])
        .await;
    assert_eq!((result.code, result.out.as_str(), result.err.as_str()), (0, "", ""));
    let harness = Harness::start().await.with_variable("BURSAR_URL", "nonsense://");
    for words in [&["complete", "--", "site", "show", ""][..], &["complete"], &["complete", "--", "site", "add", ""]] {
        let result = harness.run_words(words).await;
        assert_eq!((result.code, result.out.as_str(), result.err.as_str()), (0, "", ""), "{words:?}");
    }
}

#[tokio::test]
async fn names_of_objects_are_completed() {
    let named = |name: &str| page(vec![json!({ "id": 3, "name": name })]);
    for (words, path, name) in [
        (&["user", "edit", ""][..], "users", "ada"),
        (&["login", "--user", ""], "users", "ada"),
        (&["role", "show", ""], "roles", "Auditor"),
        (&["role", "add", "New", "--copy-of", ""], "roles", "Auditor"),
        (&["user", "add", "ben", "--grant", ""], "roles", "Auditor"),
        (&["release-key", "remove", ""], "release-keys", "Publisher"),
        (&["upgrade", "exclude", ""], "servers", "ark"),
        (&["upgrade", "plan", "4.3.5", "--exclude", ""], "servers", "ark"),
    ] {
        let request = format!("GET /api/v1/{path}?consistency=stale&limit=1000");
        let harness = Harness::start().await.expect(&request, 200, named(name));
        let result = harness.run_words(&[&["complete", "--"], words].concat()).await;
        assert_eq!(result.out, format!("{name}\n"), "{words:?}");
    }
}

#[tokio::test]
async fn versions_are_completed() {
    for (words, path) in [
        (&["release", "show", "4."][..], "releases"),
        (&["release", "withdraw", "4."], "releases"),
        (&["release", "download", "4."], "releases"),
        (&["upgrade", "plan", "4."], "releases"),
        (&["upgrade", "start", "--yes", "4."], "releases"),
        (&["upgrade", "show", "4."], "upgrades"),
    ] {
        let request = format!("GET /api/v1/{path}?consistency=stale&filter=version~4.&limit=1000");
        let with_version = json!({ "id": 3, "version": "4.3.5" });
        let harness = Harness::start().await.expect(&request, 200, page(vec![with_version]));
        let result = harness.run_words(&[&["complete", "--"], words].concat()).await;
        assert_eq!(result.out, "4.3.5\n", "{words:?}");
    }
    let result = Harness::start().await.run_words(&["complete", "--", "release", "download", "--to", ""]).await;
    assert_eq!(result.out, "", "directories are completed by the shell");
}

#[tokio::test]
async fn ids_and_contexts_are_completed() {
    let operation = operation("running", 21);
    let request = "GET /api/v1/operations?consistency=stale&limit=1000";
    let harness = Harness::start().await.expect(request, 200, page(vec![operation]));
    assert_eq!(harness.run_words(&["complete", "--", "operation", "wait", ""]).await.out, "4\n");
    let member = json!({
        "id": 3, "store": "00", "site": null, "peer_address": "a:4283", "api_address": "a:4285", "control_address": "a:4288",
        "version": "0.1.0", "supported_level": 1, "intent": "voting", "operation": null, "role": Value::Null,
        "created": stamp(1), "changed": stamp(2), "etag": "1-2",
    });
    let harness =
        Harness::start().await.expect("GET /api/v1/cluster/members?consistency=stale&limit=1000", 200, page(vec![member]));
    assert_eq!(harness.run_words(&["complete", "--", "cluster", "transfer-leadership", "--to", ""]).await.out, "3\n");
    harness.secret_file("config.toml", "[contexts.home]\nurls = []\n[contexts.away]\nurls = []\n");
    assert_eq!(harness.run_words(&["complete", "--", "context", "use", "h"]).await.out, "home\n");
    assert_eq!(harness.run_words(&["complete", "--", "--context", ""]).await.out, "away\nhome\n");
}
