//! The elections and latencies of the last hour, as this node has measured them.

use bursar_wire::activity::{Activity, ActivityMinute};
use maud::html;

use crate::{
    context::Context,
    error::Result,
    view::{Cell, Columns, Section, Table, Tone},
};

const MINUTES: usize = 60;

/// `None` if the page shows the past.
pub(super) async fn section(context: &Context) -> Result<Option<Section>> {
    if context.as_of().is_some() {
        return Ok(None);
    }
    let Activity { minutes, .. } = context.get("cluster/activity").await?;
    let latency = |title, of: fn(&ActivityMinute) -> Option<u64>, when_none: &str| Columns {
        title,
        peak: minutes
            .iter()
            .filter_map(of)
            .max()
            .map_or_else(|| when_none.to_owned(), |us| format!("up to {}", milliseconds(us))),
        tone: Tone::Busy,
        values: minutes.iter().map(of).collect(),
    };
    let elections = Columns {
        title: "Elections, without transfers",
        peak: Some(minutes.iter().map(|it| it.elections).sum::<u32>())
            .filter(|all| *all > 0)
            .map_or("none".into(), |all| all.to_string()),
        tone: Tone::Warning,
        values: minutes.iter().map(|it| Some(it.elections.into())).collect(),
    };
    let charts = [
        latency("Commit latency", |it| it.commit_us, "no changes"),
        latency("Sync latency", |it| it.sync_us, "no syncs"),
        elections,
    ];

    let newest_first: Vec<_> = (0..).zip(minutes.iter().rev()).collect();
    let table = Table::of(&newest_first, |(age, _)| *age)
        .column("Minutes ago", |(age, _)| Cell::number(*age))
        .column("Mean commit latency", |(_, it)| it.commit_us.map(milliseconds))
        .numeric()
        .column("Mean sync latency", |(_, it)| it.sync_us.map(milliseconds))
        .numeric()
        .column("Elections", |(_, it)| Cell::number(it.elections.into()))
        .numeric();
    let charts = html! { div.charts { @for chart in charts { (chart.render(MINUTES, "1 h ago")) } } };
    let title = if minutes.len() < MINUTES { "Since this node started" } else { "Last hour at this node" };
    Ok(Some(Section::new("activity", title).markup(charts).table_view(table)))
}

fn milliseconds(microseconds: u64) -> String {
    format!("{:.*} ms", usize::from(microseconds < 10_000), microseconds as f64 / 1_000.0)
}
