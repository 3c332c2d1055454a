//! Checks whether a storage server can be stopped, and predicts the consequences with the rules of the ledger.

use crate::{
    actor::{Actor, Duty},
    alert::{self, Raised},
    decision::decide,
    hash::Hash,
    nouns::{Command, Event, ObjectRef},
    proposal::{Proposal, Submission},
    repository::addresses,
    request_id::RequestId,
    state::State,
    store_point,
};

use super::{Condition, Redundancy, Server, StopEffect, usable_store_points};

/// Whether a server can be stopped, and what happens if it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopCheck {
    /// The effect on the destination.
    pub reason: String,
    /// The backups and restores that are interrupted until the server runs again.
    pub pauses: Option<String>,
    /// What to do first. `None` if the server can be stopped.
    pub remedy: Option<&'static str>,
    /// The alerts that would fire, each cause before the alerts that it suppresses.
    pub alerts: Vec<PredictedAlert>,
}

/// An alert that would fire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PredictedAlert {
    pub raised: Raised,
    /// The object whose alert or maintenance would suppress this alert.
    pub covered_by: Option<ObjectRef>,
}

impl StopCheck {
    /// Predicts the consequences by deciding, without proposing, what the failure detector would submit.
    pub fn of(state: &State, server: &Server) -> Self {
        let raised = expected_alerts(state, server);
        let predicted = |alert: &Raised| PredictedAlert {
            raised: alert.clone(),
            covered_by: alert.inhibited_by.map(|by| cause(state, &raised, by)),
        };
        let effect = Redundancy::of(state).stop_effect(server);
        Self {
            reason: reason(effect, state, server),
            pauses: pauses(state, server),
            remedy: remedy(effect),
            alerts: raised.iter().map(predicted).collect(),
        }
    }

    /// Whether the server can be stopped: another server of its destination can take over its role, or it is not in use.
    pub const fn is_ok(&self) -> bool {
        self.remedy.is_none()
    }
}

fn reason(effect: StopEffect, state: &State, server: &Server) -> String {
    let name = &server.name;
    let destination = crate::Wording::of(state).describe(server.destination);
    let has_store_points = store_point::of_server(state, server.id).next().is_some();
    match (effect, server.condition) {
        (StopEffect::StopsDestination { .. }, _) => {
            format!("{name} is the last online server of {destination}: without it, backups and restores are not possible there")
        }
        (StopEffect::StopsBackups, _) => {
            format!("no other online server of {destination} accepts backups: without {name}, backups are not possible there")
        }
        (StopEffect::StopsArchives, _) => format!(
            "no other online server of {destination} has a usable store point: without {name}, backups and restores are not \
             possible there"
        ),
        (StopEffect::OthersOnline { others: 1 }, _) => format!("{destination} has another server online"),
        (StopEffect::OthersOnline { others }, _) => format!("{destination} has {others} other servers online"),
        (StopEffect::Idle, _) if paused_urls(state, server).is_some() => format!("{name} stores no archives that can be read"),
        (StopEffect::Idle, _) if has_store_points => {
            format!("{name} is not in use: none of its store points can be read")
        }
        (StopEffect::Idle, _) => format!("{name} is not in use: it has no store points"),
        (StopEffect::NotOnline, Condition::Joining { .. }) if server.is_replacement() => {
            format!("{name} is not in use: the machine that replaces it has not joined yet")
        }
        (StopEffect::NotOnline, Condition::Joining { .. }) => format!("{name} is not in use: it has not joined yet"),
        (StopEffect::NotOnline, Condition::Excluded) => {
            format!("{name} is not in use: it was removed")
        }
        (StopEffect::NotOnline, _) => format!("{name} is already offline"),
    }
}

/// What to do before stopping the server, if it should not be stopped now.
const fn remedy(effect: StopEffect) -> Option<&'static str> {
    match effect {
        StopEffect::StopsDestination { has_others: true } => Some(
            "Bring another server of the destination online first. If you must stop this one, announce the interruption: \
             archives wait for the server.",
        ),
        StopEffect::StopsDestination { has_others: false } => Some(
            "Add another server to the destination first: it has only this one. If you must stop it, announce the \
             interruption: archives wait for the server.",
        ),
        StopEffect::StopsBackups => Some(
            "Make sure that another server accepts backups first: bring one of its store points online, or run \
             `bursar store-point edit STORE_POINT --accepting-data on`.",
        ),
        StopEffect::StopsArchives => Some(
            "Make sure that another server of the destination has an online store point first. If you must stop this one, \
             announce the interruption: archives wait for the server.",
        ),
        StopEffect::NotOnline | StopEffect::Idle | StopEffect::OthersOnline { .. } => None,
    }
}

/// The maximum number of store points listed by name.
const NAMED_MAX: usize = 8;

fn pauses(state: &State, server: &Server) -> Option<String> {
    if server.condition != Condition::Online {
        return None;
    }
    let paused: Vec<_> = paused_store_points(state, server).into_iter().chain(paused_urls(state, server)).collect();
    (!paused.is_empty()).then(|| paused.join("; "))
}

/// A URL that names the server needs it, wherever the archive is. The API adds the names, if the caller may see them.
fn paused_urls(state: &State, server: &Server) -> Option<String> {
    let name = &server.name;
    match addresses::naming_server(state, server).len() {
        0 => None,
        1 => Some(format!("the URL of 1 restic repository names {name}, and fails without it")),
        count => Some(format!("the URLs of {count} restic repositories name {name}, and fail without it")),
    }
}

/// Every archive is stored in a single store point, so the archives of a stopped server are unavailable.
fn paused_store_points(state: &State, server: &Server) -> Option<String> {
    let names: Vec<_> = usable_store_points(state, server).map(|row| format!("“{}”", row.name)).collect();
    let noun = match names.len() {
        0 => return None,
        1 => "store point",
        _ => "store points",
    };
    let mut named = names[..names.len().min(NAMED_MAX)].join(", ");
    if let Some(further @ 1..) = names.len().checked_sub(NAMED_MAX) {
        named.push_str(&format!(" and {further} more"));
    }
    Some(format!("backups to and restores from {noun} {named} are not possible until {} is running again", server.name))
}

/// The alerts that fire when a server goes offline. Empty if it is not online.
fn expected_alerts(state: &State, server: &Server) -> Vec<Raised> {
    let submission = Submission {
        actor: Actor::Duty(Duty::FailureDetection),
        request: RequestId::minted("ok-to-stop").expect("the id is visible ASCII"),
        fingerprint: Hash::ZERO,
        expected: None,
        planned_on: Some(state.revision()),
        command: Command::Server(super::Command::WentOffline { server: server.id }),
    };
    let decision = decide(state, &Proposal { time: state.time(), submission });
    assert_eq!(decision.defect, None, "the decision panicked, so the alerts are unknown");
    let raised = decision.events.into_iter().filter_map(|event| match event {
        Event::Alert(alert::Event::Raised { alerts }) => Some(alerts),
        _ => None,
    });
    raised.flatten().collect()
}

/// The subject of the alert that suppresses others, or the server in maintenance.
fn cause(state: &State, raised: &[Raised], by: ObjectRef) -> ObjectRef {
    let ObjectRef::Alert(id) = by else { return by };
    let new = raised.iter().find(|alert| alert.alert == id).map(|alert| alert.subject);
    new.or_else(|| state.alerts().get(id).map(|alert| alert.subject)).unwrap_or(by)
}
