//! When a member sends its status, and the counters that it shows to operators.

use tanda_consensus::{Group, TICK_MS};
use tanda_model::{Millis, NodeId};
use tanda_node::NodeStats;
use tanda_wal::Disk;

use super::{Cx, GroupMembership};
use crate::leadership::Leadership;
use crate::network::peers::Status;
use crate::transfer::Received;
use crate::view;

const STATUS_TICKS: u64 = 2;
/// An unchanged status is sent once in each period of this length.
const REPEAT_MS: u64 = 600;
/// The interval while a response waits for the other nodes.
const URGENT_MS: u64 = 5;
/// Upper estimates of the time that starting the engine takes.
const START_MS_PER_PAGE: u64 = 1;
const START_BYTES_PER_MS: u64 = 50 << 10;

#[derive(Debug, Default)]
pub(crate) struct StatusReporter {
    pub(crate) sequence: u64,
    sent_at: Millis,
    due_at: Millis,
    /// The last status without its clocks, and the time from which it is repeated.
    last: Option<(Status, Millis)>,
    /// The term for which the engine's start was announced, and its estimated milliseconds.
    start: (u32, u32),
    /// The newest term whose leader this node has seen.
    led_term: u32,
    pub(crate) leader_changes: u64,
    /// The elections counted before the Raft group was last rebuilt.
    pub(crate) earlier_elections: u64,
    pub(crate) snapshots_received: u64,
}

impl StatusReporter {
    pub(crate) fn report_soon(&mut self) {
        (self.due_at, self.last) = (Millis(0), None);
    }

    pub(super) fn on_snapshot_part(&mut self, received: Received) {
        if received.ended {
            self.report_soon();
        }
        self.snapshots_received += u64::from(received.is_complete);
    }

    /// Schedules the regular status. All members of a node send theirs at the same ticks.
    pub(super) const fn on_tick(&mut self, next_tick: Millis) {
        let is_late = self.sent_at.until(next_tick) > (STATUS_TICKS + 1) * TICK_MS;
        if is_late || (next_tick.0 / TICK_MS).is_multiple_of(STATUS_TICKS) {
            self.due_at = Millis(0);
        }
    }

    pub(crate) const fn next_deadline(&self) -> Millis {
        self.due_at
    }

    /// Whether a status is due, which then counts as sent.
    pub(super) fn take_due(&mut self, now: Millis, is_urgent: bool) -> bool {
        if is_urgent {
            self.due_at = self.due_at.min(self.sent_at.after_ms(URGENT_MS));
        }
        if now < self.due_at {
            return false;
        }
        self.sequence += 1;
        (self.sent_at, self.due_at) = (
            now,
            if is_urgent {
                now.after_ms(URGENT_MS)
            } else {
                Millis::NEVER
            },
        );
        true
    }

    /// Whether the status is unchanged and can be skipped. The first repetition is still sent, in
    /// case a peer missed the change.
    pub(super) fn is_repetition(&mut self, now: Millis, status: &Status) -> bool {
        let content = Status {
            sequence: 0,
            clock: Millis(0),
            engine_clock: status.engine_clock.map(|(term, _)| (term, Millis(0))),
            ..status.clone()
        };
        let repeat_at = match &self.last {
            Some((last, at)) if *last == content && !status.wants_reply => {
                if now < *at {
                    return true;
                }
                Millis((now.0 + 1).next_multiple_of(REPEAT_MS))
            }
            Some(_) | None => now,
        };
        self.last = Some((content, repeat_at));
        false
    }

    /// Returns whether the group has a new leader.
    pub(super) fn on_leader(&mut self, group: &Group) -> bool {
        let is_new = group.leader().is_some() && group.term() > self.led_term;
        if is_new {
            (self.led_term, self.leader_changes) = (group.term(), self.leader_changes + 1);
        }
        is_new
    }

    /// Schedules a status that announces the engine's start. Returns false if that was already done
    /// in this term.
    pub(super) fn announce_start(&mut self, term: u32, stats: &NodeStats) -> bool {
        let state_bytes = stats.memory_bytes - stats.log.cached_bytes as u64;
        let ms = stats.pages as u64 * START_MS_PER_PAGE + state_bytes / START_BYTES_PER_MS;
        self.report_soon();
        core::mem::replace(
            &mut self.start,
            (term, u32::try_from(ms).unwrap_or(u32::MAX)),
        )
        .0 != term
    }

    /// The announced duration of the engine's start.
    pub(super) fn start_ms(&self) -> u64 {
        self.start.1.into()
    }

    pub(crate) fn busy_ms(&self, group: &Group, has_started: bool) -> u32 {
        let is_starting = group.is_leader() && group.term() == self.start.0 && !has_started;
        if is_starting && group.can_propose() {
            self.start.1
        } else {
            0
        }
    }
}

pub(super) fn send_if_due<D: Disk>(own: &mut GroupMembership<D>, cx: &mut Cx<'_, D>) {
    let wants_reply = cx.role.leadership().is_some_and(Leadership::awaits_peers);
    if !own.reporter.take_due(cx.now, wants_reply) {
        return;
    }
    if wants_reply {
        own.with_group(cx, Group::send_heartbeats);
    }
    let status = Status {
        wants_reply,
        ..view::status(cx.now, own, cx.role, cx.config, cx.published)
    };
    let has_all = (own.peers.ids()).all(|id| own.peers.live_status(cx.now, id).is_some());
    if !(own.reporter.is_repetition(cx.now, &status) && has_all) {
        cx.send_status(&own.peers, &status);
    }
}

/// The members of one node tick together, so that their packets share writes and wake-ups. Nodes
/// tick at different times, because simultaneous elections split the votes.
pub(super) const fn next_tick(now: Millis, node: NodeId) -> Millis {
    let phase_ms = node.0 % TICK_MS * 37 % TICK_MS;
    Millis((now.0 + TICK_MS / 2 + phase_ms).next_multiple_of(TICK_MS) - phase_ms)
}
