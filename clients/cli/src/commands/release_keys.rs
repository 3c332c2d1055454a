//! `bursar release-key`

use bursar_wire::release_keys::{AddReleaseKey, ReleaseKey};
use clap::Subcommand;

use super::{releases::public_key, stamped};
use crate::{
    failure::Failure,
    fields::{Fields, list_help},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, ListOptions, VersionOptions},
    session::Session,
};

/// Commands for release keys.
#[derive(Subcommand, Clone, Debug)]
pub enum ReleaseKeyCommand {
    /// List all release keys
    #[command(after_help = list_help(ReleaseKey::FIELDS))]
    List(ListOptions),
    /// Show a release key
    Show {
        /// ID or name of the key
        release_key: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Trust a key: releases that are signed with it can be added
    Add {
        /// Name of the key, for instance its publisher; must be unique
        name: String,
        /// Public key of the publisher, or its file
        #[arg(long, value_name = "KEY|FILE")]
        public_key: String,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Remove a release key; all releases that are signed with it must be withdrawn
    Remove {
        /// ID or name of the key
        release_key: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
}

impl ReleaseKeyCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<ReleaseKey>(&options).await.map(drop),
            Self::Show { release_key, version } => session.show_found::<ReleaseKey>(&version, &release_key).await,
            Self::Add { name, public_key: key, options } => {
                let request = AddReleaseKey { name, public_key: public_key(&key)?.to_string() };
                session.create::<ReleaseKey>(ReleaseKey::PATH, &request, &options).await
            }
            Self::Remove { release_key, options } => {
                session.remove::<ReleaseKey>(&release_key, "Remove", "bursar release-key remove", &options).await
            }
        }
    }
}

impl ApiObject for ReleaseKey {
    const NOUN: &'static str = "release key";
    const KIND: &'static str = "release_key";
    const PATH: &'static str = "release-keys";
    const LIST: &'static str = "bursar release-key list";
    const SHOW: Option<&'static str> = Some("bursar release-key show");
    const HEADING: &'static [&'static str] = &["id", "name", "public key", "added", "by"];
    const NAME_FIELD: Option<&'static str> = Some("name");
    const FIELDS: &'static [Fields] = &[Fields::ID, Fields::NAME];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["by", "added"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn etag(&self) -> Option<&str> {
        Some(&self.etag)
    }

    fn row(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            self.name.clone(),
            self.public_key.clone(),
            self.created.at.clone(),
            self.created.by.to_string(),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        vec![
            ("id", self.id.to_string()),
            ("name", self.name.clone()),
            ("public key", self.public_key.clone()),
            ("added", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]
    }
}
