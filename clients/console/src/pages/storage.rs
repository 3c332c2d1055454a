//! What the pages of destinations, servers and store points have in common.

use bursar_domain::Permission;
use bursar_wire::{
    alerts::{Alert, AlertCondition},
    capacity::DiskSpace,
    page::Page,
    sizes,
};

use crate::{
    context::Context,
    error::Result,
    url::Url,
    view::{Bar, Cell, Tone, count},
};

/// The latest alerts of an object that are searched for firing ones.
const ALERTS_MAX: u32 = 20;

/// Disk space, as far as it was reported.
#[derive(Clone, Copy)]
pub(super) struct Space {
    pub(super) free_bytes: u64,
    pub(super) total_bytes: u64,
    pub(super) used_bytes: u64,
    /// The store points that the sizes omit.
    pub(super) omitted: u64,
    /// Whether it is the last report about something that is no longer online.
    pub(super) is_outdated: bool,
}

impl Space {
    pub(super) fn of_sum(sum: DiskSpace) -> Option<Self> {
        let DiskSpace { free_bytes, total_bytes, used_bytes, store_points_omitted: omitted, .. } = sum;
        (total_bytes > 0).then_some(Self { free_bytes, total_bytes, used_bytes, omitted, is_outdated: false })
    }

    /// The empty part of the bar is the free space.
    pub(super) fn bar(self) -> Bar {
        let tone = if self.is_outdated { Tone::Neutral } else { Tone::Busy };
        Bar::of_total(self.total_bytes).part(tone, self.total_bytes.saturating_sub(self.free_bytes))
    }

    pub(super) fn free(self) -> Cell {
        Cell::size(self.free_bytes)
    }

    pub(super) fn usage(self) -> Cell {
        Cell::bar(self.bar())
    }

    pub(super) fn total(self) -> Cell {
        Cell::size(self.total_bytes)
    }

    pub(super) fn stored(self) -> Cell {
        Cell::size(self.used_bytes)
    }

    pub(super) fn bar_with_summary(self) -> Cell {
        Cell::bar(self.bar()).and(self.summary())
    }

    /// The free space in words, with the limits of the figure.
    pub(super) fn summary(self) -> Cell {
        Cell::text(format!("{} free of {}", sizes::display(self.free_bytes), sizes::display(self.total_bytes)))
            .and(self.is_outdated.then(|| Cell::muted("at the last report")))
            .and((self.omitted > 0).then(|| Cell::muted(format!("excluding {}", count(self.omitted, "store point")))))
    }
}

/// Links to the firing alerts of an object.
pub(super) async fn firing_alerts(context: &Context, kind: &str, id: u64) -> Result<Cell> {
    if !context.can(Permission::AlertRead) {
        return Ok(Cell::default());
    }
    let url = Url::new("alerts").with("filter", format!("subject={kind}:{id}")).with("sort", "-id").with("limit", ALERTS_MAX);
    let alerts: Page<Alert> = context.read(url).await?;
    let firing = alerts.items.iter().filter(|alert| matches!(alert.condition, AlertCondition::Firing { .. }));
    Ok(Cell::lines(firing.map(|alert| super::alerts::severity(alert).and(Cell::object("alert", alert.id, &alert.text)))))
}

/// A sentence from a clause of the API. A clause can start with a name, so its case is kept.
pub(super) fn with_reason(introduction: &str, clause: &str) -> String {
    format!("{introduction}: {}.", clause.trim_end_matches('.'))
}
