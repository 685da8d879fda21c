//! Writes the tables and charts of `docs/reference/comparison.md`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::chart;
use super::results::{Results, Row, rounded};
use super::workload::Section;
use super::workloads::SECTIONS;
use crate::error::BenchError;

/// Each chart shows the first row of these workloads.
const CHARTS: [(&str, &[&str]); 2] = [
    (
        "comparison.svg",
        &[
            "throughput/pipelined",
            "throughput/sequential",
            "throughput/stream",
            "latency/tenants",
        ],
    ),
    (
        "comparison-cluster.svg",
        &["cluster/stream", "cluster/failover"],
    ),
];

/// Writes the complete tables and charts, and then fails if another is incomplete.
pub(super) fn write(results: &Results, docs: &Path) -> Result<(), BenchError> {
    let (complete, missing) = complete_part(results);
    if !complete.workloads.is_empty() {
        write_complete(&complete, docs)?;
    }
    if missing.is_empty() {
        return Ok(());
    }
    Err(BenchError::Usage(format!(
        "some tables were not written, because they need {} for all brokers; add --resume",
        Vec::from_iter(missing).join(", ")
    )))
}

/// Returns the results of the complete tables, and the workloads that the others lack. Tables that
/// share a chart are complete only together, so that no chart contradicts its table.
fn complete_part(results: &Results) -> (Results, BTreeSet<String>) {
    let chart = |section: &Section| {
        let shows = |names: &[&str]| section.named().any(|it| names.contains(&it.0.as_str()));
        CHARTS
            .iter()
            .find(|it| shows(it.1))
            .map_or(section.name, |it| it.0)
    };
    let (mut complete, mut missing) = (results.clone(), BTreeSet::new());
    for section in SECTIONS.iter().filter(|it| results.covers(it)) {
        let needed = SECTIONS.iter().filter(|it| chart(it) == chart(section));
        for (name, workload) in needed.flat_map(Section::named) {
            if !results.has(&name, workload) {
                missing.insert(name);
                section
                    .named()
                    .for_each(|it| drop(complete.workloads.remove(&it.0)));
            }
        }
    }
    (complete, missing)
}

fn write_complete(results: &Results, docs: &Path) -> Result<(), BenchError> {
    let mut charts = CHARTS.to_vec();
    charts.retain(|(_, names)| names.iter().any(|it| results.workloads.contains_key(*it)));
    let path = docs.join("reference/comparison.md");
    let page = fs::read_to_string(&path).map_err(BenchError::io("reading comparison.md"))?;
    fs::write(path, with_tables(page, results)?)
        .map_err(BenchError::io("writing comparison.md"))?;
    let rows: Vec<_> = SECTIONS.iter().flat_map(|it| results.rows(it)).collect();
    for (file, names) in charts {
        let shown = names
            .iter()
            .filter_map(|name| rows.iter().find(|it| it.workload == *name));
        let svg = chart::draw(&shown.collect::<Vec<_>>());
        fs::write(docs.join("images").join(file), svg)
            .map_err(BenchError::io("writing a chart"))?;
    }
    Ok(())
}

/// Replaces the text between the markers of each table that has results.
fn with_tables(mut page: String, results: &Results) -> Result<String, BenchError> {
    // The table of brokers describes a run of all workloads.
    let is_whole = SECTIONS.iter().all(|it| results.covers(it));
    let note = if is_whole {
        String::new()
    } else {
        separate_run(results)
    };
    let tables = SECTIONS
        .iter()
        .filter(|it| results.covers(it))
        .map(|it| (it.name, table(&results.rows(it)) + &note));
    for (name, text) in tables.chain(is_whole.then(|| ("brokers", brokers(results)))) {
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

fn separate_run(results: &Results) -> String {
    let versions = results.versions.iter();
    let versions: Vec<_> = versions
        .map(|(broker, version)| format!("{} {version}", broker.title()))
        .collect();
    format!(
        "\nThis table is from a separate run on {}: {}.\n{}\n",
        results.machine,
        versions.join(", "),
        results.method
    )
}

fn brokers(results: &Results) -> String {
    let mut text = format!(
        "The machine has {}.\n{}\n\n\
         | broker | version | settings | a confirmed message |\n|---|---|---|---|\n",
        results.machine, results.method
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

    const PAGE: &str = include_str!("../../../../docs/reference/comparison.md");

    fn results() -> Results {
        let runs = [
            (Broker::Tanda, vec![vec![1.0], vec![9.0], vec![2.0]]),
            (Broker::Nats, vec![vec![3.0]]),
        ];
        let names = ["cluster/stream", "cluster/failover"];
        Results {
            workloads: names.map(|it| (it.to_owned(), runs.clone().into())).into(),
            machine: "2 cores".to_owned(),
            method: "One run.".to_owned(),
            versions: [(Broker::Tanda, "1.2.3".to_owned())].into(),
        }
    }

    #[test]
    fn the_best_median_is_bold_whichever_broker_has_it() {
        let page = with_tables(PAGE.to_owned(), &results()).unwrap();
        assert!(page.contains(
            "<!-- generated: cluster -->\n| workload | Tanda | NATS |\n|---|---:|---:|\n\
             | Publish and consume | 2 | **3** |\n\
             | Leader's SIGKILL to the next confirm, s | **2** | 3 |\n\n\
             This table is from a separate run on 2 cores: Tanda 1.2.3.\nOne run.\n<!-- end -->\n"
        ));
        assert_eq!(with_tables(page.clone(), &results()).unwrap(), page);
    }

    #[test]
    fn tables_without_results_stay() {
        let page = with_tables(PAGE.to_owned(), &results()).unwrap();
        let (before, rest) = PAGE.split_once("<!-- generated: cluster -->").unwrap();
        let (_, after) = rest.split_once("<!-- end -->").unwrap();
        assert!(page.starts_with(before) && page.ends_with(after));
    }

    #[test]
    fn an_incomplete_table_or_chart_changes_no_page() {
        let cases = [
            ("keys/get", "keys/set"),
            ("saas/cold", "saas/cold"),
            ("latency/tenants", "throughput/pipelined"),
        ];
        for (measured, missing) in cases {
            let runs = [(Broker::Tanda, vec![vec![1.0]])];
            let results = Results {
                workloads: [(measured.to_owned(), runs.into())].into(),
                ..Results::default()
            };
            let error = write(&results, Path::new("missing")).unwrap_err();
            assert!(error.to_string().contains(missing), "{error}");
        }
    }

    #[test]
    fn a_failed_workload_keeps_only_its_table_from_the_page() {
        let mut results = Results::default();
        for (name, workload) in SECTIONS.iter().flat_map(Section::named) {
            let runs = workload.brokers.iter().map(|it| (*it, Vec::new()));
            results.workloads.insert(name, runs.collect());
        }
        results.workloads.remove("keys/get");
        let (complete, missing) = complete_part(&results);
        assert_eq!(Vec::from_iter(missing), ["keys/get"]);
        assert!(
            SECTIONS
                .iter()
                .all(|it| complete.covers(it) == (it.name != "keys"))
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
