//! Policies are not supported. The report names the queues and exchanges that each would affect.

use serde_json::Value;
use tanda_engine::{ExchangeInfo, QueueInfo, QueueKind};

use super::{entry::Entry, report::quote};
use crate::users::Pattern;

/// Maximum number of names in one message.
const NAMES_MAX: usize = 50;

/// A policy or operator policy of a document.
#[derive(Debug)]
pub(super) struct Policy {
    pub(super) vhost: String,
    list: &'static str,
    name: String,
    pattern: Option<String>,
    apply_to: String,
    /// The keys of its definition.
    keys: Vec<String>,
}

impl Policy {
    /// Reads the valid fields, for the report only; the policy is never applied.
    pub(super) fn read(list: &'static str, entry: &mut Entry) -> Self {
        let vhost = entry.peek("vhost").unwrap_or("/").to_owned();
        let name = entry.peek("name").unwrap_or_default().to_owned();
        // An operator policy is exported as a parameter, whose value holds the rule.
        if let Some(Value::Object(rule)) = entry.take("value") {
            *entry = Entry::new(rule);
        }
        let definition = entry.take("definition");
        let keys = definition.iter().filter_map(Value::as_object).flatten();
        Self {
            vhost,
            list,
            name,
            pattern: entry.peek("pattern").map(str::to_owned),
            apply_to: entry.peek("apply-to").unwrap_or("all").to_owned(),
            keys: keys.map(|(key, _)| key.clone()).collect(),
        }
    }

    /// The report's message, given the objects of the policy's virtual host.
    pub(super) fn describe(&self, queues: &[QueueInfo], exchanges: &[ExchangeInfo]) -> String {
        let affected = match self.pattern.as_deref() {
            None => Err("it has no pattern".to_owned()),
            // Unlike in a permission, an empty pattern matches every name.
            Some("") => Pattern::new(".*"),
            Some(pattern) => Pattern::new(pattern),
        };
        let affected = affected.map_or_else(
            |problem| format!("unknown objects ({problem})"),
            |pattern| self.affected(&pattern, queues, exchanges),
        );
        let (list, name, vhost) = (self.list, quote(&self.name), quote(&self.vhost));
        format!(
            "{list} {name} is not supported and is not applied: in virtual host {vhost} it \
             would set {} on {affected}; declare queues and exchanges with these arguments instead",
            quoted(self.keys.iter()).as_deref().unwrap_or("nothing")
        )
    }

    fn affected(
        &self,
        pattern: &Pattern,
        queues: &[QueueInfo],
        exchanges: &[ExchangeInfo],
    ) -> String {
        let applies = |kinds: &[&str]| self.apply_to == "all" || kinds.contains(&&*self.apply_to);
        let queues = queues.iter().filter(|queue| match queue.kind {
            QueueKind::Classic => applies(&["queues", "classic_queues"]),
            QueueKind::Quorum => applies(&["queues", "quorum_queues"]),
        });
        let exchanges = exchanges.iter().filter(|_| applies(&["exchanges"]));
        let matches = |name: &&String| !name.is_empty() && pattern.matches(name);
        let queues = quoted(queues.map(|it| &it.name).filter(matches));
        let exchanges = quoted(exchanges.map(|it| &it.name).filter(matches));
        match (queues, exchanges) {
            (None, None) => "no existing queue or exchange".to_owned(),
            (Some(queues), None) => format!("the queues {queues}"),
            (None, Some(exchanges)) => format!("the exchanges {exchanges}"),
            (Some(queues), Some(exchanges)) => {
                format!("the queues {queues} and the exchanges {exchanges}")
            }
        }
    }
}

/// `"a", "b" and 7 more`; `None` without names.
fn quoted<'a>(mut names: impl Iterator<Item = &'a String>) -> Option<String> {
    let listed = names.by_ref().take(NAMES_MAX);
    let listed: Vec<_> = listed.map(|name| quote(name)).collect();
    match names.count() {
        0 => (!listed.is_empty()).then(|| listed.join(", ")),
        more => Some(format!("{} and {more} more", listed.join(", "))),
    }
}
