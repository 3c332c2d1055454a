//! Settings > Server: the settings of the whole cluster.

mod dialogs;

use bursar_domain::{Cursor, Permission};
use bursar_wire::{
    API,
    cluster::{AgreedLevel, Provider},
    durations,
    retention::Retention,
    sizes,
    status::Version,
};
use maud::html;

use super::authority::current_status;
use crate::{
    context::Context,
    error::Result,
    routes::{Area, Route},
    view::{Cell, Facts, Page, Section},
};
use dialogs::{EDIT_PROVIDER, EDIT_RETENTION, RAISE_LEVEL};

const PAGE: &str = "/settings/server";

const LEVEL: &str = "cluster/level";
const PROVIDER: &str = "cluster/provider";
const RETENTION: &str = "cluster/retention";

pub(super) const AREA: Area = Area {
    routes: &[Route::new(PAGE, |context| Box::pin(show(context)))
        .needs(Permission::ClusterRead)
        .with_past()
        .shows("cluster")
        .covers(&[
            ("version", ""),
            ("read_level", ""),
            ("read_provider", "cluster provider"),
            ("read_retention", "cluster retention"),
            ("read_support_bundle", "support-bundle"),
        ])],
    actions: &[&RAISE_LEVEL, &EDIT_PROVIDER, &EDIT_RETENTION],
};

async fn show(context: &Context) -> Result<Page> {
    let is_present = context.as_of().is_none();
    Ok(Page::new("Server")
        .section(cluster_section(context).await?)
        .section(provider_section(&context.read(PROVIDER).await?))
        .section(retention_section(&context.read(RETENTION).await?))
        .optional_section((is_present && context.can(Permission::ClusterLicenseReplace)).then(license_section))
        .optional_section((is_present && context.can(Permission::EventRead)).then(support_section)))
}

async fn cluster_section(context: &Context) -> Result<Section> {
    let AgreedLevel { level } = context.read(LEVEL).await?;
    // This route needs no quorum.
    let program: Version = context.get("version").await?;
    let status = current_status(context);
    let facts = Facts::new()
        .fact("Cluster ID", status.map(|status| Cell::code(&status.cluster)))
        .fact("Epoch", status.map(|status| Cell::number(status.epoch)))
        .fact("Version of this node", status.map(|_| &program.version))
        .fact("Feature level", level.to_string());
    Ok(Section::new("cluster", "Cluster")
        .button_if(level < program.supported_level, RAISE_LEVEL.button().with("level", level + 1))
        .facts(facts))
}

fn provider_section(provider: &Provider) -> Section {
    let name = provider.provider.as_ref().map_or_else(|| Cell::muted("No provider"), Cell::text);
    Section::new("provider", "Provider").button(EDIT_PROVIDER.button()).facts(Facts::new().fact("Managed by", name))
}

fn retention_section(retention: &Retention) -> Section {
    let Retention { max_age_seconds, max_bytes, floor, .. } = retention;
    let is_complete = floor.parse::<Cursor>().is_ok_and(|floor| floor.revision.0 == 0);
    let limit = |text: Option<String>| text.unwrap_or_else(|| dialogs::UNLIMITED.to_owned());
    let facts = Facts::new()
        .fact("Maximum age", limit(max_age_seconds.map(durations::display)))
        .fact("Maximum size", limit(max_bytes.map(sizes::display)))
        .fact("History", if is_complete { "Complete".to_owned() } else { format!("Begins after revision {floor}") });
    Section::new("retention", "Retention").button(EDIT_RETENTION.button()).facts(facts)
}

fn license_section() -> Section {
    let text = "New storage servers need this key. It is never sent to the authority, so it can be replaced only with \
        `bursar cluster replace-license-key`.";
    Section::new("license-key", "Master license key").text(Cell::prose(text))
}

fn support_section() -> Section {
    let text = "The settings, the doctor's report and the recent log of this node, without secrets. \
        `bursar support-bundle` collects them from all nodes.";
    let link = html! { a.button href={ (API) "/support-bundle" } download="bursar-node-report.json" { "Download node report" } };
    Section::new("support", "Support bundle").text(Cell::prose(text)).markup(html! { div.actions { (link) } })
}
