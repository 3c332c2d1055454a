//! Upgrades > Releases: the keys that verify the signatures of releases.

use bursar_domain::Permission;
use bursar_wire::release_keys::ReleaseKey;
use hyper::Method;

use super::releases::{self, LIST};
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    list::List,
    routes::{Action, Area, Route},
    view::{Cell, Facts, Page, Section, Table, copyable},
};

pub(super) const AREA: Area = Area {
    routes: &[Route::new("/upgrades/releases/keys/{id}", |context| Box::pin(show(context)))
        .needs(Permission::ReleaseRead)
        .with_past()
        .shows("release_key")
        .covers(&[("read_release_key", "release-key show")])],
    actions: &[&ADD, &REMOVE],
};

const ADD: Action = Action::new("add-release-key", "Add key", |context| Box::pin(add(context)))
    .needs(Permission::ReleaseKeyAdd)
    .covers(&[("add_release_key", "release-key add")]);
const REMOVE: Action = Action::new("remove-release-key", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::ReleaseKeyRemove)
    .covers(&[("remove_release_key", "release-key remove")]);

/// The list of keys, which is part of the page of releases.
pub(super) async fn section(context: &Context) -> Result<Section> {
    let keys: Vec<ReleaseKey> = context.all("release-keys", "").await?;
    let table = Table::of(&keys, |key| key.id)
        .column("Name", |key| Cell::object("release_key", key.id, &key.name))
        .column("Public key", |key| Cell::code(&key.public_key))
        .wraps()
        .column("Added", |key| &key.created)
        .minor()
        .when_empty("No keys yet. The cluster accepts only releases that are signed with one of its keys.");
    Ok(Section::new("keys", "Release keys").button(ADD.button()).table(table))
}

async fn show(context: &Context) -> Result<Page> {
    let key = read(context).await?;
    let facts = Facts::new()
        .id(key.id)
        .fact("Public key", Cell::markup(copyable("public key", &key.public_key), &key.public_key))
        .fact("Added", &key.created);
    let (signed, controls) =
        context.excerpt(List::of("releases").sorted_by("-id"), &format!("release_key={}", key.id), LIST).await?;
    let table = releases::table(context, &signed, controls, "No release is signed with this key.");
    Ok(Page::new(&key.name)
        .button(REMOVE.on(key.id))
        .section(Section::untitled("key").facts(facts))
        .section(Section::new("releases", "Signed releases").table(table)))
}

async fn add(_: &Context) -> Result<Dialog> {
    let public_key = Field::notes("/public_key", "Public key")
        .help("56 characters that start with RW, or the contents of `minisign.pub`.")
        .refused_as(&["already_issued"]);
    Ok(Dialog::new("Add release key", Method::POST, "release-keys", LIST)
        .description("The cluster trusts releases that are signed with this key. Get it separately from the release.")
        .field(Field::text("/name", "Name").help("For example, the publisher.").required().positional())
        .field(public_key.required().option("--public-key")))
}

async fn remove(context: &Context) -> Result<Dialog> {
    let ReleaseKey { id, name, .. } = read(context).await?;
    Ok(Dialog::new(
        format!("Remove release key “{name}”"),
        Method::DELETE,
        format!("release-keys/{id}"),
        format!("{LIST}/keys/{id}"),
    )
    .description("All releases that are signed with it must be withdrawn first.")
    .argument(id)
    .destructive()
    .then_go(LIST))
}

async fn read(context: &Context) -> Result<ReleaseKey> {
    context.read(format!("release-keys/{}", context.id()?)).await
}
