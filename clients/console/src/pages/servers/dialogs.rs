//! Changes to storage servers.

use bursar_domain::Permission;
use bursar_wire::{
    FieldError,
    destinations::Destination,
    problem::code,
    servers::{Server, ServerCondition, ServerIntent},
};
use hyper::Method;
use serde_json::{Value, json};

use super::{LIST, inspection};
use crate::{
    context::Context,
    dialog::{Change, Choice, Dialog, Field, exact_duration},
    error::{Error, Result},
    routes::Action,
    view::Cell,
};

pub(in crate::pages) const ADD: Action = Action::new("add-server", "Add server", |context| Box::pin(add(context)))
    .needs(Permission::ServerAdd)
    .covers(&[("add_server", "server add"), ("inspect_server", "server inspect")]);
pub(super) const EDIT: Action = Action::new("edit-server", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::ServerEdit)
    .covers(&[("edit_server", "server edit")]);
pub(super) const MAINTAIN: Action = Action::new("maintain-server", "Maintenance", |context| Box::pin(maintain(context)))
    .needs(Permission::ServerMaintain)
    .covers(&[("maintain_server", "server maintenance")]);
pub(super) const DRAIN: Action = Action::new("drain-server", "Drain", |context| Box::pin(drain(context)))
    .needs(Permission::ServerDrain)
    .covers(&[("drain_server", "server drain")]);
pub(super) const ACTIVATE: Action = Action::new("activate-server", "Activate", |context| Box::pin(activate(context)))
    .needs(Permission::ServerActivate)
    .covers(&[("activate_server", "server activate")]);
pub(super) const REPLACE: Action = Action::new("replace-server", "Replace", |context| Box::pin(replace(context)))
    .needs(Permission::ServerReplace)
    .covers(&[("replace_server", "server replace")]);
pub(super) const RETIRE: Action = Action::new("retire-server", "Retire", |context| Box::pin(retire(context)))
    .needs(Permission::ServerRemove)
    .covers(&[("start_drain", "server retire")]);
pub(super) const REMOVE: Action = Action::new("remove-server", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::ServerRemove)
    .covers(&[("remove_server", "server remove")]);

/// The connection string contains a secret, which does not belong on a command line.
const CONNECTION_STRING_FILE: &[&str] = &["--file", "FILE"];

/// Refusals that are caused by a connection string or its machine.
const MACHINE_REFUSALS: &[&str] = &[
    code::ANOTHER_IDENTITY,
    code::CONNECTION_STRING_INVALID,
    code::CONNECTION_STRING_PREMATURE,
    code::CONNECTION_STRING_USED,
    code::CONNECTION_STRING_VOIDED,
    "connection_string_expired",
    "level_too_low",
    "license_foreign",
    "server_joining",
    "server_known",
    "version_differs",
];

const MAINTENANCE_SECONDS: u64 = 2 * 3_600;

async fn add(context: &Context) -> Result<Dialog> {
    let destinations: Vec<Destination> = context.all("destinations", "").await?;
    if destinations.is_empty() {
        return Err(Error::not_possible("A server belongs to a destination. Add a destination first."));
    }
    let choices = destinations.into_iter().map(|destination| Choice::new(destination.id, destination.name)).collect();
    let destination = Field::choice("/destination", "Destination", choices).initial(context.number("destination")?);
    Ok(Dialog::new("Add server", Method::POST, "", LIST)
        .field(connection_string_field())
        .field(destination.required().option("--destination"))
        .field(Field::text("/name", "Name").placeholder("The name of the machine").option("--name"))
        .options(CONNECTION_STRING_FILE)
        .adjust(|change| {
            change.path = format!("destinations/{}/servers", change.take("/destination").unwrap_or_default());
            Ok(())
        })
        .preview(|context, change| Box::pin(inspection::preview(context, change)))
        .then_open("operation"))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let server = read(context).await?;
    Ok(dialog("Edit", Method::PATCH, "", &server)
        .field(Field::text("/name", "Name").required().option("--name"))
        .field(
            Field::text("/primary_address", "Primary address")
                .required()
                .help("The control port, as host:port.")
                .option("--primary-address"),
        )
        .field(
            Field::text("/secondary_address", "Secondary address")
                .when_empty(Value::Null, "None")
                .help("Used if the primary address does not answer.")
                .option("--secondary-address"),
        )
        .edits(&server))
}

async fn maintain(context: &Context) -> Result<Dialog> {
    Ok(dialog("Maintenance of", Method::POST, "/maintenance", &read(context).await?)
        .description("The alerts of the server are suppressed until the maintenance ends.")
        .field(
            Field::seconds("/for_seconds", "Duration")
                .initial(MAINTENANCE_SECONDS)
                .help("For example 90m, 2h or 1d. At most 30 days."),
        )
        .field(Field::notes("/reason", "Reason").option("--reason"))
        .field(Field::time("/until", "End time").help("Replaces the duration.").advanced().option("--until"))
        .adjust(select_maintenance_end)
        .submit("Start maintenance"))
}

/// The API and the command take either an end time or a duration.
fn select_maintenance_end(change: &mut Change) -> Result<()> {
    if change.body.get("until").is_some() {
        change.take("/for_seconds");
        return Ok(());
    }
    let seconds = change.body["for_seconds"].as_u64().ok_or_else(|| FieldError::new("/for_seconds", "is required"))?;
    change.command.option("--for", &exact_duration(seconds));
    Ok(())
}

async fn drain(context: &Context) -> Result<Dialog> {
    Ok(dialog("Drain", Method::POST, "/drain", &read(context).await?).description("Its archives move to other servers."))
}

async fn activate(context: &Context) -> Result<Dialog> {
    Ok(dialog("Activate", Method::POST, "/activate", &read(context).await?).description("Its maintenance or draining ends."))
}

async fn replace(context: &Context) -> Result<Dialog> {
    Ok(dialog("Replace", Method::POST, "/replace", &read(context).await?)
        .description("Another machine takes over the name and the store points. The old machine is never accepted again.")
        .field(connection_string_field())
        .options(CONNECTION_STRING_FILE)
        .destructive()
        .then_open("operation"))
}

async fn retire(context: &Context) -> Result<Dialog> {
    let Server { id, name, destination, .. } = read(context).await?;
    let servers: Vec<Server> = context.all("servers", &format!("destination={destination}")).await?;
    let others = servers.into_iter().filter(|row| row.id != id && row.intent != ServerIntent::Removed && row.store_points > 0);
    let successor = Field::choice("/successor_server", "Successor", others.map(|row| Choice::new(row.id, row.name)).collect())
        .placeholder("None")
        .help("Receives all archives. Without one, they are spread over the destination.")
        .option("--successor");
    Ok(Dialog::new(format!("Retire server “{name}”"), Method::POST, "drains", format!("{LIST}/{id}"))
        .description("Its archives move to other servers. When it is empty, it is removed permanently with its store points.")
        .body(json!({ "server": id, "retire": true }))
        .argument(id)
        .field(successor)
        .destructive()
        .then_open("drain"))
}

async fn remove(context: &Context) -> Result<Dialog> {
    let server = read(context).await?;
    let is_joining = matches!(server.condition, ServerCondition::Joining { .. });
    let description = Cell::from(is_joining.then_some("This cancels the join."))
        .and("The machine must be initialised again, with an empty data directory, before it can be added again.");
    Ok(dialog("Remove", Method::DELETE, "", &server).description(description).destructive().then_go(LIST))
}

async fn read(context: &Context) -> Result<Server> {
    context.read(format!("servers/{}", context.id()?)).await
}

/// `route` continues the path of the server in the API.
fn dialog(verb: &str, method: Method, route: &str, server: &Server) -> Dialog {
    let Server { id, name, .. } = server;
    Dialog::new(format!("{verb} server “{name}”"), method, format!("servers/{id}{route}"), format!("{LIST}/{id}")).argument(id)
}

fn connection_string_field() -> Field {
    Field::pasted("/connection_string", "Connection string")
        .required()
        .help("Printed on the machine by `bursar storage-server init` or `bursar storage-server connection-string`.")
        .refused_as(MACHINE_REFUSALS)
}
