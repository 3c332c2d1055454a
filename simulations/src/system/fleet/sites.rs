//! Operators who choose the site of the leader.

use bursar_wire::client::{Change, Client};
use bursar_wire::cluster::{EditMember, SetLeaderSites};
use bursar_wire::sites::{CreateSite, Site};

use super::members::path_of;
use super::{Fleet, SetUpError, checked, until};
use crate::faults::nemesis::DueFault;

impl Fleet {
    /// Assigns a node to a new site, and prefers that site for the leader. Does nothing if the node is no member yet.
    ///
    /// # Errors
    /// If a request keeps failing.
    pub async fn prefer_as_leader(&self, client: &Client, process: &str, due_fault: &mut DueFault<'_>) -> Result<(), SetUpError> {
        let node = self.node_of(process);
        let _guard = self.membership_change.lock().await;
        if node.id() == 0 {
            return Ok(());
        }
        due_fault.record_injection();
        // A request without a response may have used its name.
        let mut attempts = 0;
        let created = until("a site is created", async || {
            attempts += 1;
            let name = format!("Site {}-{attempts} of {process}", due_fault.fault.at_ms);
            client.post("sites", &CreateSite { name, expected_latency_ms: 2 }, Change::default()).await.ok()
        });
        let site: Site = checked("creating a site", created.await?.json())?;
        let (path, edit) = (path_of(node.id()), EditMember { site: Some(Some(site.id)), name: None });
        until("a node has a site", async || client.patch(&path, &edit, Change::default()).await.ok()).await?;
        let preferred = SetLeaderSites { sites: vec![site.id] };
        until("a site is preferred", async || client.put("cluster/leader-sites", &preferred, Change::default()).await.ok())
            .await?;
        Ok(())
    }
}
