//! The result of the check whether a storage server can be stopped.

use bursar_domain::{
    State,
    server::{PredictedAlert, Server, StopCheck},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{alerts::AlertSeverity, objects::NamedObject, protection::Exposure};

/// Result of the check whether a server can be stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OkToStop {
    /// The server.
    pub server: NamedObject,
    /// Whether the server can be stopped: either another server of its destination stays online and can take over its role for
    /// backups, or the server is not in use.
    pub ok: bool,
    /// Effect on the destination.
    pub reason: String,
    /// Backups and restores that are interrupted until the server is running again; null if there are none.
    pub pauses: Option<String>,
    /// What to do before stopping the server; null if it can be stopped.
    pub remedy: Option<String>,
    /// Alerts that would fire, each cause before the alerts that it suppresses.
    pub alerts: Vec<ExpectedAlert>,
    /// What devices would lose if the server never returned; null if the caller may not see its archives. It does not affect `ok`.
    #[serde(default)]
    pub exposure: Option<Exposure>,
}

/// An alert that would fire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExpectedAlert {
    /// Kind of the alert.
    pub kind: String,
    /// Severity of the alert.
    pub severity: AlertSeverity,
    /// Object that would have the problem.
    pub subject: NamedObject,
    /// Description of the problem in one line.
    pub text: String,
    /// Object whose alert or maintenance would suppress this alert; null if it would not be suppressed.
    pub covered_by: Option<NamedObject>,
}

impl OkToStop {
    /// Checks whether `server` can be stopped, and predicts the consequences. `exposure` depends on the caller, and is left out.
    pub fn of(state: &State, server: &Server) -> Self {
        let expected = |PredictedAlert { raised, covered_by }| ExpectedAlert {
            kind: raised.kind.code().into(),
            severity: raised.severity.into(),
            subject: NamedObject::of(state, raised.subject),
            text: raised.text,
            covered_by: covered_by.map(|object| NamedObject::of(state, object)),
        };
        let check = StopCheck::of(state, server);
        Self {
            server: NamedObject::of(state, server.id.into()),
            ok: check.is_ok(),
            reason: check.reason,
            pauses: check.pauses,
            remedy: check.remedy.map(str::to_owned),
            alerts: check.alerts.into_iter().map(expected).collect(),
            exposure: None,
        }
    }
}
