//! Requests to plan, start and change upgrades.

use std::ops::RangeInclusive;

use bursar_domain::{
    Command, ReleaseId, Revision, ServerId, UpgradeId,
    upgrade::{self, Check, FINALIZE_AFTER_MS_MAX, Observed, Options, PARALLEL_MAX, PAUSE_MS_MAX},
};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::FieldError;

/// An upgrade to plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlanUpgrade {
    /// ID of the release, or its version, for example `4.3.5`. Version 12 is written `12.0`.
    pub release: String,
    /// IDs of storage servers that are to keep their version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exclude: Vec<u64>,
}

/// An upgrade to start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartUpgrade {
    /// ID of the release, or its version, for example `4.3.5`. Version 12 is written `12.0`.
    pub release: String,
    /// `revision` of the plan. The upgrade starts only if the release and the machines have not changed since.
    pub plan_revision: String,
    /// How the upgrade proceeds.
    #[serde(default, deserialize_with = "crate::object", skip_serializing_if = "StartOptions::is_empty")]
    pub options: StartOptions,
    /// Failed checks to accept. Requires the permission `upgrade.override`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<AcceptCheck>,
    /// Storage servers that keep their version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exclude: Vec<ExcludeServer>,
}

/// How an upgrade proceeds. Absent fields have their default value.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartOptions {
    /// Maximum number of storage servers of a destination that switch at the same time: 1 to 1,000, by default 1.
    pub parallel: Option<u32>,
    /// Pause after each storage server in seconds: 0 to 86,400 (one day), by default 0.
    pub pause_seconds: Option<u64>,
    /// Finalize the upgrade automatically this long after the installation, in seconds: 0 to 2,592,000 (30 days). By default, an
    /// administrator finalizes it.
    pub finalize_after_seconds: Option<u64>,
}

/// A failed check to accept. The upgrade then continues although the check fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AcceptCheck {
    /// Code of the check, as in the findings of the plan.
    pub check: String,
    /// Reason for accepting it, 1 to 4,096 characters. It is recorded in the history.
    pub reason: String,
}

/// A storage server to exclude from an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExcludeServer {
    /// ID of the storage server.
    pub server: u64,
    /// Reason for excluding it, 1 to 4,096 characters. It is recorded in the history.
    pub reason: String,
}

impl StartUpgrade {
    /// `plan` is the revision of the plan.
    pub fn command(self, release: ReleaseId, plan: Revision, observed: Observed) -> Result<Command, FieldError> {
        let accept = self.accept.into_iter().enumerate().map(|(index, accept)| {
            let check = accept.parse(&format!("/accept/{index}/check"))?;
            Ok((check, accept.reason))
        });
        let exclude = self.exclude.into_iter().map(|exclude| (ServerId(exclude.server), exclude.reason));
        let start = upgrade::Command::Start {
            release,
            options: self.options.parse()?,
            accept: accept.collect::<Result<_, FieldError>>()?,
            exclude: exclude.collect(),
            observed,
            plan,
        };
        Ok(start.into())
    }
}

impl StartOptions {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn parse(self) -> Result<Options, FieldError> {
        let defaults = Options::default();
        let parallel = self.parallel.unwrap_or(defaults.parallel);
        check_range("/options/parallel", parallel.into(), 1..=PARALLEL_MAX.into())?;
        let pause_ms = milliseconds("/options/pause_seconds", self.pause_seconds, PAUSE_MS_MAX)?;
        let (pointer, finalize_after) = ("/options/finalize_after_seconds", self.finalize_after_seconds);
        Ok(Options {
            parallel,
            pause_ms: pause_ms.unwrap_or(defaults.pause_ms),
            finalize_after_ms: milliseconds(pointer, finalize_after, FINALIZE_AFTER_MS_MAX)?,
        })
    }
}

fn milliseconds(pointer: &str, seconds: Option<u64>, ms_max: u64) -> Result<Option<u64>, FieldError> {
    check_range(pointer, seconds.unwrap_or_default(), 0..=ms_max / 1_000)?;
    Ok(seconds.map(|seconds| seconds * 1_000))
}

fn check_range(pointer: &str, value: u64, range: RangeInclusive<u64>) -> Result<(), FieldError> {
    if range.contains(&value) {
        return Ok(());
    }
    Err(FieldError::new(pointer, format!("must be from {} to {}", range.start(), range.end())))
}

impl AcceptCheck {
    pub fn command(self, upgrade: UpgradeId) -> Result<Command, FieldError> {
        let check = self.parse("/check")?;
        Ok(upgrade::Command::Accept { upgrade, check, reason: self.reason }.into())
    }

    /// `pointer` names the field in the error.
    fn parse(&self, pointer: &str) -> Result<Check, FieldError> {
        let known = Check::ALL.iter().copied();
        known.clone().find(|check| check.code() == self.check).ok_or_else(|| {
            let acceptable: Vec<_> = known.filter(|check| check.is_acceptable()).map(Check::code).collect();
            FieldError::new(pointer, format!("must be one of {}", acceptable.join(", ")))
        })
    }
}

impl ExcludeServer {
    pub fn command(self, upgrade: UpgradeId) -> Command {
        upgrade::Command::Exclude { upgrade, server: ServerId(self.server), reason: self.reason }.into()
    }
}
