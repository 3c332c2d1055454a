//! `bursar cluster leader-sites`

use bursar_wire::{
    cluster::{LeaderSites, SetLeaderSites},
    sites::Site,
};
use clap::Args;

use crate::{failure::Failure, options::ChangeOptions, session::Session};

/// The path of the preference in the API.
const PATH: &str = "cluster/leader-sites";

/// `bursar cluster leader-sites`
#[derive(Args, Clone, Debug)]
pub struct LeaderSitesCommand {
    /// IDs or names of the sites, the most preferred first [default: show the current order]
    #[arg(value_name = "SITE", conflicts_with = "remove")]
    sites: Vec<String>,
    /// Prefer no site
    #[arg(long)]
    remove: bool,
    #[command(flatten)]
    options: ChangeOptions,
}

impl LeaderSitesCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        if self.sites.is_empty() && !self.remove {
            let current: LeaderSites = session.read(PATH).await?;
            return show(session, &current);
        }
        let mut sites = Vec::new();
        for site in &self.sites {
            sites.push(session.find::<Site>(site).await?.id);
        }
        let answer = session.client.put(PATH, &SetLeaderSites { sites }, self.options.change()).await?;
        if self.options.dry_run {
            return session.show_dry_run(&answer);
        }
        show(session, &answer.json()?)
    }
}

fn show(session: &mut Session<'_>, preferred: &LeaderSites) -> Result<(), Failure> {
    let names: Vec<_> = preferred.sites.iter().map(ToString::to_string).collect();
    session.show(preferred, || match names.as_slice() {
        [] => "no site is preferred for the leader".to_owned(),
        names => format!("the leader prefers {}", names.join(", then ")),
    })
}
