//! The history of an old object in a long journal that an older version has written, without an index.

use std::{path::Path, process::Command, sync::Arc, time::Duration};

use bursar_domain::{Command as LedgerCommand, Proposal, RequestId, SiteId, StoreId, Submission, site};
use bursar_storage::{
    engine::{Profile, RocksEngine},
    ledger::{Applied, Ledger, Recovered},
};
use bursar_testing::{ADMINISTRATOR, create_site, scaled, submission};
use bursar_wire::{client::Change, cluster::Member, timeline::TimelinePage};
use serde_json::json;

use crate::support::measurement::start_node;

const OPENS_WITHIN: Duration = Duration::from_millis(100);

/// Appends the creation of site 1, `Old`, and then edits of another site.
fn append_events(directory: &Path, store: StoreId, count: u32) {
    let engine = Arc::new(RocksEngine::open(&directory.join("ledger"), Profile::Ledger).expect("the store"));
    let (stored, Recovered { state, mut applied }) = Ledger::open(engine, store).expect("the ledger");
    let mut ledger = bursar_testing::Ledger { state, journal: Vec::new() };
    let edit = |number: u32| site::Command::Edit { site: SiteId(2), name: None, expected_latency_ms: Some(100 + number % 2) };
    let commands = [create_site("Old"), create_site("Busy")].into_iter().chain((0..count).map(edit).map(LedgerCommand::from));
    for (number, command) in (1..).zip(commands) {
        let request = RequestId::minted(&format!("request-{number}")).expect("visible ASCII");
        let submission = Submission { request, ..submission(ADMINISTRATOR, command) };
        ledger.put(&Proposal { time: ledger.state.time(), submission }).outcome.expect("a change");
        if number % 1_000 == 0 || number == count + 2 {
            applied = Applied { revision: ledger.state.revision(), head: ledger.state.head(), ..applied };
            stored.commit(&std::mem::take(&mut ledger.journal), &applied).expect("a commit");
        }
    }
    stored.write_checkpoint(&ledger.state, &applied).expect("a checkpoint");
}

#[tokio::test]
async fn history_of_an_old_object_opens_at_once() {
    // given
    let (mut fleet, events) = (start_node().await, scaled(5_000, 1_000_000));
    let client = fleet.client();
    let user = json!({ "name": "ada", "password": "correct-horse", "grants": [{ "role": 1 }] });
    client.post("users", &user, Change::default()).await.expect("a user");
    let member: Member = client.get("cluster/members/1", &()).await.expect("the node").json().expect("a member");
    fleet.stop(1);
    append_events(&fleet.node(1).dir, member.store.parse().expect("an ID"), events);

    // when the node has built its index, which has the values before an edit
    fleet.restart(1);
    let is_indexed = async || {
        let query = json!({ "kind": "site.edited", "limit": 1 });
        let page: TimelinePage = client.get("timeline", &query).await.ok()?.json().ok()?;
        (!page.entries.first()?.changes.is_empty()).then_some(())
    };
    bursar_testing::until(Duration::from_secs(scaled(50, 600)), "the journal is indexed", is_indexed).await;

    // then
    let (console, cookies) = (format!("{}/console", fleet.node(1).api), fleet.folder().join("cookies"));
    let curl = |arguments: &[&str]| {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--fail", "--noproxy", "*", "--write-out", "\n%{time_total}", "--cookie"]).arg(&cookies);
        let output = curl.arg("--cookie-jar").arg(&cookies).args(arguments).output().expect("curl runs");
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        let (page, seconds) = text.rsplit_once('\n').expect("the time follows the page");
        (Duration::from_secs_f64(seconds.parse().expect("seconds")), page.to_owned())
    };
    let origin = format!("Origin: {}", fleet.node(1).api);
    curl(&["--header", &origin, "--data", "user=ada&password=correct-horse", &format!("{console}/sign-in")]);
    for path in ["/history?subject=site:1", "/storage/sites/1"] {
        let mut loads = [(); 9].map(|()| curl(&[&format!("{console}{path}")]));
        loads.sort();
        let (median, page) = &loads[loads.len() / 2];
        println!("{path} with {events} later events: {median:?}");
        assert!(page.contains("Site “Old” created"), "{page}");
        // The quick tier shares its processors with other tests.
        assert!(*median <= scaled(Duration::MAX, OPENS_WITHIN), "{path}: {median:?}");
    }
}
