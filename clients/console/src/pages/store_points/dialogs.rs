//! Changes to store points.

use bursar_domain::Permission;
use bursar_wire::{problem::code, servers::Server, store_points::StorePoint};
use hyper::Method;
use serde_json::{Value, json};

use super::{LIST, targets};
use crate::{
    context::Context,
    dialog::{Choice, Dialog, Field},
    error::{Error, Result},
    routes::Action,
};

pub(in crate::pages) const ADD: Action = Action::new("add-store-point", "Add store point", |context| Box::pin(add(context)))
    .needs(Permission::StorePointAdd)
    .covers(&[("create_store_point", "store-point add")]);
pub(super) const EDIT: Action = Action::new("edit-store-point", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::StorePointEdit)
    .covers(&[("edit_store_point", "store-point edit")]);
pub(super) const DRAIN: Action = Action::new("drain-store-point", "Drain", |context| Box::pin(drain(context)))
    .needs(Permission::StorePointDrain)
    .covers(&[("drain_store_point", "store-point drain")]);
pub(super) const ACTIVATE: Action = Action::new("activate-store-point", "Activate", |context| Box::pin(activate(context)))
    .needs(Permission::StorePointActivate)
    .covers(&[("activate_store_point", "store-point activate")]);
pub(super) const RETIRE: Action = Action::new("retire-store-point", "Retire", |context| Box::pin(retire(context)))
    .needs(Permission::StorePointRemove)
    .covers(&[("start_drain", "store-point retire")]);
pub(super) const REPLACE: Action = Action::new("replace-store-point", "Replace", |context| Box::pin(replace(context)))
    .needs(Permission::StorePointRemove)
    .covers(&[("start_drain", "store-point replace")]);
pub(super) const ABANDON: Action = Action::new("abandon-store-point", "Abandon", |context| Box::pin(abandon(context)))
    .needs(Permission::ArchivePurge)
    .covers(&[("abandon_store_point", "store-point abandon")]);
pub(super) const ATTACH: Action = Action::new("attach-store-point", "Attach directory", |context| Box::pin(attach(context)))
    .needs(Permission::StorePointAdd)
    .covers(&[("attach_store_point", "store-point attach")]);
pub(super) const REMOVE: Action = Action::new("remove-store-point", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::StorePointRemove)
    .covers(&[("remove_store_point", "store-point remove")]);

async fn add(context: &Context) -> Result<Dialog> {
    Ok(Dialog::new("Add store point", Method::POST, "", LIST)
        .field(server_field(context).await?)
        .field(Field::text("/name", "Name").required().positional())
        .field(
            Field::text("/path", "Path")
                .required()
                .help("An existing directory that the server can write to. The store point's directory is created in it.")
                .option("--path"),
        )
        .field(notes_field())
        .field(quota_field().placeholder("Unlimited").advanced())
        .adjust(|change| {
            change.path = format!("servers/{}/store-points", change.take("/server").unwrap_or_default());
            Ok(())
        })
        .then_open("store_point"))
}

async fn attach(context: &Context) -> Result<Dialog> {
    let help = "The full path of a directory whose name begins with CrashPlanArchive_. Its former owner can no longer use it.";
    Ok(Dialog::new("Attach the directory of a former store point", Method::POST, "", LIST)
        .submit("Attach")
        .field(server_field(context).await?)
        .field(Field::text("/name", "Name").required().positional())
        .field(Field::text("/directory", "Directory").required().help(help).option("--directory"))
        .adjust(|change| {
            change.path = format!("servers/{}/store-points/attach", change.take("/server").unwrap_or_default());
            Ok(())
        })
        .then_open("store_point"))
}

/// Offers the server in the parameter `server`, or else all that are online.
async fn server_field(context: &Context) -> Result<Field> {
    let servers: Vec<Server> = match context.number("server")? {
        Some(id) => vec![context.read(format!("servers/{id}")).await?],
        None => context.all("servers", "condition=online").await?,
    };
    if servers.is_empty() {
        return Err(Error::not_possible("No server is online. Add a server first, or wait until one is online."));
    }
    let choices = servers.into_iter().map(|server| Choice::new(server.id, server.name)).collect();
    Ok(Field::choice("/server", "Server", choices)
        .required()
        .refused_as(&["server_not_online", code::SERVER_UNREACHABLE])
        .option("--server"))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let store_point = read(context).await?;
    Ok(dialog("Edit", Method::PATCH, "", &store_point)
        .field(Field::text("/name", "Name").required().option("--name"))
        .field(Field::switch("/accepting_data", "Accept data (inbound backup)").option("--accepting-data"))
        .field(Field::switch("/accepting_new_archives", "Accept new archives").option("--accepting-new-archives"))
        .field(Field::switch("/balancing", "Take part in balancing").option("--balancing"))
        .field(quota_field().when_empty(Value::Null, "Unlimited"))
        .field(notes_field())
        .edits(&store_point))
}

async fn drain(context: &Context) -> Result<Dialog> {
    Ok(dialog("Drain", Method::POST, "/drain", &read(context).await?).description("Its archives move to other store points."))
}

async fn activate(context: &Context) -> Result<Dialog> {
    Ok(dialog("Activate", Method::POST, "/activate", &read(context).await?)
        .description("The drain ends, and the remaining archives stay on the store point."))
}

async fn retire(context: &Context) -> Result<Dialog> {
    Ok(retirement("Retire", &read(context).await?)
        .description("Its archives move to other store points. When it is empty, it is removed permanently."))
}

async fn replace(context: &Context) -> Result<Dialog> {
    let store_point = read(context).await?;
    let server: Server = context.read(format!("servers/{}", store_point.server)).await?;
    let successors = targets(context, server.destination, store_point.id).await?;
    Ok(retirement("Replace", &store_point)
        .description("Its archives move to the successor. When it is empty, it is removed permanently.")
        .field(Field::choice("/successor_store_point", "Successor", successors).required().option("--with")))
}

/// Starts a drain that removes the store point in the end.
fn retirement(verb: &str, store_point: &StorePoint) -> Dialog {
    let StorePoint { id, name, .. } = store_point;
    Dialog::new(format!("{verb} store point “{name}”"), Method::POST, "drains", format!("{LIST}/{id}"))
        .body(json!({ "store_point": id, "retire": true }))
        .argument(id)
        .destructive()
        .then_open("drain")
}

async fn abandon(context: &Context) -> Result<Dialog> {
    Ok(dialog("Abandon", Method::POST, "/abandon", &read(context).await?)
        .description(
            "Only for a disk that is not expected to return. The store point is retired permanently, and its archives are lost \
             unless the disk is attached again. Those with a mirror must be promoted. The other devices get new, empty \
             archives.",
        )
        .destructive()
        .then_go(LIST))
}

async fn remove(context: &Context) -> Result<Dialog> {
    Ok(dialog("Remove", Method::DELETE, "", &read(context).await?)
        .description("The store point is retired permanently. Its directory stays on the disk.")
        .destructive()
        .then_go(LIST))
}

async fn read(context: &Context) -> Result<StorePoint> {
    context.read(format!("store-points/{}", context.id()?)).await
}

/// `route` continues the path of the store point in the API.
fn dialog(verb: &str, method: Method, route: &str, store_point: &StorePoint) -> Dialog {
    let StorePoint { id, name, .. } = store_point;
    let title = format!("{verb} store point “{name}”");
    Dialog::new(title, method, format!("store-points/{id}{route}"), format!("{LIST}/{id}")).argument(id)
}

fn notes_field() -> Field {
    Field::notes("/notes", "Notes").help("For administrators, for example a contact for the hardware.").option("--notes")
}

fn quota_field() -> Field {
    Field::size("/quota_bytes", "Quota").help("Maximum size of its archives, for example 500 GiB.").option("--quota")
}
