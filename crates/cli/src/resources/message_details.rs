//! Prints one message with its outcome and its history.

use tanda_api::message::{MessageDetails, MessageHistory};

use super::messages;
use crate::text::{Table, counted, timestamps::utc};

pub(crate) fn describe(details: &MessageDetails) -> Vec<String> {
    let MessageDetails { id, queue, .. } = details;
    let mut lines = vec![format!("{id}  no longer in {queue}")];
    if let Some(message) = &details.message {
        lines = messages::lines(message);
        lines.insert(1, format!("  {:<13} {queue}", "queue"));
    }
    if let Some(key) = &details.idempotency_key {
        lines.insert(1, format!("  {:<13} {key}", "key"));
    }
    if let Some(it) = &details.outcome {
        lines.push(format!("{} at {}: {}", it.kind, utc(it.at_ms), it.summary));
    }
    lines.push(String::new());
    lines.extend(timeline(&details.history));
    lines
}

fn timeline(history: &MessageHistory) -> Vec<String> {
    let Some(since) = history.since_ms.map(utc) else {
        return vec!["the queue's history is off".to_owned()];
    };
    if history.events.is_empty() {
        return vec![format!("no recorded events since {since}")];
    }
    let mut title = format!("history since {since}");
    if history.omitted > 0 {
        title.push_str(&format!(
            ", without {}",
            counted(history.omitted, "older event")
        ));
    }
    let mut table = Table::new(&["TIME", "EVENT", "ATTEMPT", "CONSUMER", "ERROR"], &[]);
    for entry in &history.events {
        let reason = entry
            .reason
            .as_ref()
            .map(|it| format!(" ({it})"))
            .unwrap_or_default();
        let consumer = match (&entry.consumer, &entry.connection) {
            (Some(tag), Some(connection)) => format!("{tag} ({connection})"),
            (Some(name), None) | (None, Some(name)) => name.clone(),
            (None, None) => "-".to_owned(),
        };
        let (event, error) = (
            format!("{}{reason}", entry.event),
            entry.error.clone().unwrap_or_default(),
        );
        table.row([
            utc(entry.at_ms),
            event,
            entry.attempt.to_string(),
            consumer,
            error,
        ]);
    }
    [vec![title], table.lines()].concat()
}
