//! Formats the results as Markdown.

use crate::{
    environment::Environment,
    failover::{ATTEMPT_TIMEOUT, CLIENTS, Fault},
    goals::{self, Goal},
    load::Stage,
    markdown::{mebibytes, milliseconds, seconds, table},
    processes::Memory,
    results::{ListLatency, MANY_DESTINATIONS, Results, SystemResults},
    system::{OBJECTS, SystemKind},
};

/// The whole report.
pub fn to_markdown(environment: &Environment, results: &Results) -> String {
    let versions: Vec<_> = results.systems.iter().map(|system| format!("{} {}", system.kind, system.version)).collect();
    format!("{}\n{}", environment.to_markdown(&versions.join(", ")), figures(results))
}

fn figures(results: &Results) -> String {
    let sections = [
        throughput(results, "Writes:", "write", |system| &system.writes),
        throughput(results, "Linearizable reads:", "read", |system| &system.reads),
        remarks(results),
        elections(results),
        failover(results),
        idle_memory(results),
        lists(results),
        goals(results),
    ];
    sections.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

/// A table with its caption; `None` without rows.
pub fn section(caption: &str, header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> Option<String> {
    let rows: Vec<_> = rows.into_iter().collect();
    (!rows.is_empty()).then(|| format!("{caption}\n\n{}", table(header, &rows)))
}

fn throughput(results: &Results, caption: &str, request: &str, stages: fn(&SystemResults) -> &[Stage]) -> Option<String> {
    let mut rows = Vec::new();
    for system in &results.systems {
        for (load, stage) in stages(system).iter().enumerate() {
            let fastest_peer = results.peers().filter_map(|peer| Some(stages(peer).get(load)?.per_second)).reduce(f64::max);
            let ratio = fastest_peer.filter(|_| system.kind == SystemKind::Bursar).map(|peer| stage.per_second / peer);
            let row = vec![
                stage.clients.to_string(),
                system.kind.to_string(),
                format!("{:.0}", stage.per_second),
                ratio.map_or_else(String::new, |ratio| format!("{ratio:.2}")),
                milliseconds(stage.p50),
                milliseconds(stage.p99),
                format!("{:.0}", stage.client_cpu_us),
                format!("{:.0}", stage.server_cpu_us),
                mebibytes(stage.memory.resident),
                mebibytes(stage.memory.anonymous),
                stage.failures.to_string(),
            ];
            rows.push((load, row));
        }
    }
    // Group the rows by load. The sort is stable, so the systems keep their order.
    rows.sort_by_key(|(load, _)| *load);
    let header = [
        "clients",
        "system",
        &format!("{request}s/s"),
        "ratio",
        "p50 ms",
        "p99 ms",
        &format!("clients' CPU µs/{request}"),
        &format!("servers' CPU µs/{request}"),
        "servers' memory MiB",
        "anonymous MiB",
        "failed attempts",
    ];
    section(caption, &header, rows.into_iter().map(|(_, row)| row))
}

fn remarks(results: &Results) -> Option<String> {
    let stages = || results.systems.iter().flat_map(|system| system.writes.iter().chain(&system.reads));
    let client_processors_max = stages().map(|stage| stage.client_processors).reduce(f64::max)?;
    let idle_processors_max = stages().map(|stage| stage.idle_processors).reduce(f64::max)?;
    let has_ratio = results.of(SystemKind::Bursar).is_some() && results.peers().next().is_some();
    let ratio = if has_ratio { " The ratio is Bursar's rate divided by that of the fastest peer." } else { "" };
    Some(format!(
        "Each row: {} s measured after {} s of warm-up.{ratio} The clients used at most {:.0} % of one processor, the idle \
         systems together at most {:.1} %.\n",
        results.span.as_secs_f64(),
        results.warm_up.as_secs_f64(),
        client_processors_max * 100.0,
        idle_processors_max * 100.0,
    ))
}

fn elections(results: &Results) -> Option<String> {
    Some(format!("Elections of Bursar during the writes: {}.\n", results.of(SystemKind::Bursar)?.elections?))
}

fn failover(results: &Results) -> Option<String> {
    let row = |fault: Fault, system: &SystemResults| {
        let gaps = system.gaps.get(&fault)?;
        let times = [system.median_gap(fault)?, *gaps.iter().min()?, *gaps.iter().max()?].map(seconds);
        Some([[fault.signal().to_owned(), system.kind.to_string(), gaps.len().to_string()], times].concat())
    };
    let rows = Fault::ALL.into_iter().flat_map(|fault| results.systems.iter().filter_map(move |system| row(fault, system)));
    let caption = format!(
        "The longest time without an acknowledged write after a signal to the leader, {CLIENTS} clients writing, each trying \
         the next node after an error or {} ms:",
        ATTEMPT_TIMEOUT.as_millis(),
    );
    section(&caption, &["signal", "system", "times", "median gap s", "shortest s", "longest s"], rows)
}

fn idle_memory(results: &Results) -> Option<String> {
    let row = |system: &SystemResults| {
        let nodes =
            |bytes: fn(&Memory) -> u64| system.idle_memory.iter().map(bytes).map(mebibytes).collect::<Vec<_>>().join(", ");
        vec![system.kind.to_string(), nodes(|memory| memory.resident), nodes(|memory| memory.anonymous)]
    };
    let rows = results.systems.iter().filter(|system| !system.idle_memory.is_empty()).map(row);
    let caption = format!("The memory of each idle node with {OBJECTS} objects, before any load:");
    section(&caption, &["system", "resident MiB", "anonymous MiB"], rows)
}

fn lists(results: &Results) -> Option<String> {
    let row = |list: &ListLatency| {
        vec![list.filter.name().to_owned(), milliseconds(list.few), milliseconds(list.many), format!("{:.2}", list.ratio())]
    };
    let header = ["filter", &format!("ms with {OBJECTS}"), &format!("ms with {MANY_DESTINATIONS}"), "ratio"];
    let caption =
        "The median latency of Bursar's list of destinations with a filter by name that selects one, by their total number:";
    section(caption, &header, results.lists.iter().map(row))
}

fn goals(results: &Results) -> Option<String> {
    goal_table(goals::evaluate(results))
}

/// The goals, and whether each is met.
pub fn goal_table(goals: Vec<Goal>) -> Option<String> {
    let row = |goal: Goal| {
        let met = if goal.is_met() { "yes" } else { "no" };
        vec![goal.name, goal.reference, goal.bound.to_string(), format!("{:.2}", goal.ratio), met.to_owned()]
    };
    section("Bursar's goals:", &["goal", "relative to", "bound", "ratio", "met"], goals.into_iter().map(row))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::examples;

    /// The rows of a section without its header, and without padding.
    fn rows(section: Option<String>) -> Vec<String> {
        let cells = |line: &str| line.trim_matches('|').split('|').map(str::trim).collect::<Vec<_>>().join("|");
        section.unwrap().lines().skip(4).map(cells).collect()
    }

    #[test]
    fn rows_are_grouped_by_load_with_the_ratio_to_the_fastest_peer() {
        let rows = rows(throughput(&examples::results(), "Writes:", "write", |system| &system.writes));
        let starts = ["1|Bursar|600|1.20|", "1|etcd|500||", "1|ZooKeeper|400||", "64|Bursar|", "64|etcd|", "64|ZooKeeper|"];
        assert!(rows.len() == starts.len() && rows.iter().zip(starts).all(|(row, start)| row.starts_with(start)), "{rows:#?}");
        assert_eq!(rows[3], "64|Bursar|6000|1.50|1.25|10.00|31|100|300|200|0");
    }

    #[test]
    fn other_stages_have_their_tables_and_goals_come_last() {
        let results = examples::results();
        assert_eq!(rows(failover(&results))[..2], ["SIGKILL|Bursar|3|0.50|0.40|0.90", "SIGKILL|etcd|2|1.30|1.20|1.40"]);
        assert_eq!(rows(idle_memory(&results))[0], "Bursar|50, 61, 55|20, 20, 20");
        assert_eq!(rows(lists(&results)), ["substring|1.00|3.00|3.00"]);
        assert_eq!(rows(goals(&results))[0], "writes/s, 64 clients|ZooKeeper|≥ 1.1|1.50|yes");
        let markdown = figures(&results);
        assert!(markdown.contains("25 % of one processor") && markdown.ends_with(&goals(&results).unwrap()));
    }

    #[test]
    fn sections_without_figures_are_omitted() {
        let mut results = examples::results();
        results.lists.clear();
        results.systems = vec![SystemResults::new(SystemKind::Etcd, "1.0".into())];
        assert_eq!(figures(&results), "");
    }
}
