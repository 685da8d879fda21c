//! `tanda queue show`.

use clap::Args;
use serde_json::{Value, json};
use tanda_api::controls::{Controls, Cooldown, Pause};
use tanda_api::explain::{Explanation, Finding, Severity};
use tanda_api::queue::{
    Config, Demand, Details, Fairness, FairnessKey, Script, Stats, ThrottleCounts,
};
use tanda_client::admin::ThrottleSummary;
use tanda_text::durations;

use super::{declaration::Declaration, explain, ledger};
use crate::{
    connect::{Target, decode, queue_path},
    failure::Failure,
    output::Output,
    resources::{
        effective_settings::Effective,
        health,
        throttles::{limits, summaries, summary_json},
        times,
    },
    text::{Table, counted, grouped, key_parts, note, printable, timestamps},
};

/// Maximum number of fairness keys in the table; `--json` lists all.
const KEYS_SHOWN: usize = 20;

#[derive(Args, Debug)]
pub(crate) struct ShowArgs {
    /// Queue or dead-letter queue name
    name: String,
    /// Also print the queue's scripts
    #[arg(long)]
    show_scripts: bool,
}

pub(super) async fn run(args: ShowArgs, mut target: Target) -> Result<(), Failure> {
    let name = args.name;
    let vhost = target.take_vhost();
    let path = queue_path(vhost.as_deref(), &name);
    let api = target.http()?;
    let mut response = api.read(&path).await?;
    let details: Details = decode(&response)?;
    let declaration = Declaration::read(&api, &details.vhost, &name).await?;
    let settings = Effective::read(&api, &path).await?;
    let controls = api.read(&format!("{path}/controls")).await?;
    let mut stats_path = format!("{}/stats", queue_path(Some(&details.vhost), &name));
    if !target.json {
        // Half of these are the tenants with the most waiting jobs.
        stats_path = format!("{stats_path}?top={}", 2 * KEYS_SHOWN);
    }
    let stats: Stats = decode(&api.read(&stats_path).await?)?;
    let times = times::read(&api, &format!("{path}/times")).await?;
    let throttles = summaries(&stats.throttles);
    let mut keys = stats.fairness_keys;
    keys.retain(|it| it.pending > 0);
    keys.sort_by(|a, b| b.pending.cmp(&a.pending).then_with(|| a.key.cmp(&b.key)));
    let mut out = Output::new();
    if target.json {
        if let Some(fields) = response.as_object_mut() {
            fields.extend(declaration.0);
            fields.insert("settings".to_owned(), json!(settings.0.settings));
            fields.extend(times.map(|it| ("times".to_owned(), it)));
            fields.insert("controls".to_owned(), controls);
            let keys = keys.iter().map(key_json).collect();
            fields.insert("fairness_keys".to_owned(), keys);
            let throttles = throttles
                .iter()
                .map(|it| summary_json(&it.0, &it.1))
                .collect();
            fields.insert("throttles".to_owned(), throttles);
        }
        out.document(&response)?;
        return out.flush();
    }
    match api.read_and_warn(&format!("{path}/explain")).await {
        Ok(it) => print_problems(&mut out, &decode(&it)?)?,
        Err(error) => note(format_args!("warning: problems are not shown: {error}")),
    }
    for (label, value) in facts(&details).into_iter().chain(declaration.rows()) {
        out.field(label, value)?;
    }
    out.section(&settings.table())?;
    if let Some(ledger) = &details.ledger {
        out.section(&ledger::table(ledger))?;
    }
    if let Some(it) = &times {
        times::print_queue(&mut out, &decode(it)?)?;
    }
    let controls = decode(&controls)?;
    print_controls(&mut out, &controls)?;
    print_cooldowns(&mut out, &controls)?;
    out.section(&throttles_table(&throttles))?;
    print_keys(
        &mut out,
        &keys_table(&keys, stats.fairness.as_ref()),
        usize::try_from(stats.counts.active_fairness_keys).unwrap_or(usize::MAX),
    )?;
    if args.show_scripts {
        for (hook, script) in hooks(&details.config) {
            if let Some(Script { text, .. }) = script {
                out.lines(&format!("\n--- {hook}\n{text}"))?;
            }
        }
    }
    out.flush()
}

/// Only `queue explain` also lists what needs no action.
fn print_problems(out: &mut Output, explained: &Explanation) -> Result<(), Failure> {
    let findings = explained.findings.iter();
    let is_problem = |it: &&Finding| !matches!(it.severity, Severity::Ok | Severity::Info);
    for finding in findings.filter(is_problem) {
        explain::print_finding(out, finding)?;
        out.line("")?;
    }
    Ok(())
}

fn print_controls(out: &mut Output, controls: &Controls) -> Result<(), Failure> {
    let until = |it: Pause| {
        format!(
            "until {}",
            it.ends_at_ms
                .map_or_else(|| "resumed".to_owned(), timestamps::utc)
        )
    };
    if controls.pause.is_some() || controls.messages_held > 0 {
        let paused = controls.pause.map_or_else(|| "no".to_owned(), until);
        out.line("")?;
        out.field("queue paused", paused)?;
        out.field("ready but held", grouped(controls.messages_held))?;
    }
    let mut keys: Vec<_> = controls.fairness_keys.iter().collect();
    keys.retain(|it| it.pause.is_some() || it.max_in_flight.or(it.weight).is_some());
    keys.sort_by_key(|it| (it.pause.is_none(), it.limit.or(it.weight).is_none()));

    let mut table = Table::new(&["TENANT", "PAUSED"], &["IN FLIGHT", "LIMIT", "OWN WEIGHT"]);
    let number = |it: Option<u32>| it.map_or_else(|| "-".to_owned(), |it| grouped(it.into()));
    for key in keys.iter().take(KEYS_SHOWN) {
        let paused = key.pause.map_or_else(|| "no".to_owned(), until);
        table.row([
            key_name(&key.key),
            paused,
            grouped(key.in_flight),
            number(key.max_in_flight),
            number(key.weight),
        ]);
    }
    print_keys(out, &table, keys.len())
}

fn print_cooldowns(out: &mut Output, controls: &Controls) -> Result<(), Failure> {
    let keys = controls.fairness_keys.iter();
    let keys: Vec<_> = keys
        .filter_map(|it| Some((&it.key, it.cooldown.as_ref()?)))
        .collect();
    let mut table = Table::new(&["TENANT", "COOLDOWN", "LAST ERROR"], &["FAILURES"]);
    for (
        key,
        Cooldown {
            remaining_ms,
            failures,
            error,
            ..
        },
    ) in keys.iter().take(KEYS_SHOWN)
    {
        let remaining = match remaining_ms {
            0 => "on trial".to_owned(),
            ms => format!("{} left", durations::rough(*ms)),
        };
        let error = error.as_deref().unwrap_or("(needs the read permission)");
        table.row([
            key_name(key),
            remaining,
            error.to_owned(),
            grouped((*failures).into()),
        ]);
    }
    print_keys(out, &table, keys.len())
}

/// Prints a table with the first of `count` fairness keys.
fn print_keys(out: &mut Output, table: &Table, count: usize) -> Result<(), Failure> {
    out.section(table)?;
    if count > KEYS_SHOWN {
        let more = counted((count - KEYS_SHOWN) as u64, "more tenant");
        out.line(format_args!("and {more}; --json lists all"))?;
    }
    Ok(())
}

fn key_name(key: &str) -> String {
    match key {
        "" => "(none)".to_owned(),
        key => printable(key.as_bytes()),
    }
}

const fn hooks(config: &Config) -> [(&'static str, Option<&Script>); 2] {
    [
        ("on_enqueue", config.on_enqueue.as_ref()),
        ("on_failure", config.on_failure.as_ref()),
    ]
}

/// A script's size and SHA-256 prefix, for comparison with `sha256sum`.
fn script(script: &Script) -> String {
    let hash = script.sha256.get(..HASH_SHOWN).unwrap_or(&script.sha256);
    format!("{}, sha256 {hash}", counted(script.bytes, "byte"))
}

const HASH_SHOWN: usize = 12;

fn throttles_table(throttles: &[(ThrottleSummary, ThrottleCounts)]) -> Table {
    let mut table = Table::new(&["THROTTLE", "AT MOST", "FOR EACH"], &["DECLARED BY"]);
    for (throttle, counts) in throttles {
        table.row([
            printable(throttle.name.as_bytes()),
            limits(throttle, counts),
            key_parts::shown(&throttle.key),
            grouped(u64::from(throttle.declaring_subscribers)),
        ]);
    }
    table
}

fn key_json(key: &FairnessKey) -> Value {
    json!({
        "key": key.key,
        "pending": key.pending,
        "weight": key.weight,
        "deficit": key.deficit,
        "received_share": key.received_share,
        "due_share": key.due_share,
    })
}

fn keys_table(keys: &[FairnessKey], unit: Option<&Fairness>) -> Table {
    let received = match unit {
        Some(Fairness::Time) => "WORKER TIME",
        Some(Fairness::Cost) => "COST",
        Some(Fairness::Deliveries | Fairness::Other(_)) | None => "DELIVERIES",
    };
    let mut table = Table::new(&["TENANT"], &["WAITING", "WEIGHT", received, "DUE"]);
    let percent =
        |it: Option<f64>| it.map_or_else(|| "-".to_owned(), |it| format!("{:.1}%", 100.0 * it));
    for key in keys.iter().take(KEYS_SHOWN) {
        table.row([
            key_name(&key.key),
            grouped(key.pending),
            grouped(key.weight.into()),
            percent(key.received_share),
            percent(key.due_share),
        ]);
    }
    table
}

/// The labelled fields to print, in order. Fields missing from the response are omitted.
fn facts(details: &Details) -> Vec<(&'static str, String)> {
    let Details { counts, config, .. } = details;
    let count = |count: u64| Some(grouped(count));
    // Hidden when zero, which they are for most queues.
    let some = |count: u64| (count > 0).then(|| grouped(count));
    let list = [
        ("queue", Some(details.name.clone())),
        ("id", Some(details.id.clone())),
        ("dead-letter queue", details.dead_letter_queue.clone()),
        ("dead letters of", details.parent.clone()),
        ("waiting", count(counts.depth)),
        ("  ready", count(counts.ready)),
        ("  delayed", count(counts.delayed)),
        ("  throttled", some(counts.throttled)),
        ("  waiting for order", count(counts.behind + counts.stopped)),
        ("    after parked", some(counts.stopped)),
        ("  parked", some(counts.unclassified)),
        (
            "  oldest parked",
            counts.oldest_unclassified_at_ms.map(timestamps::utc),
        ),
        ("in flight", count(counts.in_flight)),
        ("demand", details.demand.map(demand)),
        ("bytes", count(counts.bytes)),
        ("consumers", count(counts.active_consumers.into())),
        ("remembered keys", count(counts.remembered_keys)),
        ("schedules", details.schedules.and_then(some)),
        ("on_enqueue", config.on_enqueue.as_ref().map(script)),
        ("on_failure", config.on_failure.as_ref().map(script)),
        ("broker low on", low_on(details)),
    ];
    let known = |(label, value): (&'static str, Option<String>)| Some((label, value?));
    list.into_iter().filter_map(known).collect()
}

fn demand(demand: Demand) -> String {
    let bound = if demand.exact { "" } else { "at most " };
    format!("{bound}{}", grouped(demand.demand))
}

/// The active resource alarms, which block publishers.
fn low_on(details: &Details) -> Option<String> {
    let names = health::alarms(&details.alarms);
    (!names.is_empty()).then(|| format!("{names}: AMQP and FireMQ publishers are blocked"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rows that differ from those of an empty response.
    fn changed_facts(details: &Details) -> Vec<(&'static str, String)> {
        let defaults = facts(&Details::default());
        let mut rows = facts(details);
        rows.retain(|row| !defaults.contains(row));
        rows
    }

    #[test]
    fn scripts_are_shown_by_size_and_hash() {
        let details = json!({
            "counts": {"unclassified": 2, "throttled": 0, "oldest_unclassified_at_ms": 1},
            "config": {
                "on_enqueue": {"bytes": 1_234, "sha256": "0123456789abcdef", "text": "x = 1\n"},
                "on_failure": null,
            },
            "alarms": ["memory", "disk"],
        });
        let details: Details = decode(&details).unwrap();
        assert_eq!(
            changed_facts(&details),
            [
                ("  parked", "2".to_owned()),
                ("  oldest parked", "1970-01-01 00:00:00.001 UTC".to_owned()),
                ("on_enqueue", "1,234 bytes, sha256 0123456789ab".to_owned()),
                (
                    "broker low on",
                    "memory and disk: AMQP and FireMQ publishers are blocked".to_owned()
                ),
            ]
        );
        assert!(
            facts(&details)
                .iter()
                .all(|(label, _)| !["  throttled", "on_failure"].contains(label))
        );
        let texts = hooks(&details.config).map(|(hook, it)| (hook, it.map(|it| &*it.text)));
        assert_eq!(
            texts,
            [("on_enqueue", Some("x = 1\n")), ("on_failure", None)]
        );
    }
}
