//! Writes the tables and charts of `docs/comparison.md`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::chart;
use super::results::{Results, Row, rounded};
use super::workloads::{SECTIONS, Section};
use crate::error::BenchError;

/// Each chart shows the first row of these workloads.
const CHARTS: [(&str, &[&str]); 2] = [
    (
        "comparison.svg",
        &[
            "throughput/pipelined",
            "throughput/concurrent",
            "throughput/sequential",
            "throughput/drain",
            "throughput/stream",
            "latency/tenants",
        ],
    ),
    (
        "comparison-cluster.svg",
        &[
            "cluster/pipelined",
            "cluster/concurrent",
            "cluster/stream",
            "cluster/failover",
        ],
    ),
];

/// Refuses incomplete results, so that no row or broker disappears from the page.
pub(super) fn write(results: &Results, docs: &Path) -> Result<(), BenchError> {
    for (name, workload) in SECTIONS.iter().flat_map(Section::named) {
        let runs = results.workloads.get(&name);
        if !workload
            .brokers
            .iter()
            .all(|broker| runs.is_some_and(|it| it.contains_key(broker)))
        {
            return Err(BenchError::Usage(format!(
                "the page needs results of {name} for all of its brokers; measure that first"
            )));
        }
    }
    let path = docs.join("comparison.md");
    let page = fs::read_to_string(&path).map_err(BenchError::io("reading comparison.md"))?;
    fs::write(path, with_tables(page, results)?)
        .map_err(BenchError::io("writing comparison.md"))?;
    let rows: Vec<_> = SECTIONS.iter().flat_map(|it| results.rows(it)).collect();
    for (file, names) in CHARTS {
        let shown = names
            .iter()
            .filter_map(|name| rows.iter().find(|it| it.workload == *name));
        let svg = chart::draw(&shown.collect::<Vec<_>>());
        fs::write(docs.join("images").join(file), svg)
            .map_err(BenchError::io("writing a chart"))?;
    }
    Ok(())
}

/// Replaces the text between each table's markers.
fn with_tables(mut page: String, results: &Results) -> Result<String, BenchError> {
    let tables = SECTIONS
        .iter()
        .map(|it| (it.name, table(&results.rows(it))));
    for (name, text) in tables.chain([("brokers", brokers(results))]) {
        let (open, close) = (format!("<!-- generated: {name} -->"), "<!-- end -->");
        let parts = page
            .split_once(&open)
            .and_then(|(before, rest)| Some((before, rest.split_once(close)?.1)));
        let missing = || BenchError::Usage(format!("add `{open}` and `{close}` to comparison.md"));
        let (before, after) = parts.ok_or_else(missing)?;
        page = format!("{before}{open}\n{text}{close}{after}");
    }
    Ok(page)
}

/// A Markdown table with the best value of each row in bold.
pub(super) fn table(rows: &[Row]) -> String {
    let brokers: BTreeSet<_> = rows.iter().flat_map(|it| it.values.keys()).collect();
    let titles: Vec<_> = brokers.iter().map(|it| it.title()).collect();
    let rule = "---:|".repeat(brokers.len());
    let mut text = format!("| workload | {} |\n|---|{rule}\n", titles.join(" | "));
    for row in rows {
        let best = row.best().map(rounded);
        let cell = |broker| match row.values.get(broker).copied().map(rounded) {
            Some(value) if Some(&value) == best.as_ref() => format!("**{value}**"),
            value => value.unwrap_or_else(|| "–".to_owned()),
        };
        let cells: Vec<_> = brokers.iter().copied().map(cell).collect();
        text += &format!("| {} | {} |\n", row.title, cells.join(" | "));
    }
    text
}

fn brokers(results: &Results) -> String {
    let mut text = format!(
        "The machine has {}.\n\n\
         | broker | version | settings | a confirmed message |\n|---|---|---|---|\n",
        results.machine
    );
    for (broker, version) in &results.versions {
        let guarantee = if broker.syncs() {
            "is synced to disk"
        } else {
            "**can be lost if power fails**"
        };
        text += &format!(
            "| {} | {version} | {} | {guarantee} |\n",
            broker.title(),
            broker.settings()
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::broker::Broker;

    const PAGE: &str = include_str!("../../../../docs/comparison.md");

    fn results() -> Results {
        let runs = [
            (Broker::Tanda, vec![vec![1.0], vec![9.0], vec![2.0]]),
            (Broker::Nats, vec![vec![3.0]]),
        ];
        let names = ["cluster/stream", "cluster/failover"];
        Results {
            workloads: names.map(|it| (it.to_owned(), runs.clone().into())).into(),
            ..Results::default()
        }
    }

    #[test]
    fn the_best_median_is_bold_whichever_broker_has_it() {
        let page = with_tables(PAGE.to_owned(), &results()).unwrap();
        assert!(page.contains(
            "<!-- generated: cluster -->\n| workload | Tanda | NATS |\n|---|---:|---:|\n\
             | Publish and consume | 2 | **3** |\n\
             | Leader's SIGKILL to the next confirm, s | **2** | 3 |\n<!-- end -->\n"
        ));
        assert_eq!(with_tables(page.clone(), &results()).unwrap(), page);
    }

    #[test]
    fn incomplete_results_change_no_page() {
        let error = write(&results(), Path::new("missing")).unwrap_err();
        assert!(
            error.to_string().contains("throughput/pipelined"),
            "{error}"
        );
    }

    #[test]
    fn the_page_and_the_charts_match_the_workloads() {
        let all: Vec<_> = SECTIONS.iter().flat_map(Section::named).collect();
        for title in all.iter().flat_map(|(_, it)| it.rows) {
            assert!(PAGE.contains(&format!("| {title} |")), "{title}");
        }
        for name in CHARTS.iter().flat_map(|(_, names)| *names) {
            assert!(all.iter().any(|(it, _)| it == name), "{name}");
        }
    }
}
