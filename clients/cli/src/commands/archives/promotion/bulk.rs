//! `bursar store-point promote`, `server promote` and `destination promote`

use std::collections::BTreeSet;

use bursar_wire::{
    archives::Archive,
    client::Change,
    mirrors::{Promote, PromotionPlan},
    page::{DryRun, Warning},
    wording::counted,
};
use clap::Args;
use serde_json::json;

use super::{HELP, PromotionOptions, as_planned, has_lost_home, next_steps, path, send, wait};
use crate::{
    commands::{
        archives::{
            lookup::matching,
            refusals::{Refusal, outcome},
            views::{name_or_id, short_location},
        },
        find_removed_id,
    },
    failure::Failure,
    object::ApiObject,
    options::VersionOptions,
    output,
    session::Session,
};

/// Options of the commands that promote all archives of an object whose homes cannot be read.
#[derive(Args, Clone, Debug)]
#[command(after_help = format!("Archives whose home is readable are skipped. A refusal does not stop the rest.\n\n{HELP}"))]
pub struct PromoteAll {
    #[command(flatten)]
    how: PromotionOptions,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Dry run: show what each device would lose, change nothing
    #[arg(long)]
    dry_run: bool,
}

impl PromoteAll {
    pub(crate) async fn run<N: ApiObject>(&self, session: &mut Session<'_>, holder: &N) -> Result<(), Failure> {
        let (request, filter) = (self.how.request(session).await?, format!("{}={}", N::KIND, holder.id()));
        let archives = matching(session, &VersionOptions::default(), filter.clone()).await?;
        let (lost, others): (Vec<_>, Vec<_>) = archives.into_iter().partition(has_lost_home);
        if lost.is_empty() && others.iter().all(|archive| !archive.rebuilding) {
            warn_of_namesake(session, holder).await?;
        }
        let Previews { planned, mut refusals, lockouts } = preview(session, lost, request).await?;
        session.show_warnings(&lockouts)?;
        let plans: Vec<_> = planned.iter().map(|(_, plan)| plan).collect();
        let list = format!("{} --filter {filter}", Archive::LIST);
        if self.dry_run {
            session.console.eprintln("dry run, nothing was changed")?;
            session.show(&json!({ "items": plans, "refused": refusals }), || plan_text(&plans, &refusals, request))?;
            return outcome(refusals, "cannot be promoted", list);
        }
        plan_text(&plans, &refusals, request).lines().try_for_each(|line| session.console.eprintln(line))?;
        if !self.yes && !plans.is_empty() {
            refusals.iter().try_for_each(|refusal| session.console.eprintln(&format!("skipping {}", refusal.detail)))?;
            let what = format!("Give up the homes of {}, and promote the mirrors", counted(plans.len() as u64, "archive"));
            let command = format!("bursar {} promote {}", N::KIND.replace('_', "-"), holder.id());
            session.confirm(self.how.confirmation(what, command, request), &[])?;
        }
        let mut promoted = Vec::new();
        for (archive, plan) in &planned {
            match send(session, &path(archive), as_planned(request, plan), Change::default()).await {
                Ok(archive) => {
                    session.console.eprintln(&format!(
                        "promoted {} to {}",
                        archive.described(),
                        short_location(&archive.home)
                    ))?;
                    promoted.push(archive);
                }
                Err(failure) => refusals.push(Refusal::of(archive, failure)?),
            }
        }
        if self.how.wait {
            // A repeated command also waits for the rebuilds that the first one has started.
            let mut earlier: Vec<_> = others.into_iter().filter(|archive| archive.rebuilding).collect();
            for archive in promoted.iter_mut().chain(&mut earlier) {
                match wait(session, archive).await {
                    Ok(after) => *archive = after,
                    Err(failure) => refusals.push(Refusal::of(archive, failure)?),
                }
            }
        }
        let count = counted(promoted.len() as u64, "archive");
        session.show(&json!({ "items": promoted, "refused": refusals }), || format!("{count} promoted"))?;
        next_steps(session, &promoted)?;
        outcome(refusals, "not promoted", list)
    }
}

/// A name selects the present object, but a new disk can have taken the name of the one that was abandoned.
async fn warn_of_namesake<N: ApiObject>(session: &mut Session<'_>, holder: &N) -> Result<(), Failure> {
    let version = VersionOptions::default();
    let Ok(Some(former)) = find_removed_id(session, &version, N::KIND, holder.name()).await else { return Ok(()) };
    if former != holder.id() && matching(session, &version, format!("{}={former}", N::KIND)).await?.iter().any(has_lost_home) {
        let command = format!("bursar {} promote id:{former}", N::KIND.replace('_', "-"));
        session.console.eprintln(&format!("warning: a former {} with this name has lost homes. Run `{command}`", N::NOUN))?;
    }
    Ok(())
}

#[derive(Default)]
struct Previews {
    planned: Vec<(Archive, PromotionPlan)>,
    refusals: Vec<Refusal>,
    lockouts: Vec<Warning>,
}

async fn preview(session: &Session<'_>, archives: Vec<Archive>, request: Promote) -> Result<Previews, Failure> {
    let mut previews = Previews::default();
    let mut shown = BTreeSet::new();
    for archive in archives {
        match session.client.post(&path(&archive), &request, Change { dry_run: true, ..Change::default() }).await {
            Ok(answer) => {
                let mut dry_run: DryRun = answer.json()?;
                previews.planned.extend(dry_run.promotion.take().map(|plan| (archive, plan)));
                // The address of a server concerns the same devices in each preview.
                let lockouts = dry_run.into_lockouts().into_iter().filter(|warning| shown.insert(warning.detail.clone()));
                previews.lockouts.extend(lockouts);
            }
            Err(error) => previews.refusals.push(Refusal::of(&archive, error.into())?),
        }
    }
    Ok(previews)
}

fn plan_text(plans: &[&PromotionPlan], refusals: &[Refusal], request: Promote) -> String {
    if plans.is_empty() && !refusals.is_empty() {
        return "No archive can be promoted yet.".to_owned();
    }
    if plans.is_empty() {
        return "There is no archive to promote: no home is reported as lost. A lost disk or server is noticed after some seconds.".to_owned();
    }
    let row = |plan: &&PromotionPlan| {
        let url = match (plan.revoked_credentials, plan.in_place) {
            (None, _) => "-",
            (Some(_), true) => "changes",
            (Some(_), false) => "stays",
        };
        let (how, destination) = (if plan.in_place { "in place" } else { "rebuilt" }, &plan.destination_name);
        let home = format!("{} in {}, {how}", short_location(&plan.home), name_or_id(plan.destination, destination));
        vec![name_or_id(plan.device, &plan.device_name), plan.archive.to_string(), plan.described_loss(), home, url.to_owned()]
    };
    let mut lines = vec![output::table(&["device", "archive", "loses", "new home", "url"], plans.iter().map(row))];
    lines.extend(plans.iter().filter_map(|plan| plan.uncertainty.clone()).collect::<BTreeSet<_>>());
    if request.store_point.is_none() && plans.iter().filter(|plan| !plan.in_place).count() > 1 {
        lines.push("The store point is chosen again for each archive, so the archives spread as the disks fill.".to_owned());
    }
    if plans.iter().any(|plan| plan.revoked_credentials > Some(0)) {
        lines.push("The credentials that can write are revoked, so that running backups end.".to_owned());
    }
    lines.join("\n")
}
