//! Changes to destinations.

use bursar_domain::{
    Permission,
    destination::{Balancing, FreeSpaceThresholds},
};
use bursar_wire::{FieldError, destinations::Destination};
use hyper::Method;
use serde_json::{Value, json};

use super::{LIST, read};
use crate::{
    context::Context,
    dialog::{Change, Dialog, Field},
    error::Result,
    pages::sites,
    routes::Action,
};

pub(in crate::pages) const ADD: Action =
    Action::new("add-destination", "Add a new destination", |context| Box::pin(add(context)))
        .needs(Permission::DestinationAdd)
        .covers(&[("create_destination", "destination add")]);
pub(super) const EDIT: Action = Action::new("edit-destination", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::DestinationEdit)
    .covers(&[("edit_destination", "destination edit")]);
pub(super) const REMOVE: Action = Action::new("remove-destination", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::DestinationRemove)
    .covers(&[("remove_destination", "destination remove")]);

const WINDOW: &str = "/balancing/window";

async fn add(context: &Context) -> Result<Dialog> {
    let site = context.number("site")?;
    Ok(Dialog::new("Add a new destination", Method::POST, "destinations", LIST)
        .description("A group of storage servers on one network that users select for their backups.")
        .field(Field::text("/name", "Name").required().positional())
        .fields(site_field(context).await?.map(|field| field.initial(site).required()))
        .fields(settings(None).map(Field::advanced))
        .adjust(|change| split_window(change, WINDOW))
        .submit("Create")
        .then_open("destination"))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let destination = read(context).await?;
    Ok(dialog("Edit", Method::PATCH, &destination)
        .field(Field::text("/name", "Name").required().option("--name"))
        .fields(site_field(context).await?)
        .fields(settings(Some(&destination)))
        .adjust(|change| split_window(change, WINDOW))
        .edits(&destination))
}

async fn remove(context: &Context) -> Result<Dialog> {
    Ok(dialog("Remove", Method::DELETE, &read(context).await?).destructive().then_go(LIST))
}

fn dialog(verb: &str, method: Method, destination: &Destination) -> Dialog {
    let Destination { id, name, .. } = destination;
    Dialog::new(format!("{verb} destination “{name}”"), method, format!("destinations/{id}"), format!("{LIST}/{id}")).argument(id)
}

/// With one site or none, there is nothing to select.
async fn site_field(context: &Context) -> Result<Option<Field>> {
    let sites = sites::choices(context).await?;
    Ok((sites.len() > 1).then(|| Field::choice("/site", "Site", sites).option("--site")))
}

/// The fields that adding and editing share. They start with the defaults if there is no `current` destination.
fn settings(current: Option<&Destination>) -> impl Iterator<Item = Field> {
    let (balancing, thresholds) = (Balancing::default(), FreeSpaceThresholds::default());
    let default = |value: Value| if current.is_none() { value } else { Value::Null };
    let number = |pointer, label, value: u16| Field::number(pointer, label).initial(default(value.into()));
    let window = current.and_then(|destination| destination.balancing.window.as_ref());
    let basic = [
        Field::notes("/description", "Description").option("--description"),
        Field::switch("/offered", "Offer to users").initial(default(true.into())).option("--offered"),
        Field::switch("/balancing/enabled", "Balance archives between store points")
            .initial(default(balancing.enabled.into()))
            .option("--balancing"),
    ];
    let advanced = [
        number("/balancing/allowed_variance_percent", "Allowed variance", balancing.allowed_variance_percent.into())
            .help("Difference in usage between store points before archives move, in percent of their size.")
            .option("--allowed-variance"),
        Field::text(WINDOW, "Balancing window")
            .initial(window.map(|window| format!("{}-{}", window.from, window.to)))
            .when_empty(Value::Null, "Always")
            .help("Daily, in UTC, for example 22:00-06:00.")
            .option("--window"),
        Field::size("/balancing/rate_bytes_per_second", "Balancing rate")
            .when_empty(Value::Null, "Unlimited")
            .help("Per second, for all moves together, for example 50 MiB.")
            .option("--rate"),
        number("/balancing/concurrency", "Archives moved at once", balancing.concurrency).option("--concurrency"),
        number("/free_space/warning_percent", "Free space warning", thresholds.warning_percent.into())
            .help("A warning fires when a store point has less free space, in percent.")
            .option("--free-space-warning"),
        number("/free_space/critical_percent", "Free space critical", thresholds.critical_percent.into())
            .help("A critical alert fires when a store point has less free space, in percent.")
            .option("--free-space-critical"),
    ];
    basic.into_iter().chain(advanced.map(Field::advanced))
}

/// The form and the command have the window as one text, the API as two times.
pub(in crate::pages) fn split_window(change: &mut Change, pointer: &str) -> Result<()> {
    let Some(text) = change.body.pointer(pointer).and_then(Value::as_str) else { return Ok(()) };
    let window: bursar_wire::destinations::Window = text.parse().map_err(|fault| FieldError::new(pointer, fault))?;
    change.set(pointer, json!(window));
    Ok(())
}
