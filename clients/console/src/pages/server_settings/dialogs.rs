//! The dialogs for the settings of the cluster.

use bursar_domain::Permission;
use bursar_wire::{
    cluster::{AgreedLevel, Provider},
    retention::{Retention, SetRetention},
};
use hyper::Method;
use serde_json::{Value, json};

use super::{LEVEL, PAGE, PROVIDER, RETENTION};
use crate::{
    context::Context,
    dialog::{Change, Dialog, Field},
    error::Result,
    routes::Action,
};

pub(super) const UNLIMITED: &str = "Unlimited";

pub(super) const RAISE_LEVEL: Action =
    Action::new("raise-level", "Raise feature level", |context| Box::pin(raise_level(context)))
        .needs(Permission::ClusterLevelRaise)
        .covers(&[("raise_level", "cluster raise-level")]);
pub(super) const EDIT_PROVIDER: Action =
    Action::new("edit-provider", "Edit provider", |context| Box::pin(edit_provider(context)))
        .needs(Permission::ClusterProviderEdit)
        .covers(&[("set_provider", "cluster provider")]);
pub(super) const EDIT_RETENTION: Action =
    Action::new("edit-retention", "Edit retention", |context| Box::pin(edit_retention(context)))
        .needs(Permission::ClusterRetentionEdit)
        .covers(&[("set_retention", "cluster retention")]);

/// The button names the level, so that two users who confirm the same dialog do not raise it twice.
async fn raise_level(context: &Context) -> Result<Dialog> {
    let level = match context.number("level")? {
        Some(level) => level,
        None => u64::from(context.read::<AgreedLevel>(LEVEL).await?.level) + 1,
    };
    Ok(Dialog::new(format!("Raise the feature level to {level}"), Method::PUT, LEVEL, PAGE)
        .description("All authority nodes and storage servers must support the new level. It cannot be lowered again.")
        .body(json!({ "level": level }))
        .argument(level)
        .destructive())
}

async fn edit_provider(context: &Context) -> Result<Dialog> {
    let provider: Provider = context.read(PROVIDER).await?;
    let field =
        Field::notes("/provider", "Provider").when_empty(Value::Null, "No provider").help("Its name, and how to contact it.");
    Ok(Dialog::new("Edit provider", Method::PUT, PROVIDER, PAGE)
        .description("A provider manages the environment. Others need its consent for upgrades.")
        .field(field.arguments(|provider, command| match provider.as_str() {
            Some(provider) => command.positional(provider),
            None => command.words(["--remove"]),
        }))
        .edits(&provider))
}

async fn edit_retention(context: &Context) -> Result<Dialog> {
    let retention: Retention = context.read(RETENTION).await?;
    Ok(Dialog::new("Edit retention", Method::PUT, RETENTION, PAGE)
        .description("Events beyond a limit are deleted permanently, within seconds.")
        .field(Field::seconds("/max_age_seconds", "Maximum age").when_empty(Value::Null, UNLIMITED).help("For example 90d."))
        .field(Field::size("/max_bytes", "Maximum size").when_empty(Value::Null, UNLIMITED).help("For example 10 GiB."))
        .edits(&retention)
        .adjust(add_retention_options)
        .destructive())
}

/// The command replaces the whole policy, so it also needs a limit that is unchanged.
fn add_retention_options(change: &mut Change) -> Result<()> {
    let SetRetention { max_age_seconds, max_bytes } = serde_json::from_value(change.body.clone())?;
    if let Some(seconds) = max_age_seconds {
        change.command.option("--max-age", &format!("{seconds}s"));
    }
    if let Some(bytes) = max_bytes {
        change.command.option("--max-size", &bytes.to_string());
    }
    change.command.words(max_age_seconds.or(max_bytes).is_none().then_some("--off"));
    Ok(())
}
