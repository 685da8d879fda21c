//! The commands of a client that speaks the published dialect. Its keys behave like the counters
//! and lists of Tanda's dialect, so the responses are translated and checked like theirs.

use super::line::{Connection, field, number, text};
use super::{Pending, blobs, cancel, fresh};
use crate::history::amaquet::{Amaquet, DECLARED_COUNTERS, DECLARED_LIST, Presence};
use crate::random::Random;

pub(super) fn act(line: &mut Connection, amaquet: &mut Amaquet, random: &mut Random) {
    let [multiset, event_log] = DECLARED_COUNTERS;
    match random.below(13) {
        0..=1 => {
            let key = random.pick(&[multiset, event_log, DECLARED_LIST]).copied();
            // Each key is named after its type.
            let key = key.unwrap_or(DECLARED_LIST);
            let arguments = format!(r#""key":"{key}","type":"{key}","nx":true"#);
            line.command(
                Pending::Other,
                "CREATE",
                &format!(r#""args":{{{arguments}}}"#),
            );
        }
        2..=3 => add(line, amaquet, multiset, "ADD"),
        4..=5 => add(line, amaquet, event_log, "APPEND"),
        6..=8 => {
            let (list, item) = (DECLARED_LIST, fresh(line));
            let listed = amaquet.lists.entry(list).or_default();
            listed.items.insert(item.clone(), Presence::Maybe);
            let items = vec![item.clone()];
            operate(line, Pending::Push { list, items }, list, "ENQUEUE", &item);
        }
        9..=10 => {
            let (list, waits) = (DECLARED_LIST, true);
            operate(line, Pending::Pop { list, waits }, list, "DEQUEUE", "");
        }
        11 => blobs::upload(line, amaquet),
        _ => cancel(line, random),
    }
}

/// The response as Tanda's dialect would give it.
pub(super) fn translate(asked: &Pending, answer: Result<String, String>) -> Result<String, String> {
    match (asked, answer) {
        (Pending::Add { .. }, Ok(result)) => {
            let sequence = number(&result, "sequence").map(|it| it.to_string());
            Ok(format!(r#"{{"value":{}}}"#, sequence.unwrap_or(result)))
        }
        (Pending::Pop { .. }, Ok(result)) if field(&result, "value").is_some() => {
            let item = text(&result, "value").unwrap_or_default();
            Ok(format!(r#"{{"value":{}}}"#, super::payload(&item)))
        }
        (Pending::Set { .. }, Ok(results)) if !blobs::is_committed(&results) => {
            Err("INTERNAL".to_owned())
        }
        (_, Ok(result)) => Ok(result),
        (asked, Err(code)) => Err(match (asked, code.as_str()) {
            (Pending::Add { floor: 0, .. } | Pending::Push { .. }, "NOT_FOUND")
            | (_, "BUSY" | "MEMORY_LIMIT") => "OVERLOADED".to_owned(),
            (_, "ERROR") => "INTERNAL".to_owned(),
            _ => code,
        }),
    }
}

fn add(line: &mut Connection, amaquet: &mut Amaquet, key: &'static str, operation: &str) {
    let added = amaquet.added.entry(key).or_default();
    added.issued += 1;
    let floor = added.floor;
    operate(line, Pending::Add { key, floor }, key, operation, "x");
}

fn operate(line: &mut Connection, asked: Pending, key: &str, operation: &str, item: &str) {
    let value = format!(r#"{{"type":"utf8_string","value":"{item}"}}"#);
    let arguments = format!(r#""value":{value},"payload":{value},"event_type":"e""#);
    let arguments = format!(r#""key":"{key}","operation":"{operation}","args":{{{arguments}}}"#);
    line.command(asked, "OP", &format!(r#""args":{{{arguments}}}"#));
}
