//! `bursar upgrade report`

use std::path::PathBuf;

use bursar_domain::{Cursor, Revision};
use bursar_wire::{
    alerts::Alert,
    cluster::Member,
    device_groups::DeviceGroup,
    events::EventLine,
    query::EventsQuery,
    releases::{Release, SignedManifest},
    upgrades::{MachineStep, PlanFinding, Upgrade, UpgradeSummary},
};
use clap::Args;
use serde::Serialize;
use serde_json::Value;

use super::{
    lookup::{UpgradeReader, find},
    plan::make_plan,
};
use crate::{
    commands::{
        events::{read_to_head, retained},
        releases::write_file,
    },
    failure::{Exit, Failure},
    object::ApiObject,
    options::{ListOptions, VersionOptions},
    output,
    session::Session,
};

/// What a report contains.
const CONTENTS: &str = "the upgrade with its machines, the checks that fail now, the manifest of the release, the authority \
                        nodes, the firing alerts, the events of the upgrade, and the device groups. It has names and addresses \
                        of machines, names of users, and the reasons that they gave, but no passwords, tokens or keys";

/// `bursar upgrade report`
#[derive(Args, Clone, Debug)]
pub struct Report {
    /// ID or version of the upgrade [default: the current or last one]
    upgrade: Option<String>,
    /// File for the report [default: standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Replace an existing file
    #[arg(long, requires = "out")]
    force: bool,
    /// Allow stale reads when there is no quorum
    #[arg(long)]
    stale: bool,
}

/// The report. What cannot be read is replaced by the reason, because a report is needed most when something does not work.
#[derive(Serialize)]
struct Document {
    contents: &'static str,
    upgrade: Upgrade,
    findings: Part<Vec<PlanFinding>>,
    manifest: Part<Value>,
    members: Part<Vec<Member>>,
    alerts: Part<Vec<Alert>>,
    events: Part<Vec<EventLine>>,
    /// The floor, if the retention policy has deleted the first events of the upgrade.
    #[serde(skip_serializing_if = "Option::is_none")]
    events_after: Option<String>,
    device_groups: Part<Vec<DeviceGroup>>,
}

/// A part of the report, or why it is missing.
#[derive(Serialize)]
#[serde(untagged)]
enum Part<T> {
    Read(T),
    Missing { error: String },
}

impl<T> From<Result<T, Failure>> for Part<T> {
    fn from(result: Result<T, Failure>) -> Self {
        result.map_or_else(|failure| Self::Missing { error: failure.to_string() }, Self::Read)
    }
}

impl Report {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let version = VersionOptions { stale: self.stale, as_of: None };
        let found = find(session, &version, self.upgrade.as_deref()).await?;
        let upgrade = UpgradeReader::new(&found).read(&session.client, &version.query()).await?;
        let mut floor = None;
        let document = Document {
            contents: CONTENTS,
            findings: findings(session, &upgrade).await.into(),
            manifest: manifest(session, &version, &upgrade.summary).await.into(),
            members: list::<Member>(session, &version, None).await.into(),
            alerts: list::<Alert>(session, &version, Some("condition=firing")).await.into(),
            events: events(session, &upgrade.summary, &mut floor).await.into(),
            events_after: floor.map(|floor| floor.to_string()),
            device_groups: list::<DeviceGroup>(session, &version, None).await.into(),
            upgrade,
        };
        let json = output::json(&document);
        match self.out.as_deref().filter(|path| !crate::out_file::is_standard(path)) {
            Some(path) => {
                write_file(path, &format!("{json}\n"), self.force)?;
                session.console.eprintln(&format!("wrote {}", path.display()))?;
            }
            None => session.console.line(&json)?,
        }
        session.console.eprintln(&format!("The report contains {CONTENTS}."))
    }
}

/// The checks that fail now, without those for excluded storage servers.
async fn findings(session: &Session<'_>, upgrade: &Upgrade) -> Result<Vec<PlanFinding>, Failure> {
    let excluded = upgrade.machines.iter().filter(|machine| matches!(machine.step, MachineStep::Excluded { .. }));
    let excluded = excluded.map(|machine| machine.machine.id).collect();
    Ok(make_plan(&session.client, upgrade.summary.release, excluded).await?.findings)
}

async fn manifest(session: &Session<'_>, version: &VersionOptions, upgrade: &UpgradeSummary) -> Result<Value, Failure> {
    let path = format!("{}/{}/manifest", Release::PATH, upgrade.release);
    let signed: SignedManifest = session.client.get(&path, &version.query()).await?.json()?;
    Ok(serde_json::from_str(&signed.manifest).unwrap_or(Value::String(signed.manifest)))
}

async fn list<N: ApiObject>(session: &Session<'_>, version: &VersionOptions, filter: Option<&str>) -> Result<Vec<N>, Failure> {
    let options = ListOptions { filter: filter.map(str::to_owned), version: version.clone(), ..ListOptions::default() };
    let (items, _) = session.list::<N>(&options).await?;
    Ok(items)
}

/// The retained events of the upgrade. Sets `floor` if earlier ones were deleted.
async fn events(
    session: &mut Session<'_>,
    upgrade: &UpgradeSummary,
    floor: &mut Option<Cursor>,
) -> Result<Vec<EventLine>, Failure> {
    let started = upgrade.created.revision.parse::<Cursor>().ok();
    let before = started.map(|Cursor { epoch, revision }| Cursor { epoch, revision: Revision(revision.0.saturating_sub(1)) });
    let query = |since: Option<Cursor>| EventsQuery {
        since: Some(since.map_or_else(|| upgrade.created.revision.clone(), |since| since.to_string())),
        subject: Some(format!("upgrade:{}", upgrade.id)),
        follow: Some(false),
        ..EventsQuery::default()
    };
    let failure = match read_to_head(session, query(before), usize::MAX).await {
        Err(failure) if failure.exit == Exit::NotFound => failure,
        read => return read,
    };
    let (revision, head) = retained(session).await?;
    if before.is_none_or(|before| before.revision >= revision) {
        return Err(failure);
    }
    *floor = Some(Cursor { revision, ..head });
    read_to_head(session, query(*floor), usize::MAX).await
}
