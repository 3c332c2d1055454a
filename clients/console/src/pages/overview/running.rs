//! What is running?

use bursar_domain::Permission;
use bursar_wire::protection::Protection;

use crate::{
    context::Context,
    error::Result,
    list::SUMMARIZED_MAX,
    pages::{archives, device_groups, drains, moves, operations, upgrades},
    url::Url,
    view::{Cell, Row, Section, Tone, count, display_number, with_capital},
};

/// Of each kind of work. The last row links to further ones.
const ROWS_MAX: usize = 2;

pub(super) async fn card(context: &Context, protection: Option<&Protection>) -> Result<Option<Section>> {
    let permissions = [Permission::UpgradeRead, Permission::OperationRead, Permission::StorePointRead, Permission::DeviceRead];
    if !permissions.into_iter().any(|permission| context.can(permission)) {
        return Ok(None);
    }
    let kinds = [
        (counted(upgrades::running(context).await?), "upgrade", Url::new("/upgrades")),
        (counted(operations::running(context).await?), "operation", Url::new("/operations").with("filter", "status=running")),
        (counted(drains::running(context).await?), "drain", Url::new("/storage/drains").with("filter", "state=running")),
        (counted(moves::running(context).await?), "move", moves::active_url()),
        (protection.and_then(first_copies).unwrap_or_default(), "new mirror", Url::new(archives::LIST)),
        (counted(device_groups::upgrading(context).await?), "device upgrade", Url::new("/devices/groups")),
    ];
    let (mut rows, mut nouns) = (Vec::new(), Vec::new());
    let rows_max = if kinds.iter().filter(|((all, _), ..)| !all.is_empty()).count() > 3 { 1 } else { ROWS_MAX };
    for ((mut all, number), noun, list) in kinds.into_iter().filter(|((all, _), ..)| !all.is_empty()) {
        let bound = if all.len() < SUMMARIZED_MAX as usize { "" } else { "at least " };
        nouns.push(format!("{bound}{}", count(number, noun)));
        if all.len() > rows_max {
            all.truncate(rows_max);
            all[rows_max - 1].0 = std::mem::take(&mut all[rows_max - 1].0).and(Cell::muted("and")).and(Cell::link(list, "more"));
        }
        rows.extend(all);
    }
    let verdict = match rows.is_empty() {
        true => (Tone::Neutral, Cell::text("Nothing is running")),
        false => (Tone::Busy, Cell::text(with_capital(&nouns.join(", ")))),
    };
    Ok(Some(Section::card("running", "Running", verdict).rows(rows)))
}

/// The rows of a kind of work, and how many things they stand for.
type Work = (Vec<Row>, u64);

fn counted(rows: Vec<Row>) -> Work {
    let number = rows.len() as u64;
    (rows, number)
}

/// All first copies have one row.
fn first_copies(Protection { archives: counts, .. }: &Protection) -> Option<Work> {
    let (all, list) = (counts.total() - counts.not_mirrored, Url::new(archives::LIST).with("filter", "mirror=copying"));
    let done = format!("{} of {}", display_number(all - counts.copying), count(all, "archive"));
    let row = (Cell::link(list, "First copies to mirrors"), Cell::muted(done).and(moves::progress(all - counts.copying, all)));
    (counts.copying > 0).then(|| (vec![row], counts.copying))
}
