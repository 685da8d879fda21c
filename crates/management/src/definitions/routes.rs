//! The dead-letter routes of a document that its refused entries leave incomplete.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde_json::Value;
use tanda_model::Destination;

use super::{Definitions, InVhost};
use crate::arguments;

/// The exchanges and queues that would not receive or route messages as the document describes.
#[derive(Debug, Default)]
pub(super) struct BrokenRoutes {
    broken: BTreeSet<InVhost<Destination>>,
    /// The exchanges that route to each exchange.
    sources: BTreeMap<InVhost<Destination>, Vec<String>>,
    /// For each virtual host, the queues with a dead-letter argument, and its destination.
    declared: BTreeMap<String, Vec<(String, Destination)>>,
}

impl BrokenRoutes {
    pub(super) fn of(definitions: &Definitions) -> Self {
        let mut routes = Self::default();
        let mut link = |vhost: &String, source: &String, to| {
            routes
                .sources
                .entry((vhost.clone(), to))
                .or_default()
                .push(source.clone());
        };
        for (vhost, it) in definitions.bindings.iter().map(|it| &it.value) {
            // A binding to a missing queue fails by itself.
            if matches!(it.destination, Destination::Exchange(_)) {
                link(vhost, &it.source, it.destination.clone());
            }
        }
        for (vhost, it) in definitions.exchanges.iter().map(|it| &it.value) {
            if let Some(name) = text(&arguments::decode(&it.args), "alternate-exchange") {
                link(vhost, &it.name, Destination::Exchange(name));
            }
        }
        for (vhost, queue) in definitions.queues.iter().map(|it| &it.value) {
            for (name, arguments) in queue.arguments() {
                let targets =
                    dead_letter_destinations(&arguments, "x-").map(|to| (name.clone(), to));
                routes
                    .declared
                    .entry(vhost.clone())
                    .or_default()
                    .extend(targets);
            }
        }
        for object in &definitions.failed.topology {
            routes.add(object.clone());
        }
        routes
    }

    /// Adds a refused exchange or queue, or the source of a refused binding.
    pub(super) fn add(&mut self, object: InVhost<Destination>) {
        let mut pending = vec![object];
        while let Some(next) = pending.pop() {
            let sources = self.sources.remove(&next).into_iter().flatten();
            pending.extend(sources.map(|it| (next.0.clone(), Destination::Exchange(it))));
            self.broken.insert(next);
        }
    }

    /// Whether a policy with this definition dead-letters to a broken route.
    pub(super) fn affects(&self, vhost: &str, definition: &Bytes) -> bool {
        dead_letter_destinations(definition, "").any(|to| self.is_broken(vhost, to))
    }

    /// The document's queues whose arguments dead-letter to a broken route.
    pub(super) fn affected_queues(&self, vhost: &str) -> Vec<&str> {
        let all = self.declared.get(vhost).into_iter().flatten();
        all.filter(|(_, to)| self.is_broken(vhost, to.clone()))
            .map(|(name, _)| name.as_str())
            .collect()
    }

    fn is_broken(&self, vhost: &str, to: Destination) -> bool {
        self.broken.contains(&(vhost.to_owned(), to))
    }
}

fn dead_letter_destinations(table: &[u8], prefix: &str) -> impl Iterator<Item = Destination> {
    let table = arguments::decode(table);
    let setting = |name| text(&table, &format!("{prefix}dead-letter-{name}"));
    let routed = match setting("exchange") {
        Some(name) if name.is_empty() => setting("routing-key").map(Destination::Queue),
        name => name.map(Destination::Exchange),
    };
    routed
        .into_iter()
        .chain(setting("queue").map(Destination::Queue))
}

fn text(table: &Value, key: &str) -> Option<String> {
    table.get(key)?.as_str().map(str::to_owned)
}
