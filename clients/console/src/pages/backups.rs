//! Authority > Backups.

mod dialogs;

use bursar_domain::Permission;
use bursar_wire::{
    API,
    backups::{Backups, RecordedBackup},
    durations,
};
use maud::{Markup, html};

use crate::{
    context::Context,
    error::Result,
    routes::{Area, Route},
    url::Url,
    view::{Cell, Facts, Page, Section, Tone, count},
};
use dialogs::{CONFIGURE, RECORD, TURN_OFF};

const PAGE: &str = "/authority/backups";
/// The backups in the API.
const BACKUPS: &str = "cluster/backups";

pub(super) const AREA: Area = Area {
    routes: &[Route::new(PAGE, |context| Box::pin(show(context)))
        .needs(Permission::ClusterRead)
        .with_past()
        .covers(&[("read_backups", "cluster backup status"), ("download_backup", "cluster backup")])],
    actions: &[&CONFIGURE, &TURN_OFF, &RECORD],
};

async fn show(context: &Context) -> Result<Page> {
    let backups: Backups = context.read(BACKUPS).await?;
    let is_on = !backups.recipients.is_empty();
    Ok(Page::new("Backups")
        .button(CONFIGURE.button().primary())
        .button_if(is_on, TURN_OFF.button())
        .section(status_section(&backups))
        .optional_section(is_on.then(|| settings_section(&backups)))
        .optional_section(download_section(context, is_on)))
}

fn status_section(backups: &Backups) -> Section {
    let status = &backups.status;
    let failure = status.failure.as_ref().map(|failure| {
        Cell::text(format!("The last scheduled backup failed: {failure}"))
            .line("Fix the cause, or configure another directory. The leader retries every minute.")
    });
    let setup = "Backups are off. Create a key pair with `bursar cluster backup keygen`, then configure its public key.";
    let facts = Facts::new()
        .fact("Last backup", recorded(status.last.as_ref()))
        .fact("Last verified", recorded(status.last_verified.as_ref()));
    Section::untitled("backups")
        .notice(Tone::Bad, failure)
        .notice(Tone::Neutral, backups.recipients.is_empty().then(|| Cell::prose(setup)))
        .facts(facts)
}

fn recorded(backup: Option<&RecordedBackup>) -> Cell {
    let Some(RecordedBackup { revision, location, recorded }) = backup else { return Cell::muted("None") };
    Cell::from(recorded).line(Cell::code(location)).and(Cell::muted(format!("revision {revision}")))
}

fn settings_section(backups: &Backups) -> Section {
    let interval = durations::display(backups.interval_seconds);
    let schedule = match backups.directory {
        Some(_) => format!("Every {interval}, keeps {}", count(backups.keep, "backup")),
        None => format!("None. A manual backup is expected every {interval}."),
    };
    let verification = match backups.verify_interval_seconds {
        0 => "Not expected".to_owned(),
        seconds => format!("Expected every {}, with `bursar cluster backup verify`", durations::display(seconds)),
    };
    let facts = Facts::new()
        .fact("Schedule", schedule)
        .fact("Directory on the leader", backups.directory.as_ref().map(Cell::code))
        .fact("Verification", Cell::prose(verification))
        .fact("Recipients", Cell::lines(backups.recipients.iter().map(Cell::code)));
    Section::new("settings", "Settings").facts(facts)
}

fn download_section(context: &Context, has_recipients: bool) -> Option<Section> {
    let can_choose_keys = context.can(Permission::ClusterBackupConfigure);
    if context.as_of().is_some() || !context.can(Permission::ClusterBackupCreate) || !(has_recipients || can_choose_keys) {
        return None;
    }
    let text = if context.has_quorum {
        "The file contains the history and the cluster key, encrypted. After you have stored it, record it as the last backup."
    } else {
        "There is no quorum, so the backup is taken from the data of this node, which may be old."
    };
    let consistency = (!context.has_quorum).then_some("stale");
    let file = Url::new(format!("{API}/{BACKUPS}/file")).with_optional("consistency", consistency);
    let controls = html! {
        div.actions {
            @if has_recipients { a.button href=(file) download { "Download backup" } }
            (RECORD.button().render(context))
        }
        @if can_choose_keys { (other_keys_form(&file)) }
    };
    Some(Section::new("download", "Manual backup").text(text).markup(controls))
}

/// The pattern keeps a secret key that is pasted by mistake out of the address.
fn other_keys_form(file: &Url) -> Markup {
    html! {
        details #other-keys {
            summary { "Download for other recipients" }
            form.actions action=(file.path) {
                @for (name, value) in file.query.iter() { input type="hidden" name=(name) value=(value); }
                label for="other-recipients" { "Public keys, separated by commas" }
                input #other-recipients name="recipients" required pattern="age1[a-z0-9]{58}(,age1[a-z0-9]{58})*"
                    placeholder="age1…" autocomplete="off" spellcheck="false";
                button { "Download" }
            }
        }
    }
}
