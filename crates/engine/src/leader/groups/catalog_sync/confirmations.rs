//! Grants policy leases, and holds the reply to a change until each data group has applied it or
//! lost its lease ([ADR 28](../../../../../../docs/development/adr/0028-policy-leases.md)).

use std::collections::{BTreeMap, VecDeque};

use tanda_model::{AdminReply, GroupId, Millis, NODE_LEASE_MS, ReplyTo};

use crate::leader::context::Cx;
use crate::leader::policy::lease::LEASE_MS;

/// How long a group that lacks a change can still renew its lease.
const LAG_MS_MAX: u64 = 1_000;
/// The allowance for a data leader's slower clock.
const DRIFT_MS: u64 = 200;
/// How long a reply waits in an engine without policy leases.
const UNLEASED_WAIT_MS: u64 = 2_000;

/// Versions are those of `SharedChanges`, which each meta leader counts from 0.
#[derive(Debug)]
pub(crate) struct Confirmations {
    groups: BTreeMap<GroupId, LeaseHolder>,
    held: VecDeque<HeldReply>,
    /// The version of the last change that was confirmed to a client.
    confirmed: u64,
    /// When the leases of earlier leaders end.
    inherited_until: Millis,
    /// When the first reply is due unless a group answers.
    due_at: Option<Millis>,
}

#[derive(Clone, Copy, Debug, Default)]
struct LeaseHolder {
    /// The group has committed this version, so its later leaders have it too.
    applied: Option<u64>,
    leased_until: Millis,
}

#[derive(Debug)]
struct HeldReply {
    since: Millis,
    version: u64,
    to: ReplyTo,
    reply: AdminReply,
}

impl Confirmations {
    pub(crate) const fn new(now: Millis) -> Self {
        Self {
            groups: BTreeMap::new(),
            held: VecDeque::new(),
            confirmed: 0,
            // A node sends requests to a deposed leader until its node lease ends.
            inherited_until: now.after_ms(NODE_LEASE_MS + LEASE_MS + DRIFT_MS),
            due_at: None,
        }
    }

    pub(crate) fn hold(&mut self, since: Millis, version: u64, to: ReplyTo, reply: AdminReply) {
        self.held.push_back(HeldReply {
            since,
            version,
            to,
            reply,
        });
        self.due_at = Some(since);
    }

    pub(super) const fn next_time(&self) -> Option<Millis> {
        self.due_at
    }

    pub(super) fn on_applied(&mut self, group: GroupId, version: u64) {
        let holder = self.groups.entry(group).or_default();
        holder.applied = holder.applied.max(Some(version));
    }

    /// Returns whether the group gets a lease. A change that takes long to apply delays its own
    /// reply, as on a single node, and not the group's queues.
    pub(crate) fn renew(&mut self, now: Millis, group: GroupId, is_applying: bool) -> bool {
        let is_overdue = |it: &&HeldReply| !is_applying && it.since.after_ms(LAG_MS_MAX) <= now;
        let overdue = self.held.iter().rfind(is_overdue);
        let required = overdue.map_or(self.confirmed, |it| it.version);
        let holder = self.groups.entry(group).or_default();
        let is_granted = holder.applied >= Some(required);
        if is_granted {
            holder.leased_until = now.after_ms(LEASE_MS + DRIFT_MS);
        }
        is_granted
    }

    /// Sends the replies that no longer wait for any of `groups`.
    pub(super) fn release(
        &mut self,
        cx: &mut Cx<'_>,
        groups: impl Iterator<Item = GroupId> + Clone,
        has_leases: bool,
    ) {
        loop {
            self.due_at = self.held.front().map(|first| {
                let holders = groups
                    .clone()
                    .map(|it| self.groups.get(&it).copied().unwrap_or_default());
                let lagging = holders.filter(|it| it.applied < Some(first.version));
                let ends = lagging.map(|it| match has_leases {
                    true => it.leased_until.max(self.inherited_until),
                    false => first.since.after_ms(UNLEASED_WAIT_MS),
                });
                ends.max().unwrap_or(cx.now)
            });
            let Some(first) = self.held.pop_front_if(|_| self.due_at <= Some(cx.now)) else {
                return;
            };
            self.confirmed = first.version;
            cx.answer(first.to, first.reply);
        }
    }
}
