//! Checks of a running node through its API.

use std::{path::Path, sync::Arc, time::Duration};

use bursar_net::read_settings;
use bursar_wire::{
    client::{Client, ClientConfig, ClientParts, NodeUrl, Trust},
    status::Readiness,
};

use super::report::{Finding, Report};
use crate::{
    World,
    authority::{CA_FILE, Config},
};

/// Timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const CERTIFICATE_BYTES_MAX: usize = 64 * 1024;

/// Queries the node's health checks. The node also runs this itself, so it must not block.
pub async fn examine(world: &World, directory: &Path, report: &mut Report) {
    report.add(Finding::passed("data directory", "in use by the running node; stop the node to check its files"));
    let (task_world, root) = (world.clone(), directory.to_owned());
    let client = match world.blocking.run(move || client(&task_world, &root)).await {
        Ok(Ok(client)) => client,
        Ok(Err(finding)) => return report.add(finding),
        Err(error) => return report.add(Finding::failed("settings", error.to_string())),
    };
    let live = client.probe("/livez").await;
    report.add(Finding::from_result("live", live.map(|answer| format!("{} answers", answer.node))));
    report.add(match client.readiness().await {
        Ok(readiness) => ready(&readiness),
        Err(error) => Finding::failed("ready", error.to_string()),
    });
}

/// A client for the address that the node advertises.
fn client(world: &World, directory: &Path) -> Result<Client, Finding> {
    let settings =
        read_settings::<Config>(&*world.files, directory).map_err(|error| Finding::failed("settings", error.to_string()))?;
    let node = NodeUrl::new(!settings.plain_http_on_loopback, settings.advertised.api);
    let authority = world.files.read(&directory.join(CA_FILE), CERTIFICATE_BYTES_MAX).unwrap_or_default();
    let trust = Trust::in_authorities(&authority, Arc::clone(&world.clock)).ok();
    let config =
        ClientConfig { timeout: REQUEST_TIMEOUT, attempt_timeout: REQUEST_TIMEOUT, ..ClientConfig::new(vec![node], None) };
    let parts = ClientParts { network: Arc::clone(&world.network), entropy: Arc::clone(&world.entropy), trust };
    Client::new(config, parts).map_err(|error| Finding::failed("live", error.to_string()))
}

/// The failed readiness checks.
fn ready(readiness: &Readiness) -> Finding {
    if readiness.ready {
        return Finding::passed("ready", "accepts requests");
    }
    let failed = readiness.checks.iter().filter(|check| !check.passed).map(|check| check.detail.as_str());
    let failed = failed.collect::<Vec<_>>().join(" ");
    Finding::failed("ready", format!("{failed} Check that the other nodes run and reach this one, and read its log."))
}

#[cfg(test)]
mod tests {
    use bursar_wire::status::ReadinessCheck;

    use super::*;

    #[test]
    fn failed_readiness_checks_make_a_node_unhealthy() {
        let check = |code: &str, passed, detail: &str| ReadinessCheck { code: code.into(), passed, detail: detail.into() };
        let checks =
            vec![check("running", true, "The node is running."), check("leader_known", false, "The node knows no leader.")];
        let finding = ready(&Readiness { ready: false, cluster: None, checks });
        assert!(!finding.has_passed());
        assert!(finding.detail().starts_with("The node knows no leader. Check "), "{}", finding.detail());
        assert!(ready(&Readiness { ready: true, cluster: None, checks: vec![] }).has_passed());
    }
}
