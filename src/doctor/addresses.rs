//! Compares the addresses in the settings of a machine with those in the ledger.

use bursar_agent::Settings;
use bursar_domain::{AuthorityNodeId, Projection, State};

use super::report::{Finding, Report};
use crate::authority::DataDirectory;

const CHECK: &str = "addresses";
const MATCHING: &str = "the settings match the ledger";

/// Checks the addresses of a stopped node, and its overrides from `set-peers`.
pub(super) fn examine_node(directory: &DataDirectory, node: AuthorityNodeId, state: &State, report: &mut Report) {
    // Invalid settings have their own finding.
    if let (Ok(config), Some(recorded)) = (directory.config(), state.authority_nodes().get(node)) {
        let found = mismatches([
            ("advertised.peer", config.advertised.peer.to_string(), recorded.peer_address.to_string()),
            ("advertised.api", config.advertised.api.to_string(), recorded.api_address.to_string()),
            ("advertised.control", config.advertised.control.to_string(), recorded.control_address.to_string()),
        ]);
        let remedy = "The node announces the new addresses when it starts. Check that the advertised addresses reach those in \
                      [listen]. If other nodes have moved too, run `bursar authority set-peers` first";
        report.add(match found {
            Some(found) => Finding::warning(CHECK, format!("{found}. {remedy}")),
            None => Finding::passed(CHECK, MATCHING),
        });
    }
    let overrides = match directory.address_overrides() {
        Ok(overrides) => overrides,
        Err(error) => return report.add(Finding::failed("moved nodes", error.to_string())),
    };
    let pending = overrides.iter().filter(|moved| moved.applies_in(state));
    let pending: Vec<_> = pending.map(|moved| format!("{} at {}", moved.node, moved.address)).collect();
    if !pending.is_empty() {
        let detail = format!("set by `bursar authority set-peers`, and not in the ledger yet: {}", pending.join(", "));
        report.add(Finding::warning("moved nodes", detail));
    }
}

/// Checks the addresses of a storage server against its copy of the fleet's state.
pub(super) fn server_finding(settings: &Settings, projection: &Projection) -> Finding {
    let Settings { listen, advertised, .. } = settings;
    let recorded = &projection.addresses;
    let or_none = |address: Option<String>| address.unwrap_or_else(|| "none".to_owned());
    let secondary = or_none(advertised.secondary.as_ref().map(ToString::to_string));
    let recorded_secondary = or_none(recorded.secondary.as_ref().map(ToString::to_string));
    let edit = format!(
        "bursar server edit {} --primary-address {} --secondary-address {secondary}",
        projection.server.0, advertised.primary
    );
    let addresses = mismatches([
        ("advertised.primary", advertised.primary.to_string(), recorded.primary.to_string()),
        ("advertised.secondary", secondary, recorded_secondary),
    ]);
    let ports = mismatches([
        ("the port of listen.peer", listen.peer.port().to_string(), recorded.ports.peer.to_string()),
        ("the port of listen.transfer", listen.transfer.port().to_string(), recorded.ports.transfer.to_string()),
    ]);
    let addresses =
        addresses.map(|found| format!("{found}. Other machines use the ledger. Correct bursar.toml, or run `{edit}`"));
    let ports = ports.map(|found| format!("{found}. These ports are fixed when a server joins: correct bursar.toml"));
    let details: Vec<_> = addresses.into_iter().chain(ports).collect();
    if details.is_empty() { Finding::passed(CHECK, MATCHING) } else { Finding::warning(CHECK, details.join("; ")) }
}

/// Describes the settings whose values differ from the ledger. Each entry has the name, the value, and the value in the ledger.
fn mismatches<const N: usize>(settings: [(&str, String, String); N]) -> Option<String> {
    let differing = settings.iter().filter(|(_, set, recorded)| !set.eq_ignore_ascii_case(recorded));
    let found: Vec<_> =
        differing.map(|(name, set, recorded)| format!("{name} is {set}, but the ledger has {recorded}")).collect();
    (!found.is_empty()).then(|| found.join("; "))
}
