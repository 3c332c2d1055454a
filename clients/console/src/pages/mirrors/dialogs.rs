//! Changes to the mirroring of a destination, the promotion of a mirror, and the failback.

use bursar_domain::{DestinationId, Permission, mirror::Settings};
use bursar_wire::{archives::Archive, destinations::Destination};
use hyper::Method;
use serde_json::{Value, json};

use crate::{
    context::Context,
    dialog::{Choice, Dialog, Field},
    error::Result,
    pages::{archives, destinations, store_points},
    routes::Action,
};

pub(super) const EDIT: Action = Action::new("edit-mirror", "Edit mirror", |context| Box::pin(edit(context)))
    .needs(Permission::DestinationEdit)
    .covers(&[("set_mirror_settings", "destination edit")]);
pub(super) const STOP: Action = Action::new("stop-mirroring", "Stop mirroring", |context| Box::pin(stop(context)))
    .needs(Permission::DestinationEdit)
    .covers(&[("remove_mirror_settings", "destination edit")]);
pub(in crate::pages) const PROMOTE: Action =
    Action::new("promote-archive", "Promote mirror", |context| Box::pin(promote(context)))
        .needs(Permission::ArchivePurge)
        .covers(&[("promote_archive", "archive promote")]);
pub(in crate::pages) const FAIL_BACK: Action =
    Action::new("fail-back-archive", "Fail back", |context| Box::pin(fail_back(context)))
        .needs(Permission::ArchivePurge)
        .covers(&[("fail_back_archive", "archive failback")]);

const WINDOW: &str = "/window";

async fn edit(context: &Context) -> Result<Dialog> {
    let destination = destinations::read(context).await?;
    let others: Vec<Destination> = context.all("destinations", "").await?;
    let mut targets: Vec<_> =
        others.iter().filter(|row| row.id != destination.id).map(|row| Choice::new(row.id, &row.name)).collect();
    let current = destination.mirror.as_ref();
    let hidden = current.filter(|settings| settings.target_name.is_none());
    targets.extend(hidden.map(|settings| Choice::new(settings.target, format!("destination {}", settings.target))));
    let default_lag = Settings::new(DestinationId(destination.id)).lag_limit_seconds;
    let fields = [
        Field::choice("/target", "Mirror to", targets).required().option("--mirror-to"),
        Field::size("/rate_bytes_per_second", "Rate")
            .when_empty(Value::Null, "Unlimited")
            .help("Per second, for all mirrors together, for example 50 MiB.")
            .option("--mirror-rate"),
        Field::text(WINDOW, "Window")
            .initial(current.and_then(|settings| settings.window.as_ref()).map(ToString::to_string))
            .when_empty(Value::Null, "Always")
            .help("Daily, in UTC, for example 22:00-06:00. Repairs do not wait for it.")
            .option("--mirror-window"),
        Field::seconds("/lag_limit_seconds", "Lag limit")
            .initial(current.map_or(default_lag, |settings| settings.lag_limit_seconds))
            .help("An alert fires when a mirror has lacked a change for this long.")
            .required()
            .option("--mirror-lag-limit"),
    ];
    let dialog = dialog("Mirror", Method::PUT, &destination)
        .description("Each archive gets a second copy in the other destination. Choose one at another site.")
        .fields(fields)
        .adjust(|change| destinations::split_window(change, WINDOW));
    let Some(settings) = current else { return Ok(dialog.submit("Save")) };
    Ok(dialog.edits(&json!({
        "target": settings.target, "rate_bytes_per_second": settings.rate_bytes_per_second, "etag": destination.etag,
    })))
}

async fn stop(context: &Context) -> Result<Dialog> {
    Ok(dialog("Stop mirroring", Method::DELETE, &destinations::read(context).await?)
        .description("The mirrors expire, and then the archives have only one copy.")
        .options(&["--no-mirror"])
        .destructive())
}

fn dialog(verb: &str, method: Method, Destination { id, name, .. }: &Destination) -> Dialog {
    let (path, back) = (format!("destinations/{id}/mirror"), format!("/storage/destinations/{id}"));
    Dialog::new(format!("{verb} destination “{name}”"), method, path, back).argument(id)
}

async fn promote(context: &Context) -> Result<Dialog> {
    let Archive { id, destination, home, mirror_of, device_name, .. } = archives::read(context).await?;
    let owner = device_name.map(|name| format!(" of device “{name}”")).unwrap_or_default();
    let (path, back) = (format!("archives/{id}/promote"), format!("{}/{id}", archives::LIST));
    let dialog = Dialog::new(format!("Promote the mirror{owner}"), Method::POST, path, back)
        .description(
            "Only for a home that is not expected to return. If it does return, it is merged or kept. A restic repository that \
             is promoted in place needs a new credential.",
        )
        .argument(id)
        .body(json!({}))
        .destructive()
        .then_open("archive");
    if mirror_of.is_some() {
        return Ok(dialog);
    }
    let servers = context.read::<Destination>(format!("destinations/{destination}")).await.map(|row| row.roll_up);
    let is_site_lost = servers.is_ok_and(|roll_up| roll_up.servers == roll_up.offline_servers);
    let target =
        Field::choice("/store_point", "Rebuild on", store_points::targets(context, destination, home.store_point).await?)
            .placeholder("The best store point")
            .refused_as(&["store_point_unsuitable"])
            .option("--to");
    // It is always sent, so a server that returns or goes offline cannot change the kind of promotion that the preview has shown.
    let in_place = Field::switch("/in_place", "Let the mirror take over in place")
        .help("For a lost site. The device must back up to the destination of the mirror then.")
        .initial(is_site_lost)
        .arguments(|value, command| command.words((*value == true).then_some("--in-place")));
    Ok(dialog.fields([target, in_place]))
}

async fn fail_back(context: &Context) -> Result<Dialog> {
    let archive = archives::read(context).await?;
    let id = archive.id;
    let title = format!("Fail back {}", archives::described(&archive));
    Ok(Dialog::new(title, Method::POST, format!("archives/{id}/failback"), format!("{}/{id}", archives::LIST))
        .description("The archive that has taken over becomes the mirror again, and this home takes all backups that it lacks.")
        .submit("Fail back")
        .argument(id)
        .destructive())
}
