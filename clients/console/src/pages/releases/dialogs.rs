//! Dialogs that add and withdraw releases.

use bursar_domain::Permission;
use hyper::Method;

use super::{LIST, read};
use crate::{
    context::Context,
    dialog::{Change, Dialog, Field},
    error::Result,
    routes::Action,
};

pub(super) const ADD: Action = Action::new("add-release", "Add release", |context| Box::pin(add(context)))
    .needs(Permission::ReleaseAdd)
    .covers(&[("add_release", "release add")]);
pub(super) const WITHDRAW: Action = Action::new("withdraw-release", "Withdraw", |context| Box::pin(withdraw(context)))
    .needs(Permission::ReleaseWithdraw)
    .covers(&[("withdraw_release", "release withdraw")]);

const SIGNATURE: &str = "/signature";

async fn add(_: &Context) -> Result<Dialog> {
    let manifest = Field::file("/manifest", "Manifest")
        .help("`manifest.json`, exactly as the publisher has signed it.")
        .refused_as(&["name_taken", "release_expired", "release_outdated"]);
    Ok(Dialog::new("Add release", Method::POST, "releases", LIST)
        .description("The cluster verifies the manifest with its release keys. Then upload the files on the page of the release.")
        .argument("manifest.json")
        .field(manifest.required())
        .field(Field::file(SIGNATURE, "Signature").help("`manifest.json.minisig`").required())
        .adjust(remove_byte_order_mark)
        .then_open("release"))
}

async fn withdraw(context: &Context) -> Result<Dialog> {
    let release = read(context).await?;
    let (id, title) = (release.id, format!("Withdraw release {}", release.version));
    Ok(Dialog::new(title, Method::POST, format!("releases/{id}/withdraw"), format!("{LIST}/{id}"))
        .description("The release can never be installed again, and its version cannot be added again.")
        .argument(id)
        .field(Field::text("/reason", "Reason").help("It is shown with the release.").required().option("--reason"))
        .destructive())
}

/// An editor may have saved the signature. The manifest stays as it is, because the signature covers its exact bytes.
fn remove_byte_order_mark(change: &mut Change) -> Result<()> {
    let signature = change.take(SIGNATURE).unwrap_or_default();
    change.set(SIGNATURE, signature.as_str().map(|text| text.trim_start_matches('\u{feff}')).into());
    Ok(())
}
