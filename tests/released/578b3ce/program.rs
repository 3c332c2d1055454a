//! A program for the Rust libraries of commit 578b3ce. Never change it: every later version must compile it.

use std::{error::Error, process::ExitCode, sync::Arc};

use bursar_simulations::{
    command::{self, Arguments},
    production::Production,
};
use bursar_wire::{
    Client, Secret,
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
