//! The files of a new credential, and the fields of a kit for the device.

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_device::kit::{self, Kit, Retention, Schedule};
use bursar_wire::repositories::{CredentialAccess, IssuedCredential};
use maud::{Markup, html};
use serde_json::Value;

use crate::{
    context::Context,
    dialog::{Change, Choice, Field},
    error::{Error, Result},
    view::{self, capitalized},
};

pub(super) fn fields() -> [Field; 3] {
    let schedules = Schedule::ALL.map(|schedule| Choice::new(schedule.as_str(), capitalized(schedule.as_str())));
    [
        Field::choice("/kit/schedule", "Schedule", schedules.into())
            .placeholder("None")
            .help("Adds scripts that install the backup on the device.")
            .option("--schedule"),
        Field::notes("/kit/paths", "Paths")
            .help("What a schedule backs up, one path on each line.")
            .arguments(|text, command| lines(text).for_each(|path| command.option("--path", path))),
        Field::text("/kit/keep", "Keep")
            .placeholder(Retention::DEFAULT)
            .help("Days, weeks, months and years for which the device keeps one backup each, or all.")
            .option("--keep")
            .advanced(),
    ]
}

/// The API knows nothing of kits, so their fields are checked here, before the credential is issued.
pub(super) fn keep_choices(change: &mut Change) -> Result<()> {
    let choices = change.take("/kit").unwrap_or_default();
    chosen_kit(&choices, serde_json::from_value(change.body["access"].clone()).unwrap_or_default())?;
    change.kept = Some(choices);
    Ok(())
}

fn lines(text: &Value) -> impl Iterator<Item = &str> {
    text.as_str().unwrap_or_default().lines().map(str::trim).filter(|line| !line.is_empty())
}

fn chosen_kit(choices: &Value, access: CredentialAccess) -> Result<Option<Kit>> {
    let invalid = |label: &str, fault| Error::not_possible(format!("{label} {fault}."));
    let paths = lines(&choices["paths"]).map(|path| kit::parse_path(path).map_err(|fault| invalid(&format!("“{path}”"), fault)));
    let paths = paths.collect::<Result<Vec<_>>>()?;
    let keep = choices["keep"].as_str().map(str::parse).transpose().map_err(|fault| invalid("Keep", fault))?;
    match choices["schedule"].as_str().and_then(|name| name.parse().ok()) {
        Some(schedule) => Kit::new(schedule, paths, keep, kit::TIME_LIMIT_SECONDS, access).map(Some).map_err(Error::not_possible),
        None if paths.is_empty() && keep.is_none() => Ok(None),
        None => Err(Error::not_possible("Paths and a retention need a schedule.")),
    }
}

pub(super) fn show(context: &Context, mut response: Value) -> Result<Markup> {
    let choices = response["kept"].take();
    let issued: IssuedCredential = serde_json::from_value(response)?;
    if let Some(kit) = chosen_kit(&choices, issued.credential.access)? {
        let name = kit::name_of(&issued);
        return Ok(html! {
            p { "Download the files now. They contain a secret, and are not shown again." }
            p { (download(&format!("{name}.tar"), &kit.archive(&issued, context.now.0 / 1_000))) }
            p { "Copy the archive to the device, which needs restic, and run there:" }
            (view::copyable("command to unpack", &format!("tar -xf {name}.tar")))
            @for command in kit.commands(&name) { (view::copyable("command", &command)) }
            p { "Bursar never learns the password of the repository. Keep a recovery key away from the device." }
            @if let Some(note) = kit.note() { p { (view::prose(note)) } }
        });
    }
    let environment = issued.environment("/etc/restic/ca.crt");
    Ok(html! {
        (view::secret("file restic.env", &environment))
        p {
            (download("restic.env", environment.as_bytes()))
            @for file in kit::credential_files(&issued) { " " (download(&file.name, file.contents.as_bytes())) }
        }
        p { (view::prose("Save them in `/etc/restic` on the device, and load `restic.env` with `.` in a shell. A new repository starts with `restic init`.")) }
        p { "Bursar never learns the password of the repository. Keep a copy of it away from the device." }
    })
}

fn download(name: &str, contents: &[u8]) -> Markup {
    html! { a.button download=(name) href={ "data:application/octet-stream;base64," (STANDARD.encode(contents)) } { "Download " (name) } }
}
