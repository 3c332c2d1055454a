//! Alerts as CSV and as metrics.

use axum::http::StatusCode;
use bursar_domain::store_point::{OfflineReason, Report};
use serde_json::{Value, json};

use crate::support::World;

const RULES: &str = include_str!("../../../docs/monitoring/prometheus-rules.yml");
const DASHBOARD: &str = include_str!("../../../docs/monitoring/grafana-dashboard.json");

async fn text(world: &World, path: &str) -> String {
    let answer = world.get(path).send().await;
    assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
    String::from_utf8(answer.body.to_vec()).unwrap()
}

#[tokio::test]
async fn export_has_the_listed_alerts_and_keeps_formulas_text() {
    let world = World::new().await;
    let ark = world.server(world.vault().await, "ark");
    let (shelf, attic) = (world.store_point(ark, "shelf"), world.store_point(ark, "attic"));
    world.report(ark, shelf, Report::Offline(OfflineReason::Missing));
    world.report(ark, attic, Report::Offline(OfflineReason::Missing));
    world.report(ark, shelf, Report::Online);
    world.post("/api/v1/alerts/acknowledge", &json!({ "ids": [1], "note": "=SUM(1,\"2\")" })).send().await;

    let open = text(&world, "/api/v1/alerts/export").await;
    let lines: Vec<_> = open.split_terminator("\r\n").collect();
    assert!(lines.len() == 2 && lines[0].starts_with("id,severity,kind,text,"), "{open}");
    assert!(lines[1].starts_with(r#""2","critical","store_point_offline","Store point is unavailable: attic","#), "{open}");
    let closed = text(&world, "/api/v1/alerts/export?filter=open=false").await;
    assert!(closed.ends_with(",\"'=SUM(1,\"\"2\"\")\"\r\n") && !closed.contains("attic"), "{closed}");
    assert_eq!(world.get("/api/v1/alerts/export").send().await.header("content-type"), "text/csv; charset=utf-8");
    world.get("/api/v1/alerts/export?filter=colour=red").send().await.refuses(400, "malformed_request").pointing_at("?filter");
}

#[tokio::test]
async fn metrics_count_firing_alerts_by_kind_and_severity() {
    let world = World::new().await;
    let vault = world.vault().await;
    let (ark, _) = (world.server(vault, "ark"), world.server(vault, "chest"));
    for name in ["shelf", "attic"] {
        world.store_point(ark, name);
    }
    let expect = async |samples: &[(&str, &str, u64)]| {
        let metrics = text(&world, "/metrics").await;
        for (name, kind, count) in samples {
            let sample = format!("bursar_alerts_{name}{{kind=\"{kind}\",severity=\"critical\"}} {count}\n");
            assert!(metrics.contains(&sample), "{sample}{metrics}");
        }
    };
    world.mark_offline(ark);
    expect(&[("firing", "server_offline", 1), ("needing_attention", "server_offline", 1)]).await;
    expect(&[("firing", "store_point_offline", 2), ("needing_attention", "store_point_offline", 0)]).await;
    world.post("/api/v1/alerts/acknowledge", &json!({ "filter": "kind=server_offline" })).send().await;
    expect(&[("firing", "server_offline", 1), ("needing_attention", "server_offline", 0)]).await;
    world.mark_online(ark);
    expect(&[("firing", "server_offline", 0)]).await;
}

#[tokio::test]
async fn rules_and_dashboard_name_only_existing_metrics() {
    let metrics = text(&World::new().await, "/metrics").await;
    serde_json::from_str::<Value>(DASHBOARD).unwrap();
    for file in [RULES, DASHBOARD] {
        let words = file.split(|character: char| !character.is_ascii_alphanumeric() && character != '_');
        let names: Vec<_> = words.filter(|word| word.starts_with("bursar_")).collect();
        assert!(names.contains(&"bursar_alerts_needing_attention"), "{file}");
        for name in names {
            let family = name.strip_suffix("_bucket").unwrap_or(name);
            assert!(metrics.contains(&format!("# TYPE {family} ")), "there is no metric {name}");
        }
    }
}
