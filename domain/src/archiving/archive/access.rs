//! Who has read or deleted objects. Servers report summaries, so that the journal does not grow with each object.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{actor::Actor, text::Text, wording};

/// The requests of one client for one archive, within a few minutes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessSummary {
    /// The holder of the tickets. `None` for the archive's device, and for tickets from before feature level 6.
    pub by: Option<Actor>,
    /// The ID of the credential, if the archive is a repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential: Option<u32>,
    pub read: Option<ObjectSummary>,
    pub deleted: Option<ObjectSummary>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObjectSummary {
    pub count: u64,
    /// The name of the first one.
    pub first: String,
}

impl ObjectSummary {
    /// The name of an object comes from a disk, so it can be any text.
    pub(crate) fn sanitized(&self) -> Self {
        Self { count: self.count, first: Text::of_output(&self.first, 200).as_str().to_owned() }
    }
}

impl AccessSummary {
    /// Adds later requests of the same client.
    pub fn add(&mut self, later: Self) {
        for (summary, later) in [(&mut self.read, later.read), (&mut self.deleted, later.deleted)] {
            match (summary, later) {
                (Some(summary), Some(later)) => summary.count = summary.count.saturating_add(later.count),
                (summary, later) => *summary = summary.take().or(later),
            }
        }
    }

    pub(super) fn sanitized(&self) -> Self {
        let [read, deleted] = [&self.read, &self.deleted].map(|objects| objects.as_ref().map(ObjectSummary::sanitized));
        Self { read, deleted, ..*self }
    }
}

impl fmt::Display for AccessSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.by, self.credential) {
            (Some(actor), _) => actor.fmt(f)?,
            (None, Some(credential)) => write!(f, "credential {credential}")?,
            (None, None) => f.write_str("its device")?,
        }
        let done = [("read", &self.read), ("deleted", &self.deleted)];
        let done = done.into_iter().filter_map(|(verb, objects)| Some((verb, objects.as_ref()?)));
        for (index, (verb, ObjectSummary { count, first })) in done.enumerate() {
            write!(f, "{} {verb} {}", if index == 0 { "" } else { " and" }, wording::object_name(first))?;
            if *count > 1 {
                write!(f, " and {} more", count - 1)?;
            }
        }
        Ok(())
    }
}
