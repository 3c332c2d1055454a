//! Access control of a member's ports.

use std::time::Duration;

use bursar_domain::store_point::{Found, Report};
use bursar_net::{Caller, DialError, Lane, Link, Member, RefusalCode, StoreId};
use bursar_protocol::{AuthorityRequest, AuthorityResponse, PROBED_MAX};
use tokio::time::Instant;

use crate::support::*;

const MINUTE: Duration = Duration::from_secs(60);
/// All lanes except `Join`, which needs no certificate.
const LANES: [Lane; 9] =
    [Lane::Append, Lane::Vote, Lane::Snapshot, Lane::Forward, Lane::Follow, Lane::Control, Lane::Probe, Lane::Files, Lane::Copy];

async fn dial(machine: &Machine, cluster: &Cluster, from: Member, port: &str, lane: Lane) -> Result<Link, DialError> {
    let dialer = cluster.dialer(from, StoreId([0; 16]));
    dialer.dial(&address(port), Member::server(ME.0), Some(machine.store()), lane, MINUTE).await
}

#[tokio::test(start_paused = true)]
async fn members_can_probe_but_only_authority_can_request() {
    let (cluster, machine) = adopted(&[1]).await;
    let _running = machine.run().await;
    let (peer, transfer, control) = ("0.0.0.0:4283", "0.0.0.0:4286", "0.0.0.0:4288");
    let (node, other) = (Member::authority(1), Member::server(OTHER.0));
    for port in [peer, transfer, control] {
        for from in [node, other] {
            for lane in LANES {
                let is_admitted = lane == Lane::Probe
                    || (lane == Lane::Control && port == control && from == node)
                    || (lane == Lane::Copy && port == transfer && from == other);
                match dial(&machine, &cluster, from, port, lane).await {
                    Ok(_) => assert!(is_admitted, "{from} on {lane:?} at {port}"),
                    Err(DialError::Refused { refusal, .. }) => {
                        assert!(
                            !is_admitted && refusal.code == RefusalCode::UnknownNode,
                            "{from} on {lane:?} at {port}: {refusal}"
                        );
                    }
                    Err(error) => panic!("{from} on {lane:?} at {port}: {error}"),
                }
            }
        }
    }
    let other_cluster = Cluster::new(&cluster.network);
    assert!(matches!(dial(&machine, &other_cluster, node, control, Lane::Control).await, Err(DialError::Tls { .. })));
}

#[tokio::test(start_paused = true)]
async fn member_inspects_paths_and_probes_addresses() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let _feed = node.follower_with_store_point(&machine).await;
    node.control_connection().await.accept_until(&report_update(3, Report::Online)).await;

    let Link { reader, writer, .. } =
        dial(&machine, &cluster, Member::authority(1), "0.0.0.0:4288", Lane::Control).await.unwrap();
    let caller = Caller::new(reader, writer, 1);
    let send =
        async |request: AuthorityRequest| -> AuthorityResponse { caller.call(&request, Instant::now() + MINUTE).await.unwrap() };
    let examine = async |path: &str| match send(AuthorityRequest::Examine { path: path.to_owned() }).await {
        AuthorityResponse::Found(findings) => findings,
        other => panic!("{path}: {other:?}"),
    };
    let disk = machine.disk().display().to_string();
    std::fs::create_dir(machine.disk().join("free")).unwrap();
    let free = format!("{disk}/free");
    let found = examine(&free).await;
    assert!(found.found == Found::Directory && found.writable && !found.foreign_identity, "{found:?}");
    assert!(found.within.is_none() && found.free_bytes > 0 && found.canonical_path == free, "{found:?}");
    let inside = examine(&format!("{disk}/CrashPlanArchive_m7x3")).await;
    assert_eq!(
        (inside.within, inside.writable),
        (Some(bursar_domain::StorePointId(3)), false),
        "a store point is not written to"
    );
    let others = machine.disk().join("swapped/CrashPlanArchive_m8x1");
    std::fs::create_dir_all(&others).unwrap();
    let own = std::fs::read_to_string(machine.disk().join("CrashPlanArchive_m7x3/bursar-store-point.toml")).unwrap();
    std::fs::write(others.join("bursar-store-point.toml"), own.replace("server = 7", "server = 8")).unwrap();
    let identity = others.join("bursar-store-point.toml");
    for within in ["swapped", "swapped/CrashPlanArchive_m8x1"] {
        let found = examine(&format!("{disk}/{within}")).await;
        let result = (found.within, found.foreign_identity, found.writable);
        assert_eq!(result, (Some(bursar_domain::StorePointId(3)), false, false), "store point of another server: {within}");
    }
    std::fs::write(&identity, own.replace("store_point = 3", "store_point = 4")).unwrap();
    assert!(examine(&format!("{disk}/swapped")).await.writable, "a removed store point does not block the path");
    std::fs::write(&identity, &own).unwrap();
    let moved = examine(&format!("{disk}/swapped")).await;
    let result = (moved.within, moved.foreign_identity, moved.writable);
    assert_eq!(result, (Some(bursar_domain::StorePointId(3)), false, false), "own store point, moved manually");
    std::fs::write(&identity, "not valid TOML").unwrap();
    for foreign in ["swapped", "swapped/CrashPlanArchive_m8x1"] {
        let found = examine(&format!("{disk}/{foreign}")).await;
        assert!(found.foreign_identity && !found.writable && found.within.is_none(), "{found:?}");
    }
    std::os::unix::fs::symlink(machine.disk(), machine.disk().join("link")).unwrap();
    assert_eq!(examine(&format!("{disk}/link")).await.canonical_path, disk);
    assert_eq!(examine(&format!("{disk}/none")).await.found, Found::Nothing);
    assert_eq!(examine("/etc/passwd").await.found, Found::SomethingElse);
    assert!(matches!(send(AuthorityRequest::Examine { path: "../up".into() }).await, AuthorityResponse::Failed { .. }));

    let addresses = vec![control_of(2), control_of(1)];
    let AuthorityResponse::Probed(probed) = send(AuthorityRequest::Probe { addresses: addresses.clone() }).await else {
        panic!("unexpected answer")
    };
    let results: Vec<_> = probed.into_iter().map(|probed| (probed.address, probed.outcome.is_reached())).collect();
    assert_eq!(results, [(addresses[0].clone(), false), (addresses[1].clone(), true)]);
    let too_many = send(AuthorityRequest::Probe { addresses: vec![control_of(1); PROBED_MAX + 1] }).await;
    assert!(matches!(too_many, AuthorityResponse::Failed { .. }));
}
