//! Query parameters. Unknown parameters are refused.

use bursar_domain::text::comparison_key;
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{
    FieldError,
    page::{PAGE_ITEMS, PAGE_ITEMS_MAX},
};

/// Consistency of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Consistency {
    /// The response includes everything acknowledged before the request. This requires a quorum.
    #[default]
    Linearizable,
    /// The response shows the local state of the node, which may be outdated. This requires no other node.
    Stale,
}

/// Parameters of a read that supports only the current state.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct CurrentQuery {
    /// Consistency of the read.
    #[serde(default)]
    #[param(inline)]
    pub consistency: Consistency,
    /// Cursor that the response must include, for example the `X-Bursar-Revision` of a previous response.
    pub min_revision: Option<String>,
}

/// Parameters of the status.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct StatusQuery {
    /// Consistency of the read.
    #[serde(default)]
    #[param(inline)]
    pub consistency: Consistency,
    /// Cursor that the response must include, for example the `X-Bursar-Revision` of a previous response.
    pub min_revision: Option<String>,
    /// Include the leader's observations of the authority nodes even if the responding node is not the leader. Ignored in a stale
    /// read.
    #[param(default = false)]
    pub observed: Option<bool>,
}

/// Parameters of a read.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ReadQuery {
    /// Consistency of the read. The default is `linearizable`.
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Cursor that the response must include, for example the `X-Bursar-Revision` of a previous response.
    pub min_revision: Option<String>,
    /// Read a past state within the retained history. Either a revision (number or cursor), or an RFC 3339 time for the last
    /// revision at that time. Cannot be combined with `consistency` or `min_revision`.
    pub as_of: Option<String>,
}

/// Parameters of a list.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// Maximum number of items on the page.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    pub limit: Option<u32>,
    /// `next_page_token` of the previous page.
    pub page_token: Option<String>,
    /// A single condition: `field=value` for equality or `field~value` for a substring, for example `name~east`. Case, invisible
    /// characters and the encoding of accents are ignored. The description of each list names the supported fields.
    pub filter: Option<String>,
    /// Field to sort by, with the prefix `-` for descending order, for example `-name`. The default is `id`.
    pub sort: Option<String>,
    /// See [`ObservedQuery`].
    #[param(ignore)]
    pub observed: Option<bool>,
    /// Consistency of the read. The default is `linearizable`.
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Cursor that the response must include, for example the `X-Bursar-Revision` of a previous response.
    pub min_revision: Option<String>,
    /// Read a past state within the retained history. Either a revision (number or cursor), or an RFC 3339 time for the last
    /// revision at that time. Cannot be combined with `consistency` or `min_revision`.
    pub as_of: Option<String>,
}

/// Additional parameter of the lists of servers and store points. [`ListQuery`] contains it as well.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ObservedQuery {
    /// Include the leader's observations of each item.
    #[param(default = false)]
    pub observed: Option<bool>,
}

/// Parameters of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct MutationQuery {
    /// Return the resulting events without changing anything.
    #[serde(default)]
    #[param(default = false)]
    pub dry_run: bool,
}

/// Parameters of the explanation of a user's permission. Without a site or destination, it is for the whole fleet.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ExplainQuery {
    /// Name of the permission, for example `storage.server.add`.
    pub permission: String,
    /// ID of the site where the user needs the permission.
    pub site: Option<u64>,
    /// ID of the destination where the user needs the permission.
    pub destination: Option<u64>,
}

/// Parameters of the event stream.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct EventsQuery {
    /// Cursor after which the stream starts. The default is the last event. A `Last-Event-ID` header takes precedence.
    pub since: Option<String>,
    /// Only events of this kind, for example `destination.edited`, or of this object kind, for example `destination`.
    pub kind: Option<String>,
    /// Only events of this object, `<kind>:<id>`, for example `destination:3`.
    pub subject: Option<String>,
    /// Only events caused by this actor, `<kind>:<id>`, for example `user:3`.
    pub actor: Option<String>,
    /// Keep the stream open and wait for new events. If false, the stream ends with a bookmark after the last event.
    #[param(default = true)]
    pub follow: Option<bool>,
    /// Include the stored record of each event, to verify the hash chain. Requires `event.read` for the whole fleet and NDJSON,
    /// and cannot be combined with `kind`, `subject` or `actor`.
    #[param(default = false)]
    pub records: Option<bool>,
}

/// Parameters of the readiness check.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ReadinessQuery {
    /// Include the individual checks. The value is ignored.
    pub verbose: Option<String>,
}

/// The version of the state to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Version<'q> {
    /// The current state.
    Current(CurrentQuery),
    /// The state at a revision or time.
    AsOf(&'q str),
}

impl ReadQuery {
    /// A read of the node's local state, without a quorum.
    pub fn stale() -> Self {
        Self { consistency: Some(Consistency::Stale), ..Self::default() }
    }

    /// The requested version. A past version never changes, so consistency parameters are refused.
    pub fn version(&self) -> Result<Version<'_>, FieldError> {
        let Self { consistency, min_revision, as_of } = self;
        match as_of {
            None => {
                let consistency = consistency.unwrap_or_default();
                Ok(Version::Current(CurrentQuery { consistency, min_revision: min_revision.clone() }))
            }
            Some(revision) if consistency.is_none() && min_revision.is_none() => Ok(Version::AsOf(revision)),
            Some(_) => Err(FieldError::new("?as_of", "cannot be combined with consistency or min_revision")),
        }
    }
}

impl ListQuery {
    /// The parameters shared with reads of single objects.
    pub fn read(&self) -> ReadQuery {
        let Self { consistency, min_revision, as_of, .. } = self;
        ReadQuery { consistency: *consistency, min_revision: min_revision.clone(), as_of: as_of.clone() }
    }

    /// The maximum number of items on the page.
    pub fn limit(&self) -> Result<usize, FieldError> {
        let limit = self.limit.unwrap_or(PAGE_ITEMS);
        if (1..=PAGE_ITEMS_MAX).contains(&limit) {
            return Ok(limit as usize);
        }
        Err(FieldError::new("?limit", format!("must be from 1 to {PAGE_ITEMS_MAX}")))
    }

    /// The sort order, if given. The list itself checks whether it supports the field.
    pub fn sort(&self) -> Option<Sort> {
        let text = self.sort.as_deref()?;
        let (field, descending) = text.strip_prefix('-').map_or((text, false), |field| (field, true));
        Some(Sort { field: field.to_owned(), descending })
    }
}

/// A filter condition of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    pub field: String,
    test: Test,
    folded: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Test {
    Equals,
    Contains,
}

impl Filter {
    /// Parses `field=value` or `field~value`. Everything after the operator is the value. The list itself checks whether it
    /// supports the field.
    pub fn parse(text: &str) -> Result<Self, FieldError> {
        let operator = text.find(['=', '~']).filter(|&at| at > 0);
        let at = operator.ok_or_else(|| FieldError::new("?filter", "must have the form field=value or field~value"))?;
        let test = if text[at..].starts_with('=') { Test::Equals } else { Test::Contains };
        Ok(Self { field: text[..at].to_owned(), test, folded: comparison_key(&text[at + 1..]) })
    }

    /// The value to compare with, normalized like names.
    pub fn value(&self) -> &str {
        &self.folded
    }

    /// Whether the condition tests for equality, not for a substring.
    pub fn is_equality(&self) -> bool {
        self.test == Test::Equals
    }

    /// Whether an item with this value matches.
    pub fn matches(&self, value: &str) -> bool {
        self.matches_key(&comparison_key(value))
    }

    /// Like [`Filter::matches`], for the [`comparison_key`] of the value.
    pub fn matches_key(&self, key: &str) -> bool {
        match self.test {
            Test::Equals => key == self.folded,
            Test::Contains => key.contains(&self.folded),
        }
    }
}

/// The sort order of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sort {
    pub field: String,
    pub descending: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_normalizes_values_like_names() {
        let equal = Filter::parse("name=Est=Ouest").unwrap();
        assert_eq!(equal.field, "name");
        assert!(equal.matches("EST=OUEST") && !equal.matches("est"));
        let contained = Filter::parse("name~É").unwrap();
        assert!(contained.matches("école") && contained.matches("E\u{301}cole") && !contained.matches("Ecole"));
        for wrong in ["", "name", "=east"] {
            assert_eq!(Filter::parse(wrong).unwrap_err().pointer, "?filter");
        }
    }

    #[test]
    fn page_size_is_limited() {
        let limit = |limit| ListQuery { limit, ..ListQuery::default() }.limit();
        assert_eq!(limit(None).unwrap(), 100);
        assert_eq!(limit(Some(1000)).unwrap(), 1000);
        assert!(limit(Some(0)).is_err() && limit(Some(1001)).is_err());
    }

    #[test]
    fn minus_sorts_in_descending_order() {
        let sort = |text: &str| ListQuery { sort: Some(text.into()), ..ListQuery::default() }.sort().unwrap();
        assert_eq!(sort("-name"), Sort { field: "name".into(), descending: true });
        assert_eq!(sort("name"), Sort { field: "name".into(), descending: false });
    }
}
