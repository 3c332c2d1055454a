//! Overview: a card for each of four questions. A card appears only if the user may see what it is about.

mod backups;
mod health;
mod running;
mod setup;
mod space;

use futures_util::future::try_join;

use super::protection;
use crate::{
    context::Context,
    error::Result,
    routes::{Area, Route},
    view::{Cell, Page, Section},
};

pub(super) const AREA: Area = Area {
    routes: &[Route::new("/", |context| Box::pin(show(context))).covers(&[
        ("status", "status"),
        ("status", "health"),
        ("read_capacity", ""),
        ("read_forecast", ""),
        ("read_device_protection", ""),
        // The frame of every page provides these.
        ("whoami", ""),
        ("sign_in", "login"),
        ("read_sign_in_options", ""),
        ("start_authorization", ""),
        ("finish_authorization", ""),
        ("sign_out", "logout"),
    ])],
    actions: &[],
};

async fn show(context: &Context) -> Result<Page> {
    // Each visits all archives.
    let (protection, devices) = try_join(protection::of_fleet(context), backups::read_devices(context)).await?;
    let sections = [
        setup::section(context).await?,
        health::card(context).await?,
        devices.map(|devices| backups::card(context, devices, protection.as_ref())),
        space::card(context).await?,
        running::card(context, protection.as_ref().map(|details| &details.protection)).await?,
    ];
    let page = Page::new("Overview");
    if sections.iter().all(Option::is_none) {
        return Ok(
            page.section(Section::untitled("nothing").text(Cell::muted("Your roles give access to nothing on this page.")))
        );
    }
    Ok(sections.into_iter().fold(page, Page::optional_section))
}
