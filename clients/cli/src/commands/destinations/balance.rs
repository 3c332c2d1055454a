//! `bursar destination balance`

use bursar_domain::plan::balance::Idle;
use bursar_wire::{
    Client, ClientError,
    balance::{BalancePlan, PlannedUsage},
    destinations::{Destination, EditBalancing, EditDestination},
    moves::Move,
    objects::NamedObject,
    page::PAGE_ITEMS_MAX,
    query::{ListQuery, ReadQuery},
    sizes,
    wording::counted,
};
use clap::Args;

use crate::{
    commands::{archives::views::amount, moves::wait_lines, yes_or_no},
    failure::{Exit, Failure},
    object::ApiObject,
    options::ChangeOptions,
    output::{self, UNKNOWN},
    session::{Progress, Session},
};

/// `bursar destination balance`
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Change the allowed variance, the time window, the rate and the concurrency with `bursar destination edit`."
)]
pub struct Balance {
    /// ID or name of the destination
    destination: String,
    /// Dry run: show the usage of the store points, the planned moves and the refused candidates, change nothing
    #[arg(long)]
    dry_run: bool,
    /// Return when balancing is on, instead of showing its progress
    #[arg(long)]
    no_wait: bool,
}

impl Balance {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let destination: Destination = session.find(&self.destination).await?;
        let (id, described) = (destination.id, destination.described());
        if !self.dry_run && !destination.balancing.enabled {
            let balancing = EditBalancing { enabled: Some(true), ..EditBalancing::default() };
            let request = EditDestination { balancing, ..EditDestination::default() };
            session.client.patch(&destination.api_path(), &request, ChangeOptions::default().change()).await?;
            session.console.eprintln(&format!("turned on balancing for {described}"))?;
        }
        if self.dry_run || self.no_wait {
            let plan = read_plan(&session.client, id).await?;
            return session.show(&plan, || plan_text(&plan));
        }
        let command = format!("bursar destination balance {id}");
        let on_interrupt = Failure::new(Exit::Interrupted, format!("Balancing of {described} continues."), &command);
        let read = async |client: &Client| Balancing::read(client, id).await;
        let first = read(&session.client).await?;
        let last = session.follow(first, read, on_interrupt).await?;
        if last.is_off() {
            return Err(Failure::new(Exit::Failed, format!("Balancing of {described} was turned off."), command));
        }
        session.show(&last.plan, || plan_text(&last.plan))
    }
}

async fn read_plan(client: &Client, destination: u64) -> Result<BalancePlan, ClientError> {
    client.get(&format!("{}/{destination}/balance", Destination::PATH), &ReadQuery::default()).await?.json()
}

/// The moves of a destination that are active, and those that will follow.
struct Balancing {
    plan: BalancePlan,
    active: Vec<Move>,
}

impl Balancing {
    async fn read(client: &Client, destination: u64) -> Result<Self, ClientError> {
        // In the other order, a move that starts between the two reads would be in neither.
        let plan = read_plan(client, destination).await?;
        let mut query = ListQuery { filter: Some("active=true".into()), limit: Some(PAGE_ITEMS_MAX), ..ListQuery::default() };
        let mut active = Vec::new();
        loop {
            let page = client.page::<Move>(Move::PATH, &query).await?;
            active.extend(page.items.into_iter().filter(|row| row.destination == destination));
            query.page_token = page.next_page_token;
            if query.page_token.is_none() {
                break;
            }
        }
        // The plan has assumed that the last moves succeed.
        let plan = if plan.moves.is_empty() && active.is_empty() { read_plan(client, destination).await? } else { plan };
        Ok(Self { plan, active })
    }

    fn is_off(&self) -> bool {
        self.plan.idle.as_ref().is_some_and(|idle| idle.code == Idle::BalancingOff.code())
    }
}

impl Progress for Balancing {
    fn progress(&self) -> String {
        let Self { plan, active } = self;
        let left = active.iter().fold(0, |sum: u64, row| sum.saturating_add(row.bytes.saturating_sub(row.copied_bytes)));
        let mut text = format!("moving {}, planned {}", amount(active.len() as u64, left), planned(plan));
        text.extend(plan.idle.as_ref().filter(|_| active.is_empty()).map(|idle| format!(": {}", idle.detail)));
        text.extend(active.iter().map(|row| wait_lines(&row.waiting_on)));
        text
    }

    fn has_ended(&self) -> bool {
        self.is_off() || (self.plan.moves.is_empty() && self.active.is_empty())
    }
}

fn planned(plan: &BalancePlan) -> String {
    let bytes = plan.moves.iter().fold(0, |sum: u64, row| sum.saturating_add(row.bytes));
    format!("{}{}", if plan.truncated { "at least " } else { "" }, amount(plan.moves.len() as u64, bytes))
}

fn plan_text(plan: &BalancePlan) -> String {
    let BalancePlan { spread_percent_before: before, spread_percent_after: after, allowed_variance_percent: allowed, .. } = plan;
    let mut summary =
        vec![("spread", format!("{before} % now, {after} % after the moves, {allowed} % allowed")), ("planned", planned(plan))];
    summary.extend(plan.idle.as_ref().map(|idle| ("idle", format!("{} ({})", idle.detail, idle.code))));
    let usage = output::table(
        &["store point", "server", "capacity", "now", "after", "counts for spread"],
        plan.store_points.iter().map(usage_row),
    );
    let mut sections = vec![output::details(summary), usage];
    if !plan.moves.is_empty() {
        let rows = plan.moves.iter().map(|row| {
            let (size, reason) = (sizes::display(row.bytes), row.reason.as_str().to_owned());
            vec![row.archive.id.to_string(), id_and_name(&row.from), id_and_name(&row.to), size, reason]
        });
        sections.push(output::table(&["archive", "from", "to", "size", "reason"], rows));
    }
    if !plan.rejected.is_empty() {
        let rows = plan.rejected.iter().map(|row| vec![row.object.to_string(), format!("{} ({})", row.detail, row.code)]);
        let mut rejected = output::table(&["rejected", "reason"], rows);
        rejected
            .extend((plan.unlisted_rejected > 0).then(|| format!("\nand {}", counted(plan.unlisted_rejected, "more candidate"))));
        sections.push(rejected);
    }
    sections.join("\n\n")
}

fn usage_row(usage: &PlannedUsage) -> Vec<String> {
    let used = |bytes: u64| match usage.capacity_bytes.filter(|capacity| *capacity > 0) {
        Some(capacity) => format!("{} ({} %)", sizes::display(bytes), u128::from(bytes) * 100 / u128::from(capacity)),
        None => sizes::display(bytes),
    };
    let capacity = usage.capacity_bytes.map_or_else(|| UNKNOWN.to_owned(), sizes::display);
    vec![
        id_and_name(&usage.store_point),
        id_and_name(&usage.server),
        capacity,
        used(usage.bytes_before),
        used(usage.bytes_after),
        yes_or_no(usage.balanced).into(),
    ]
}

/// Store points of different servers can have the same name.
fn id_and_name(object: &NamedObject) -> String {
    object.name.as_ref().map_or_else(|| object.id.to_string(), |name| format!("{} {name}", object.id))
}
