//! A confirmed message stays until it is acknowledged, or a later one of its group and fairness
//! key replaces it. No delivered message is replaced. Under one leader, a burst is due within
//! `debounce-max`, and a group has one message in flight.

use std::collections::BTreeMap;

use tanda_model::{MessageId, Millis};

use super::Found;
use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::History;
use crate::history::timing::{Lease, Message, TimingHistory};
use crate::invariants::one_per_group::have_no_order;

pub(crate) const NAME: &str = "debounce keeps the latest message";

pub(super) fn on_lease(history: &TimingHistory, lease: &Lease) -> Check {
    let group = lease.message.group;
    let mut others = history
        .leases_at(lease.start)
        .filter(|it| it.tag != lease.tag);
    let other = others.find(|it| group.is_some() && it.message.group == group);
    ensure(other.is_none(), NAME, || {
        format!("{lease:?} and {other:?} are in flight together")
    })
}

pub(super) fn when_listed(
    run: &History,
    history: &TimingHistory,
    since: u64,
    found: &Found<'_>,
) -> Check {
    let mut groups = BTreeMap::<Option<u64>, Vec<Stored<'_>>>::new();
    for (&tag, message) in &history.messages {
        let listed = found.get(&tag).map(|it| it.id);
        let is_gone = listed.is_none() && !message.is_acked;
        let stored = listed.or(message.id).map(|id| Stored {
            tag,
            id,
            message,
            is_gone,
        });
        groups.entry(message.group).or_default().extend(stored);
    }
    for mut messages in groups.into_values() {
        messages.sort_by_key(|it| it.id.0);
        let group = Group {
            run,
            history,
            messages,
        };
        for it in &group.messages {
            let is_confirmed = it.message.confirmed_at.is_some_and(|at| at <= since);
            if it.is_gone && is_confirmed && !it.message.is_transient {
                group.check_replaced(it)?;
            }
            let due = found
                .get(&it.tag)
                .and_then(|listed| history.first_due(it.tag, listed));
            if let Some(due) = due.filter(|_| it.message.group.is_some()) {
                group.check_due(it, due)?;
            }
        }
    }
    Ok(())
}

/// A message whose ID is known.
#[derive(Debug)]
struct Stored<'a> {
    tag: u64,
    id: MessageId,
    message: &'a Message,
    /// The message is not listed, and was not acknowledged.
    is_gone: bool,
}

impl Stored<'_> {
    /// Whether the message is persistent, and has the other's fairness key.
    fn is_persistent_peer_of(&self, other: &Self) -> bool {
        !self.message.is_transient && self.message.key == other.message.key
    }
}

struct Group<'a> {
    run: &'a History,
    history: &'a TimingHistory,
    /// By ID.
    messages: Vec<Stored<'a>>,
}

impl Group<'_> {
    fn check_replaced(&self, old: &Stored<'_>) -> Check {
        self.run.checks.skips(Skippable::TIMING_REPLACEMENTS, false);
        // If the group's last message is in a page, the one before it may be replaced.
        let mut later = self.messages.iter().filter(|it| {
            let is_later = it.id.0 > old.id.0 || have_no_order(it.id.0, old.id.0);
            is_later && it.tag != old.tag && it.is_persistent_peer_of(old)
        });
        let has_successor = later.clone().any(|it| !it.is_gone);
        ensure(has_successor && old.message.group.is_some(), NAME, || {
            format!("{old:?} is gone without a successor")
        })?;
        let leases = self.history.leases.iter().filter(|it| it.tag == old.tag);
        let Some(lease) = leases.max_by_key(|it| it.start) else {
            return Ok(());
        };
        // Only the leader that has postponed a message knows that it was delivered.
        let replaced_by = later
            .next_back()
            .map_or(Millis::NEVER, |it| it.id.enqueued_at());
        let changed = self.run.leaders.last_change(replaced_by);
        let is_forgotten = self.history.settlements_of(old.tag).any(|it| {
            it.postponed_until().is_some() && !it.precedes(lease.start) && it.sent <= changed
        });
        ensure(is_forgotten && lease.deliveries == 1, NAME, || {
            format!("{old:?} was replaced after {lease:?}")
        })
    }

    fn check_due(&self, new: &Stored<'_>, due: Millis) -> Check {
        let (stored, rule) = (new.id.enqueued_at(), self.history.debounce);
        let since = self.run.leaders.last_change(stored);
        let earlier = self.messages.iter().rev().filter(|it| it.id.0 < new.id.0);
        // On a single node, a transient message replaces no persistent one.
        let may_replace = !new.message.is_transient || self.run.leaders.exist;
        // A later message leaves one that is in a page, and may replace those before it.
        let mut later = self.messages.iter().filter(|it| it.id.0 > new.id.0);
        let may_replace = may_replace && !later.any(|it| it.is_persistent_peer_of(new));
        let burst = earlier.take_while(|it| {
            may_replace
                && it.is_gone
                && it.is_persistent_peer_of(new)
                && it.id.enqueued_at() > since
        });
        let began = burst.last().map_or(stored, |it| it.id.enqueued_at());
        let (quiet, latest) = (stored.after_ms(rule.wait_ms), began.after_ms(rule.max_ms));
        self.run
            .checks
            .skips(Skippable::TIMING_BURSTS, began == stored);
        let own = new.message.own_due(self.run, new.id);
        let expected = *own.start()..=quiet.min(latest).max(*own.end());
        ensure(expected.contains(&due), NAME, || {
            format!("{new:?} of a burst from {began:?} is due at {due:?}, not within {expected:?}")
        })
    }
}
