//! A minimal topology model: lists with linear search.

use std::collections::BTreeSet;

pub(crate) const HASH: &str = "x-consistent-hash";
pub(crate) const RANDOM: &str = "x-local-random";

/// A binding: source, destination (a queue or an exchange), key, number of its arguments.
pub(crate) type Binding = (String, String, String, u8);

#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    pub(crate) name: String,
    /// The type that it routes as.
    pub(crate) kind: &'static str,
    pub(crate) is_delayed: bool,
    pub(crate) durable: bool,
    pub(crate) auto_delete: bool,
    pub(crate) alternate: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    pub(crate) exchanges: Vec<Exchange>,
    pub(crate) bindings: BTreeSet<Binding>,
    pub(crate) queues: BTreeSet<String>,
    pub(crate) watches: Vec<Watch>,
}

#[derive(Clone, Debug)]
pub(crate) struct Watch {
    pub(crate) token: u32,
    pub(crate) exchange: String,
    pub(crate) pattern: String,
    pub(crate) buffer: u32,
    pub(crate) under_way: u32,
    pub(crate) dropped: u64,
}

impl Model {
    pub(crate) fn exchange(&self, name: &str) -> Option<&Exchange> {
        self.exchanges.iter().find(|it| it.name == name)
    }

    fn is_there(&self, name: &str) -> bool {
        self.queues.contains(name) || self.exchange(name).is_some()
    }

    /// Returns true on success.
    pub(crate) fn bind(&mut self, binding: Binding) -> bool {
        let suits = self.exchange(&binding.0).is_some_and(|it| match it.kind {
            HASH => binding.2.parse::<u8>().is_ok(),
            RANDOM => binding.2.is_empty() && self.queues.contains(&binding.1),
            _ => true,
        });
        let can = suits && self.is_there(&binding.1);
        if can {
            self.bindings.insert(binding);
        }
        can
    }

    pub(crate) fn unbind(&mut self, binding: &Binding) {
        if self.bindings.remove(binding) {
            self.lost_one(&binding.0);
        }
    }

    pub(crate) fn delete_exchange(&mut self, name: &str) {
        self.exchanges.retain(|it| it.name != name);
        self.bindings.retain(|it| it.0 != name);
        self.watches.retain(|it| it.exchange != name);
        self.forget(name);
    }

    pub(crate) fn delete_queue(&mut self, name: &str) {
        self.queues.remove(name);
        self.forget(name);
    }

    /// Removes the bindings to a destination.
    fn forget(&mut self, destination: &str) {
        let led = self.bindings.iter().filter(|it| it.1 == destination);
        let sources: BTreeSet<_> = led.map(|it| it.0.clone()).collect();
        self.bindings.retain(|it| it.1 != destination);
        for source in sources {
            self.lost_one(&source);
        }
    }

    /// Applies auto-delete after an exchange lost a binding.
    fn lost_one(&mut self, name: &str) {
        let goes = self.exchange(name).is_some_and(|it| it.auto_delete);
        if goes && !self.bindings.iter().any(|it| it.0 == name) {
            self.delete_exchange(name);
        }
    }

    pub(crate) fn restart(&mut self) {
        let exchanges = self.exchanges.clone();
        let is_kept = |name: &str| {
            let exchange = exchanges.iter().find(|it| it.name == name);
            exchange.is_none_or(|it| it.durable)
        };
        self.bindings.retain(|it| is_kept(&it.0) && is_kept(&it.1));
        self.exchanges.retain(|it| it.durable);
        self.watches.clear();
    }

    /// Offers a message to the matched watches. Returns the token and earlier drop count of each
    /// that accepts it.
    pub(crate) fn tell(&mut self, seen: &BTreeSet<u32>) -> Vec<(u32, u64)> {
        let mut told = Vec::new();
        self.watches.sort_by_key(|it| it.token);
        for watch in self
            .watches
            .iter_mut()
            .filter(|it| seen.contains(&it.token))
        {
            if watch.under_way < watch.buffer {
                watch.under_way += 1;
                told.push((watch.token, core::mem::take(&mut watch.dropped)));
            } else {
                watch.dropped += 1;
            }
        }
        told
    }

    /// The queues and watches that a message reaches. Headers are `("h", n)` for each of `headers`.
    /// Where an exchange selects one destination, the next digit of `choice` decides.
    pub(crate) fn route(
        &self,
        exchange: &str,
        key: &str,
        headers: &[u8],
        mut choice: usize,
    ) -> (BTreeSet<String>, BTreeSet<u32>) {
        let (mut found, mut watched) = (BTreeSet::new(), BTreeSet::new());
        let mut seen: Vec<String> = vec![exchange.to_owned()];
        let mut at = 0;
        while let Some(name) = seen.get(at).cloned() {
            at += 1;
            let Some(exchange) = self.exchange(&name) else {
                continue;
            };
            let from_here = self.bindings.iter().filter(|it| it.0 == name);
            let mut to: Vec<_> = from_here
                .filter(|it| match exchange.kind {
                    "direct" => it.2 == key,
                    "fanout" | HASH | RANDOM => true,
                    "topic" => topic(&words(&it.2), &words(key)),
                    _ => headers_match(it.3, headers),
                })
                .map(|it| it.1.clone())
                .collect();
            if [HASH, RANDOM].contains(&exchange.kind) && !to.is_empty() {
                let count = to.len();
                to = vec![to.swap_remove(choice % count)];
                choice /= count;
            }
            let here = self.watches.iter().filter(|it| it.exchange == name);
            let here = here.filter(|it| topic(&words(&it.pattern), &words(key)));
            let here: Vec<_> = here.map(|it| it.token).collect();
            watched.extend(&here);
            if to.is_empty() && here.is_empty() {
                seen.extend(exchange.alternate.clone().filter(|it| !seen.contains(it)));
            }
            for to in to {
                if self.queues.contains(&to) {
                    found.insert(to);
                } else if !seen.contains(&to) {
                    seen.push(to);
                }
            }
        }
        (found, watched)
    }
}

/// Whether argument set number `arguments` matches a message with the given subset of headers 1 and
/// 2.
pub(crate) fn headers_match(arguments: u8, headers: &[u8]) -> bool {
    match arguments {
        0 => true,
        1 | 2 => headers.contains(&arguments),
        3 => headers.len() == 2,
        4 => !headers.is_empty(),
        _ => false,
    }
}

fn words(key: &str) -> Vec<&str> {
    if key.is_empty() {
        return Vec::new();
    }
    key.split('.').collect()
}

fn topic(pattern: &[&str], key: &[&str]) -> bool {
    match (pattern.split_first(), key.split_first()) {
        (None, None) => true,
        (Some((&"#", rest)), _) => (0..=key.len()).any(|n| topic(rest, &key[n..])),
        (Some((&word, rest)), Some((&first, key))) => {
            (word == "*" || word == first) && topic(rest, key)
        }
        _ => false,
    }
}
