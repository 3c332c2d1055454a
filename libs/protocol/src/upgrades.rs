//! Upgrades: what a machine has to do, and the release that it installs.
//!
//! These messages are exchanged only with storage servers whose program supports [`Level::THIRD`](bursar_domain::Level::THIRD),
//! because older ones reject unknown fields.

use bursar_domain::{UpgradeId, Version, release::File};
use serde::{Deserialize, Serialize};

/// What an upgrade requires of a machine next. Nothing is assigned while the machine waits for its turn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Assignment {
    pub upgrade: UpgradeId,
    /// The version that the machine has to run.
    pub version: Version,
    pub step: AssignedStep,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AssignedStep {
    /// Install the version, and report the result.
    Prepare,
    /// Switch to the version now. Only a failure is reported.
    Switch,
    /// The upgrade was aborted after the machine was ordered to switch. Do not switch any more, and report that.
    AcknowledgeRecall,
    /// Install the version if it is missing, and switch to it. Nothing is reported, because the upgrade has ended.
    CatchUp,
}

/// A release with everything that a machine needs to verify its file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedRelease {
    /// The signed bytes, which are JSON.
    pub manifest: String,
    /// The contents of the signature file.
    pub signature: String,
    /// The release key of the cluster that verifies the signature, in the format of minisign.
    pub public_key: String,
    /// The file for the platform of the machine, as recorded in the ledger.
    pub file: File,
}
