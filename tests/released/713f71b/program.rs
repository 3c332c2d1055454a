//! A program for the Rust libraries of commit 713f71b. Never change it: every later version must compile it.

use std::{error::Error, process::ExitCode, sync::Arc};

use bursar_archives::{ArchiveClient, Endpoint, describe};
use bursar_domain::{ServerId, upgrade::Machine, version::Version};
use bursar_net::{ClusterId, SystemClock, TcpNetwork, TlsTransport};
use bursar_protocol::{ByteRange, Listing, SignedTicket};
use bursar_simulations::{
    checks::invariants::{FaultContext, InvariantViolation, Invariants, UnfinishedUpgrade},
    faults::points::POINTS,
    plan::Plan,
    simulation,
    system::{fleet::Fleet, production::Production},
    tool::command::{self, Arguments},
    workload::Backups,
};
use bursar_wire::{
    Client, Secret,
    archives::{ArchiveTicket, RequestTicket, TicketAccess},
    client::{Change, ClientConfig, ClientParts},
    query::{EventsQuery, ListQuery},
    sites::{CreateSite, Site},
};
use clap::Parser;

fn main() -> ExitCode {
    command::run(Arguments::parse(), Arc::new(Production::new()))
}

async fn add_site(url: &str, token: &str, ca: &[u8]) -> Result<Client, Box<dyn Error>> {
    let config = ClientConfig::new(vec![url.parse()?], Some(Secret::new(token)));
    let client = Client::new(config, ClientParts::real_trusting(ca)?)?;
    let request = CreateSite { name: "Bern".to_owned(), expected_latency_ms: 20 };
    let change = Change { if_match: None, dry_run: false, request_id: Some("add-bern".to_owned()) };
    let added: Site = client.post("sites", &request, change).await?.json()?;
    // Requests can run on other threads.
    let reader = client.clone();
    let page = tokio::spawn(async move { reader.page::<Site>("sites", &ListQuery::default()).await }).await??;
    println!("{} is one of {} sites", added.name, page.items.len());
    let mut events = client.events(EventsQuery { follow: Some(false), ..EventsQuery::default() });
    while let Some(item) = events.next().await? {
        println!("{item:?}");
    }
    Ok(client)
}

async fn connect(client: &Client, access: TicketAccess) -> Result<ArchiveClient, Box<dyn Error>> {
    let request = RequestTicket { access, consistency: Default::default() };
    let ticket: ArchiveTicket = client.post("archives/1/tickets", &request, Change::default()).await?.json()?;
    let endpoint = Endpoint {
        addresses: vec![ticket.addresses[0].parse()?],
        cluster: ClusterId::new(&ticket.cluster)?,
        server: ServerId(ticket.server),
        authorities_pem: ticket.ca_certificates,
    };
    let transport = TlsTransport::new(Arc::new(SystemClock));
    let signed = SignedTicket::new(ticket.ticket.expose().to_owned());
    Ok(ArchiveClient::connect(Arc::new(TcpNetwork), &transport, endpoint, signed).await?)
}

async fn back_up_and_restore(client: &Client, contents: &[u8]) -> Result<Vec<u8>, Box<dyn Error>> {
    let object = describe("notes.txt".parse()?, contents).await?;
    connect(client, TicketAccess::Backup).await?.put(&object, contents).await?;
    let mut archive = connect(client, TicketAccess::Restore).await?;
    let Listing { objects, unreadable } = archive.list().await?;
    println!("{} objects, {} unreadable", objects.len(), unreadable.len());
    let mut restored = Vec::new();
    archive.get(&object.name, ByteRange::ALL, &mut restored).await?;
    Ok(restored)
}

fn simulate(seed: u64) -> Result<(), InvariantViolation> {
    let points: [&str; 58] = POINTS;
    println!("crash points: {}", points.join(", "));
    simulation::run(Plan::of_seed(seed), Arc::new(Production::new()), None).result
}

async fn finish_upgrade(fleet: &Fleet, upgrade: UnfinishedUpgrade, version: &Version) {
    fleet.install_by_hand(Machine::Server(ServerId(1)), version).await;
    let left_behind: Vec<(Machine, Version)> = upgrade.left_behind;
    for (machine, needed) in left_behind {
        fleet.install_by_hand(machine, &needed).await;
    }
}

struct NoFaults;

impl FaultContext for NoFaults {
    fn may_miss_heartbeats(&self, _process: &str, _within_ms: u64) -> bool {
        false
    }

    fn lost_disk_or_data(&self, _process: &str) -> bool {
        false
    }

    fn archive_disk_ever_failed(&self, _process: &str, _path: &str) -> bool {
        false
    }

    fn both_inventories_ever_failed(&self, _process: &str, _path: &str) -> bool {
        false
    }
}

fn check_moves(invariants: &Invariants, fleet: &Fleet) -> Result<(), InvariantViolation> {
    invariants.check_moves(fleet, &Backups::default(), &NoFaults)
}
