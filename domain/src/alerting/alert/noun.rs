//! The subjects, permissions and names of the commands and events of alerts.

use std::collections::BTreeSet;

use crate::{
    access::{Place, Required},
    actor::Actor,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{AlertId, ObjectRef},
    permission::Permission,
    state::State,
};

use super::{ACKNOWLEDGED_MAX, Alert, Command, Event};

impl Noun for Alert {
    fn display_name(&self) -> Option<String> {
        Some(self.text.clone())
    }

    fn place(&self, state: &State) -> Place {
        state.place_of(self.subject)
    }
}

impl Command {
    fn alerts(&self) -> &[AlertId] {
        let (Self::Acknowledge { alerts, .. } | Self::Mute { alerts, .. } | Self::Unmute { alerts }) = self;
        alerts
    }
}

impl NounCommand for Command {
    /// The alert, if there is only one.
    fn subject(&self) -> Option<ObjectRef> {
        match self.alerts() {
            [alert] => Some((*alert).into()),
            _ => None,
        }
    }

    fn required(&self, state: &State, _: Actor) -> Required {
        // `decide` rejects a longer list.
        let alerts = self.alerts().iter().take(ACKNOWLEDGED_MAX as usize);
        let places: BTreeSet<_> = alerts.map(|alert| state.place_of((*alert).into())).collect();
        Required::Permission(Permission::AlertAcknowledge, places.into_iter().collect())
    }

    fn level(&self) -> Level {
        match self {
            Self::Acknowledge { .. } => Level::FIRST,
            Self::Mute { .. } | Self::Unmute { .. } => Level::FIFTH,
        }
    }
}

impl Event {
    /// The alerts that it is about.
    pub fn alerts(&self) -> Box<dyn Iterator<Item = AlertId> + '_> {
        match self {
            Self::Raised { alerts } => Box::new(alerts.iter().map(|raised| raised.alert)),
            Self::Covered { alerts } => Box::new(alerts.iter().map(|covered| covered.alert)),
            Self::Explained { alerts } => Box::new(alerts.iter().map(|explained| explained.alert)),
            Self::Reworded { alert, .. } => Box::new(std::iter::once(*alert)),
            Self::Resolved { alerts }
            | Self::Worsened { alerts }
            | Self::Acknowledged { alerts, .. }
            | Self::Muted { alerts, .. }
            | Self::Unmuted { alerts } => Box::new(alerts.iter().copied()),
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Raised => "alert.raised",
        Resolved => "alert.resolved",
        Covered => "alert.covered",
        Worsened => "alert.worsened",
        Explained => "alert.explained",
        Acknowledged => "alert.acknowledged",
        Muted => "alert.muted",
        Unmuted => "alert.unmuted",
        Reworded => "alert.reworded",
    }

    /// The first alert in the event.
    fn subject(&self) -> ObjectRef {
        self.alerts().next().expect("an alert event lists at least one alert").into()
    }

    /// The smallest place that contains all alerts in the event.
    fn place(&self, state: &State) -> Place {
        let of = |alert: &AlertId| state.place_of((*alert).into());
        match self {
            Self::Raised { alerts } => Place::common(alerts.iter().map(|raised| state.place_of(raised.subject))),
            Self::Covered { alerts } => Place::common(alerts.iter().map(|covered| of(&covered.alert))),
            Self::Explained { alerts } => Place::common(alerts.iter().map(|explained| of(&explained.alert))),
            Self::Reworded { alert, .. } => of(alert),
            Self::Resolved { alerts }
            | Self::Worsened { alerts }
            | Self::Acknowledged { alerts, .. }
            | Self::Muted { alerts, .. }
            | Self::Unmuted { alerts } => Place::common(alerts.iter().map(of)),
        }
    }
}
