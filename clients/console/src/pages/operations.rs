//! Operations: long-running work, such as adding a server.

mod steps;

use bursar_domain::Permission;
use bursar_wire::{
    objects::ObjectRef,
    operations::{Operation, OperationStatus},
};
use hyper::Method;

use crate::{
    context::{Context, Names},
    dialog::Dialog,
    error::Result,
    list::{Controls, List},
    routes::{Action, Area, Route},
    view::{Cell, Facts, Page, Row, Section, Table, Tone, capitalized, sentence},
};

const LIST: &str = "/operations";

const JOIN_SERVER: &str = "join_server";
const ADD_NODE: &str = "add_authority_node";
const REMOVE_NODE: &str = "remove_authority_node";

const VIEWS: &[(&str, &str)] = &[
    ("All", ""),
    ("Running", "status=running"),
    ("Succeeded", "status=succeeded"),
    ("Failed", "status=failed"),
    ("Cancelled", "status=cancelled"),
];

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::OperationRead)
            .with_past()
            .covers(&[("list_operations", "operation list")]),
        Route::new("/operations/{id}", |context| Box::pin(show(context)))
            .needs(Permission::OperationRead)
            .with_past()
            .shows("operation")
            .covers(&[("read_operation", "operation show"), ("", "operation wait")]),
    ],
    actions: &[&CANCEL],
};

const CANCEL: Action = Action::new("cancel-operation", "Cancel operation", |context| Box::pin(cancel(context)))
    .needs(Permission::OperationCancel)
    .covers(&[("cancel_operation", "operation cancel")]);

async fn list(context: &Context) -> Result<Page> {
    let (operations, controls) = context.list::<Operation>(List::of("operations").views(VIEWS).sorted_by("-id")).await?;
    let servers = server_names(context, &operations).await;
    Ok(Page::new("Operations").section(Section::untitled("operations").table(table(&operations, &servers, controls))))
}

/// For the overview.
pub(super) async fn running(context: &Context) -> Result<Vec<Row>> {
    let operations = context.first::<Operation>(Permission::OperationRead, "operations", "status=running").await?;
    let servers = server_names(context, &operations).await;
    let row = |operation: &Operation| {
        let title = Cell::object("operation", operation.id, task(operation)).and(link(&operation.task.object, &servers));
        (title, Cell::from(operation.waiting_on.first().map(|_| Cell::muted("Waiting"))).and(steps::bar(operation)))
    };
    Ok(operations.iter().map(row).collect())
}

fn table(operations: &[Operation], servers: &Names, controls: Controls) -> Table {
    Table::of(operations, |operation| operation.id)
        .column("Operation", |operation| Cell::object("operation", operation.id, task(operation)))
        .column("Object", |operation| link(&operation.task.object, servers))
        .column("State", |operation| state(operation).and(reason(operation).map(Cell::muted)))
        .wraps()
        .column("Started", |operation| &operation.created)
        .sorts("id")
        .minor()
        .controls(controls)
        .when_empty("No operations. Adding a server or changing the members of the authority starts one.")
        .into()
}

async fn show(context: &Context) -> Result<Page> {
    let operation = read(context).await?;
    let servers = server_names(context, std::slice::from_ref(&operation)).await;
    let object = &operation.task.object;
    let is_running = operation.status == OperationStatus::Running;
    let facts = Facts::new()
        .id(operation.id)
        .fact(&capitalized(&object.kind), link(object, &servers))
        .fact("Progress", is_running.then(|| steps::progress(&operation)))
        .fact("Started", &operation.created)
        .fact("Ended", (!is_running).then(|| Cell::time(&operation.changed.at)));
    let failure = operation.failure.as_ref().map(|failure| explained(&failure.reason, &failure.remedy));
    Ok(Page::new(task(&operation))
        .state(state(&operation))
        .button_if(is_running, CANCEL.on(operation.id))
        .section(Section::untitled("operation").notice(Tone::Bad, failure).facts(facts))
        .section(Section::new("steps", "Steps").steps(steps::rows(&operation))))
}

async fn cancel(context: &Context) -> Result<Dialog> {
    let Operation { id, task, .. } = read(context).await?;
    let object = capitalized(&task.object.to_string());
    let consequence = match task.kind.as_str() {
        JOIN_SERVER => format!(
            "{object} is removed permanently. If this is a replacement, it stays without a machine instead. \
             The machine must be initialised again before it can be added."
        ),
        ADD_NODE => format!("{object} is removed from the cluster. Its data directory cannot join again."),
        REMOVE_NODE => format!("{object} stays in the cluster as a voter."),
        _ => String::new(),
    };
    Ok(Dialog::new(format!("Cancel operation {id}"), Method::POST, format!("operations/{id}/cancel"), format!("{LIST}/{id}"))
        .description(consequence)
        .argument(id)
        .destructive()
        .then_open("operation"))
}

async fn read(context: &Context) -> Result<Operation> {
    context.read(format!("operations/{}", context.id()?)).await
}

async fn server_names(context: &Context, operations: &[Operation]) -> Names {
    let joins = operations.iter().filter(|operation| operation.task.kind == JOIN_SERVER);
    context.names("server", "servers", joins.map(|operation| operation.task.object.id).collect()).await
}

fn link(object: &ObjectRef, servers: &Names) -> Cell {
    match object.kind.as_str() {
        "server" => servers.link(object.id),
        "authority_node" => super::authority::link(object.id, None),
        kind => Cell::object(kind, object.id, capitalized(&object.to_string())),
    }
}

fn task(operation: &Operation) -> String {
    if operation.task.kind == JOIN_SERVER { "Add server".to_owned() } else { capitalized(&operation.task.kind) }
}

fn state(operation: &Operation) -> Cell {
    let tone = match operation.status {
        OperationStatus::Running => Tone::Busy,
        OperationStatus::Succeeded => Tone::Good,
        OperationStatus::Failed => Tone::Bad,
        OperationStatus::Cancelled => Tone::Neutral,
    };
    Cell::status(tone, capitalized(operation.status.as_str()))
}

/// Why the operation has failed, or what it waits for.
fn reason(operation: &Operation) -> Option<&String> {
    operation.failure.as_ref().map(|failure| &failure.reason).or(operation.waiting_on.first().map(|wait| &wait.reason))
}

fn explained(reason: &str, remedy: &str) -> Cell {
    Cell::text(sentence(reason)).line(Cell::prose(remedy))
}
