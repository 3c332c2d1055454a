//! Sites: locations that fail independently of each other.

use bursar_domain::{Command, SiteId, State, site};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::objects::{Stamp, etag};

/// A location that fails independently of other sites, such as a data centre.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Site {
    /// ID of the site.
    pub id: u64,
    /// Name of the site, unique among the sites.
    pub name: String,
    /// Expected one-way network latency between the site's machines and the authority, in milliseconds.
    pub expected_latency_ms: u32,
    /// When and by whom the site was created.
    pub created: Stamp,
    /// When and by whom the site was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the site only if it has not changed since.
    pub etag: String,
}

impl Site {
    pub fn of(state: &State, site: &site::Site) -> Self {
        Self {
            id: site.id.0,
            name: site.name.to_string(),
            expected_latency_ms: site.expected_latency_ms,
            created: Stamp::of(state, site.created),
            changed: Stamp::of(state, site.changed),
            etag: etag(state, site.changed),
        }
    }
}

/// A new site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateSite {
    /// Name of the site: 1 to 128 characters, without invisible characters or surrounding spaces. Must be unique among the sites,
    /// ignoring case.
    pub name: String,
    /// Expected one-way network latency between the site's machines and the authority, in milliseconds: 0 to 60,000, by default
    /// 0.
    #[serde(default)]
    pub expected_latency_ms: u32,
}

impl CreateSite {
    pub fn command(self) -> Command {
        Command::Site(site::Command::Create { name: self.name, expected_latency_ms: self.expected_latency_ms })
    }
}

/// Changes to a site, as a JSON merge patch: absent fields are not changed.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditSite {
    /// New name.
    pub name: Option<String>,
    /// New expected one-way network latency, in milliseconds.
    pub expected_latency_ms: Option<u32>,
}

impl EditSite {
    pub fn command(self, site: SiteId) -> Command {
        Command::Site(site::Command::Edit { site, name: self.name, expected_latency_ms: self.expected_latency_ms })
    }
}

pub fn remove(site: SiteId) -> Command {
    Command::Site(site::Command::Remove { site })
}
