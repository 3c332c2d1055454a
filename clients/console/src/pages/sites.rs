//! Storage > Sites.

use bursar_domain::Permission;
use bursar_wire::sites::Site;
use hyper::Method;

use super::{destinations, protection};
use crate::{
    context::Context,
    dialog::{Choice, Dialog, Field},
    error::Result,
    list::List,
    routes::{Action, Area, Route},
    view::{Cell, Facts, Page, Section, Table},
};

const LIST: &str = "/storage/sites";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::SiteRead)
            .with_past()
            .covers(&[("list_sites", "site list")]),
        Route::new("/storage/sites/{id}", |context| Box::pin(show(context)))
            .needs(Permission::SiteRead)
            .with_past()
            .shows("site")
            .covers(&[("read_site", "site show")]),
    ],
    actions: &[&ADD, &EDIT, &REMOVE],
};

const ADD: Action = Action::new("add-site", "Add site", |context| Box::pin(add(context)))
    .needs(Permission::SiteAdd)
    .covers(&[("create_site", "site add")]);
const EDIT: Action = Action::new("edit-site", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::SiteEdit)
    .covers(&[("edit_site", "site edit")]);
const REMOVE: Action = Action::new("remove-site", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::SiteRemove)
    .covers(&[("remove_site", "site remove")]);

async fn list(context: &Context) -> Result<Page> {
    let (sites, controls) = context.list::<Site>(List::of("sites").search("name").sorted_by("name")).await?;
    let table = Table::of(&sites, |site| site.id)
        .column("Name", |site| Cell::object("site", site.id, &site.name))
        .sorts("name")
        .column("Expected latency", latency)
        .numeric()
        .column("Changed", |site| &site.changed)
        .minor()
        .controls(controls)
        .when_empty("No sites yet. The first destination creates one.");
    Ok(Page::new("Sites").button(ADD.button().primary()).section(Section::untitled("sites").table(table)))
}

async fn show(context: &Context) -> Result<Page> {
    let site = read(context).await?;
    let facts = Facts::new().id(site.id).fact("Expected latency", latency(&site)).fact("Created", &site.created);
    Ok(Page::new(&site.name)
        .button(EDIT.on(site.id))
        .button(REMOVE.on(site.id))
        .section(Section::untitled("site").facts(facts))
        .optional_section(destinations::of_site(context, site.id).await?)
        .optional_section(protection::of_object(context, "site", site.id).await?))
}

async fn add(_: &Context) -> Result<Dialog> {
    Ok(Dialog::new("Add site", Method::POST, "sites", LIST)
        .description("A location that fails independently of other sites, such as a data centre.")
        .field(Field::text("/name", "Name").required().positional())
        .field(latency_field().initial(0))
        .then_open("site"))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let site = read(context).await?;
    Ok(dialog("Edit", Method::PATCH, &site)
        .field(Field::text("/name", "Name").required().option("--name"))
        .field(latency_field())
        .edits(&site))
}

async fn remove(context: &Context) -> Result<Dialog> {
    Ok(dialog("Remove", Method::DELETE, &read(context).await?).destructive().then_go(LIST))
}

/// The sites that the user can select in a dialog.
pub(super) async fn choices(context: &Context) -> Result<Vec<Choice>> {
    let sites: Vec<Site> = if context.can(Permission::SiteRead) { context.all("sites", "").await? } else { Vec::new() };
    Ok(sites.into_iter().map(|site| Choice::new(site.id, site.name)).collect())
}

async fn read(context: &Context) -> Result<Site> {
    context.read(format!("sites/{}", context.id()?)).await
}

fn dialog(verb: &str, method: Method, site: &Site) -> Dialog {
    let id = site.id;
    Dialog::new(format!("{verb} site “{}”", site.name), method, format!("sites/{id}"), format!("{LIST}/{id}")).argument(id)
}

fn latency(site: &Site) -> String {
    format!("{} ms", site.expected_latency_ms)
}

fn latency_field() -> Field {
    Field::number("/expected_latency_ms", "Expected latency")
        .help("One way, between its machines and the authority nodes, in milliseconds.")
        .option("--expected-latency-ms")
}
