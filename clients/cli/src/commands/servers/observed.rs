//! A server with its offline store points and its observed state.

use bursar_wire::{
    servers::{Server, ServerCondition, ServerDetails},
    sizes,
    store_points::OfflineStorePoint,
};

use crate::{
    commands::store_points,
    object::ObservedObject,
    output::{UNKNOWN, ago, or_dash},
};

impl ObservedObject for ServerDetails {
    type Object = Server;
    const COLUMNS: &'static [&'static str] =
        &["id", "name", "destination", "condition", "intent", "store points", "used", "free", "version", "primary address"];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["version", "primary address", "store points", "destination", "intent"];
    const USED_COLUMN: usize = 6;

    fn object(&self) -> &Server {
        &self.server
    }

    /// The used and free space of its store points, as far as known.
    fn usage_cells(&self) -> [String; 2] {
        let Some(observed) = self.observed.as_ref().filter(|observed| !observed.store_points.is_empty()) else {
            let nothing = if self.server.store_points == 0 { "-" } else { UNKNOWN };
            return [nothing; 2].map(str::to_owned);
        };
        [observed.used_bytes(), observed.free_bytes()].map(|sum| {
            let rest = if unknown_usage_count(self) > 0 { format!(" + {UNKNOWN}") } else { String::new() };
            let display = sizes::display(sum) + &rest;
            // Parentheses mark outdated values, as in the reachability matrix.
            if self.server.condition == ServerCondition::Online { display } else { format!("({display})") }
        })
    }

    fn observed_details(&self) -> Vec<(&'static str, String)> {
        let mut all = Vec::new();
        for OfflineStorePoint { id, name, path, condition } in &self.offline_store_points {
            all.push(("not online", format!("store point {id} “{name}” at {path}, {}", store_points::condition(condition))));
        }
        match (&self.observed, &self.observed_absent) {
            (Some(observed), _) => {
                all.push(("last heartbeat", ago(observed.heard_ms_ago)));
                all.push(("applied revision", or_dash(observed.position.as_ref())));
                if observed.secondary_only {
                    let primary = &self.server.primary_address;
                    all.push(("reachable at", format!("secondary address only, the primary address {primary} is unreachable")));
                }
                all.push(("ports probed", format!("{}, {} unreachable", observed.ports_tried, observed.ports_closed)));
            }
            (None, why) => all.push(("last heartbeat", format!("unknown: {}", why.as_deref().unwrap_or_default()))),
        }
        all
    }

    fn unobserved_reason(&self) -> Option<String> {
        match &self.observed {
            _ if self.server.store_points == 0 => None,
            None => self.observed_absent.clone(),
            Some(_) => match unknown_usage_count(self) {
                0 => None,
                1 => Some("the disk usage of 1 store point is unknown; see bursar store-point list".to_owned()),
                several => Some(format!("the disk usage of {several} store points is unknown; see bursar store-point list")),
            },
        }
    }
}

/// The number of store points with unknown disk usage, of a server with a known heartbeat.
fn unknown_usage_count(server: &ServerDetails) -> u64 {
    let known = server.observed.as_ref().map_or(0, |observed| observed.store_points.len() as u64);
    server.server.store_points.saturating_sub(known)
}
