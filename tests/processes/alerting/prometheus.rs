//! The alerting rules and the dashboard in `docs/monitoring/`, with a real Prometheus.

use std::{fs, path::PathBuf, process::Command, time::Duration};

use bursar_testing::until_with_backoff;
use serde_json::{Value, json};

use crate::support::{Fleet, free_addresses, installed, program::Background, stderr_of, until};

const MONITORING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/monitoring");
/// The rule waits for one minute.
const FIRES_WITHIN: Duration = Duration::from_secs(120);

fn program(name: &str) -> PathBuf {
    installed("prometheus").join(name)
}

/// A Prometheus that scrapes all authority nodes every second.
struct Prometheus {
    url: String,
    promtool: PathBuf,
    _process: Background,
}

impl Prometheus {
    fn start(fleet: &Fleet) -> Self {
        let targets: Vec<_> = fleet.ids().into_iter().map(|node| fleet.node(node).api.trim_start_matches("http://")).collect();
        let settings = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": [format!("{MONITORING}/prometheus-rules.yml")],
            "scrape_configs": [{ "job_name": "bursar", "static_configs": [{ "targets": targets }] }],
        });
        let [file, data, log] = ["prometheus.yml", "prometheus", "prometheus.log"].map(|name| fleet.folder().join(name));
        fs::write(&file, settings.to_string()).expect("a writable directory");
        let [address, ..] = free_addresses(fleet.folder());
        let mut command = Command::new(program("prometheus"));
        command.arg("--config.file").arg(file).arg("--storage.tsdb.path").arg(data).args(["--web.listen-address", &address]);
        Self { url: format!("http://{address}"), promtool: program("promtool"), _process: Background::start(&mut command, &log) }
    }

    /// The values of the result. `None` if Prometheus does not respond, or refuses the query.
    fn query(&self, expression: &str) -> Option<Vec<String>> {
        let output = Command::new(&self.promtool).args(["query", "instant", "-o", "json", &self.url, expression]).output();
        let samples: Vec<Value> = serde_json::from_slice(&output.expect("promtool starts").stdout).ok()?;
        samples.iter().map(|sample| sample["value"][1].as_str().map(str::to_owned)).collect()
    }

    async fn wait_for(&self, expression: &str, value: &str) {
        until(&format!("{expression} is {value}"), async || self.query(expression).filter(|values| *values == [value])).await;
    }
}

/// The queries of the dashboard, each with its legend.
fn dashboard_queries() -> Vec<(String, String)> {
    let text = fs::read_to_string(format!("{MONITORING}/grafana-dashboard.json")).expect("the dashboard");
    let text = text.replace("$job", "bursar").replace("$__rate_interval", "1m");
    let dashboard: Value = serde_json::from_str(&text).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels");
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    targets.map(|target| ["legendFormat", "expr"].map(|key| target[key].as_str().unwrap_or_default().to_owned()).into()).collect()
}

#[test]
fn rules_pass_their_tests() {
    let mut command = Command::new(program("promtool"));
    let output = command.args(["test", "rules", "prometheus-rules.test.yml"]).current_dir(MONITORING).output().unwrap();
    assert!(output.status.success(), "{}{}", String::from_utf8_lossy(&output.stdout), stderr_of(&output));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn leader_without_followers_is_reported() {
    let mut fleet = Fleet::start();
    let (prometheus, queries) = (Prometheus::start(&fleet), dashboard_queries());
    let (_, leaders) = queries.iter().find(|(legend, _)| legend == "leaders").expect("the dashboard counts the leaders");
    prometheus.wait_for("sum(bursar_ready)", "3").await;
    prometheus.wait_for(leaders, "1").await;
    prometheus.wait_for("absent(ALERTS)", "1").await;
    for (_, query) in &queries {
        assert!(prometheus.query(query).is_some(), "Prometheus refuses {query}");
    }

    let followers = fleet.others(fleet.leader_term().await.leader);
    followers.iter().for_each(|node| fleet.kill(*node));
    prometheus.wait_for(leaders, "0").await;
    let firing = r#"ALERTS{alertname="BursarNoLeader", alertstate="firing"}"#;
    until_with_backoff(FIRES_WITHIN, "the alert fires", async || prometheus.query(firing).filter(|values| !values.is_empty()))
        .await;

    fleet.restart(followers[0]);
    prometheus.wait_for(leaders, "1").await;
    prometheus.wait_for(&format!("absent({firing})"), "1").await;
}
