//! One member of a Raft group.

use std::collections::VecDeque;
use std::ops::Range;

use raft::eraftpb::{self, MessageType};
use raft::{RawNode, SnapshotStatus, StateRole};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use crate::config::{ELECTION_TICKS, TIMEOUT_TICKS, raft_config};
use crate::guards::{confirms_resent_entries, wins_too_early};
use crate::index::{BATCH_BYTES, ENTRY_BYTES, Index};
use crate::message::{narrow, read_id};
use crate::state::{Suspect, raft_state};
use crate::{Body, EntryHead, Members, Message, Position, ReadId, Recovered, Vote, Writes};

/// What a message showed about this member's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing.
    Done,
    /// The log continues the leader's.
    Matched,
    /// The leader cannot continue this log, so the member needs a snapshot.
    NeedsSnapshot,
}

/// A member's part in elections and replication. It never reads a clock or does I/O.
pub struct Group {
    raw: RawNode<Index>,
    random: SplitMix64,
    timeout_ticks: usize,
    may_campaign: bool,
    vote: Vote,
    writes: Option<Writes>,
    /// The number of the newest writes, of the newest with a vote, and of the newest synced.
    written: u64,
    voted: u64,
    synced: u64,
    /// For each unsynced write, the `Ready` of `raft` that it completes.
    readies: VecDeque<(u64, u64)>,
    /// Messages that wait for a write, in order of its number.
    held: VecDeque<(u64, u64, Message)>,
    messages: VecDeque<(u64, Message)>,
    reads: VecDeque<(ReadId, u64)>,
    elections: u64,
    /// See [`Self::suspect_leader`].
    suspect: Option<Suspect>,
}

impl Group {
    /// Starts as a follower. The stored state need not be durable yet: the first writes repeat the
    /// vote, and no message leaves before they are synced.
    ///
    /// # Errors
    /// The state is inconsistent.
    pub fn new(id: u64, seed: u64, recovered: Recovered) -> Result<Self, String> {
        let Recovered {
            mut vote,
            base,
            entries,
            applied,
            members,
        } = recovered;
        let last_term = entries.back().map_or(base.term, |head| head.term);
        if vote.term < last_term {
            vote = Vote {
                term: last_term,
                candidate: 0,
            };
        }
        let initial = raft_state(vote, applied, members);
        let config = raft_config(id, applied)?;
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let index = Index {
            initial,
            base,
            heads: entries,
        };
        let mut group = Self {
            raw: RawNode::new(&config, index, &logger).map_err(|error| error.to_string())?,
            random: SplitMix64::seed_from_u64(seed),
            timeout_ticks: 0,
            may_campaign: false,
            vote,
            writes: Some(Writes {
                number: 1,
                vote: Some(vote),
                entries: 0..0,
            }),
            written: 1,
            voted: 1,
            synced: 0,
            readies: VecDeque::new(),
            held: VecDeque::new(),
            messages: VecDeque::new(),
            reads: VecDeque::new(),
            elections: 0,
            suspect: None,
        };
        group.draw_timeout();
        Ok(group)
    }

    /// Restores the leader that an earlier group of this member knew in the same term.
    pub fn follow(&mut self, leader: u64) {
        self.raw.raft.become_follower(self.vote.term.into(), leader);
    }

    /// Whether this member may start elections. It always votes.
    pub const fn set_may_campaign(&mut self, may_campaign: bool) {
        self.may_campaign = may_campaign;
    }

    /// Call every [`crate::TICK_MS`]. After a pause, call it once and not for each missed interval.
    pub fn tick(&mut self) {
        self.suspect.iter_mut().for_each(|it| it.ticks += 1);
        let (is_leader, can_campaign) = (self.is_leader(), self.can_campaign());
        let raft = &mut self.raw.raft;
        if is_leader {
            raft.tick();
        } else if can_campaign && raft.prs().conf().voters().ids().iter().eq([raft.id]) {
            drop(self.raw.campaign());
        } else if can_campaign {
            // `raft` draws its own timeout from the operating system, which a seed cannot repeat.
            raft.set_randomized_election_timeout(self.timeout_ticks);
            if raft.tick() {
                self.draw_timeout();
            }
        } else {
            raft.election_elapsed = ELECTION_TICKS.min(raft.election_elapsed + 1);
        }
        self.settle(0, &[]);
    }

    /// Lets this follower vote for another member, until it hears its leader again.
    /// [`Self::leader`] does not change, so a wrong suspicion has no effect unless a majority
    /// shares it.
    pub fn suspect_leader(&mut self) {
        let raft = &mut self.raw.raft;
        if raft.state == StateRole::Follower && raft.leader_id != 0 {
            self.suspect = Some(Suspect {
                leader: core::mem::take(&mut raft.leader_id),
                term: self.vote.term,
                ticks: raft.election_elapsed,
            });
            self.settle(0, &[]);
        }
    }

    /// The suspected leader, until it is heard, replaced or timed out.
    #[must_use]
    pub fn suspect(&self) -> Option<u64> {
        let it = self
            .suspect
            .filter(|it| it.term == self.vote.term && it.ticks < ELECTION_TICKS)?;
        (self.raw.raft.leader_id == 0).then_some(it.leader)
    }

    /// Starts a pre-vote now, if this member may.
    pub fn campaign(&mut self) {
        if self.can_campaign() && self.raw.raft.promotable() {
            drop(self.raw.campaign());
            self.settle(0, &[]);
        }
    }

    fn can_campaign(&self) -> bool {
        self.may_campaign && self.synced == self.written
    }

    fn draw_timeout(&mut self) {
        let extra = self.random.next_u32() as usize % TIMEOUT_TICKS.len();
        self.timeout_ticks = TIMEOUT_TICKS.start + extra;
    }

    /// Handles a message. One that no correct member would send is ignored.
    pub fn step(&mut self, from: u64, message: &Message) -> Step {
        let log = &self.raw.raft.raft_log;
        if !message.is_valid() || from == 0 || from == self.raw.raft.id {
            return Step::Done;
        }
        let mut stepped = message.to_raft(from, self.raw.raft.id);
        let has =
            |at: &Position| at.index < log.committed || log.match_term(at.index, at.term.into());
        let (mut step, mut heads) = (Step::Done, &[][..]);
        match &message.body {
            Body::Append {
                previous, entries, ..
            } => {
                heads = entries;
                step = if has(previous) { Step::Matched } else { step };
            }
            // Any response would make the leader repeat the message at once.
            Body::Compacted(base) if !has(base) && message.term == self.vote.term => {
                return Step::NeedsSnapshot;
            }
            Body::Compacted(base) if !has(base) => return Step::Done,
            // This member has lost entries that it had confirmed.
            Body::Heartbeat { commit, .. } if *commit > log.last_index() => {
                stepped.commit = 0;
                step = Step::NeedsSnapshot;
            }
            Body::Appended { index, .. } if *index > log.last_index() => return Step::Done,
            Body::TimeoutNow if !self.may_campaign => return Step::Done,
            Body::Appended { .. }
            | Body::Compacted(_)
            | Body::Heartbeat { .. }
            | Body::HeartbeatResponse { .. }
            | Body::RequestVote { .. }
            | Body::Vote { .. }
            | Body::TimeoutNow
            | Body::ReadIndex(_)
            | Body::ReadIndexResponse(..) => {}
        }
        if wins_too_early(&self.raw.raft, message) {
            return Step::Done;
        }
        let first = stepped.index.saturating_add(1);
        let is_resent = confirms_resent_entries(&self.raw.raft, from, message);
        // An error means that the sender is no member.
        drop(self.raw.step(stepped));
        if is_resent && let Some(progress) = self.raw.raft.mut_prs().get_mut(from) {
            progress.resume();
            self.raw.raft.send_append(from);
        }
        self.settle(first, heads);
        if message.term == self.vote.term {
            step
        } else {
            Step::Done
        }
    }

    /// Appends the leader's entries, at most one message's worth. Returns how many it took, which
    /// is 0 unless [`Self::can_propose`].
    pub fn propose(&mut self, entries: impl Iterator<Item = EntryHead>) -> usize {
        let (mut heads, mut bytes) = (Vec::new(), 0);
        for head in entries {
            bytes += head.len as usize + ENTRY_BYTES;
            if bytes > BATCH_BYTES && !heads.is_empty() {
                break;
            }
            heads.push(head);
        }
        if heads.is_empty() || !self.can_propose() {
            return 0;
        }
        let first = self.last().index + 1;
        let proposal = eraftpb::Message {
            msg_type: MessageType::MsgPropose,
            from: self.raw.raft.id,
            entries: heads.iter().map(|head| head.to_raft(0)).collect(),
            ..eraftpb::Message::default()
        };
        let is_taken = self.raw.raft.step(proposal).is_ok();
        self.settle(first, &heads);
        if is_taken { heads.len() } else { 0 }
    }

    /// Whether this member leads, and is not transferring its leadership.
    #[must_use]
    pub fn can_propose(&self) -> bool {
        self.is_leader() && self.raw.raft.lead_transferee.is_none()
    }

    /// Whether an entry that changes the members may be proposed. One is in progress at a time.
    #[must_use]
    pub fn can_change_members(&self) -> bool {
        self.can_propose() && !self.raw.raft.has_pending_conf()
    }

    /// Reports that the entries up to `index` are applied. They must be committed and synced.
    pub fn on_applied(&mut self, index: u64) {
        self.raw.advance_apply_to(index);
    }

    /// Reports that an entry that changes the members was applied.
    ///
    /// # Errors
    /// The change is not allowed: it removes the last voter.
    pub fn on_members(&mut self, members: &Members) -> Result<(), String> {
        let old = self.raw.raft.prs().conf().to_conf_state();
        for change in members.changes_from(&old) {
            self.raw
                .apply_conf_change(&change)
                .map_err(|error| error.to_string())?;
        }
        self.settle(0, &[]);
        Ok(())
    }

    /// Asks the leader for its commit index, confirmed by a majority; see [`Self::take_read`]. The
    /// request may get lost.
    pub fn request_read(&mut self, id: ReadId) {
        self.raw.read_index(id.to_be_bytes().to_vec());
        self.settle(0, &[]);
    }

    /// Sends heartbeats now, which carry the commit index.
    pub fn send_heartbeats(&mut self) {
        self.raw.ping();
        self.settle(0, &[]);
    }

    /// Transfers the leadership once `to` has the whole log, or gives up after an election timeout.
    pub fn transfer(&mut self, to: u64) {
        self.raw.transfer_leader(to);
        self.settle(0, &[]);
    }

    /// Gives the leadership up without a successor.
    pub fn step_down(&mut self) {
        self.follow(0);
        self.settle(0, &[]);
    }

    /// Forgets the entries up to `index`, which must be applied.
    pub fn compact(&mut self, index: u64) {
        let index = index.min(self.raw.raft.raft_log.applied);
        self.raw.mut_store().compact(index);
    }

    /// Reports that the writes up to `number` are durable.
    pub fn on_synced(&mut self, number: u64) {
        self.synced = self.synced.max(number);
        while let Some((_, to, message)) = self.held.pop_front_if(|it| it.0 <= number) {
            self.messages.push_back((to, message));
        }
        while let Some((_, ready)) = self.readies.pop_front_if(|it| it.0 <= number) {
            self.raw.on_persist_ready(ready);
        }
        self.settle(0, &[]);
    }

    /// Takes what `raft` has produced. `heads` describes the entries from `first` on.
    fn settle(&mut self, first: u64, heads: &[EntryHead]) {
        while self.raw.has_ready() {
            let mut ready = self.raw.ready();
            let vote = ready.hs().map(|it| Vote {
                term: narrow(it.term),
                candidate: it.vote,
            });
            let vote = vote.filter(|it| *it != self.vote);
            let entries = ready.take_entries();
            for entry in &entries {
                let offset = entry
                    .index
                    .checked_sub(first)
                    .and_then(|it| usize::try_from(it).ok());
                let head = offset
                    .and_then(|it| heads.get(it))
                    .copied()
                    .unwrap_or_default();
                let head = EntryHead {
                    term: narrow(entry.term),
                    ..head
                };
                self.raw.mut_store().put(entry.index, head);
            }
            let ends = entries.first().zip(entries.last());
            self.add_writes(
                vote,
                ends.map_or(0..0, |(first, last)| first.index..last.index + 1),
            );
            let reads = ready.take_read_states().into_iter();
            self.reads
                .extend(reads.filter_map(|it| Some((read_id(&it.request_ctx)?, it.index))));
            let (early, late) = (ready.take_messages(), ready.take_persisted_messages());
            let number = ready.number();
            self.raw.advance_append_async(ready);
            if self.synced == self.written {
                self.raw.on_persist_ready(number);
            } else if let Some(last) = self.readies.back_mut().filter(|it| it.0 == self.written) {
                last.1 = number;
            } else {
                self.readies.push_back((self.written, number));
            }
            early.iter().for_each(|it| self.send(it, 0));
            late.iter().for_each(|it| self.send(it, self.written));
        }
    }

    fn add_writes(&mut self, vote: Option<Vote>, entries: Range<u64>) {
        if vote.is_none() && entries.is_empty() {
            return;
        }
        assert!(self.writes.is_none(), "the caller did not take the writes");
        self.written += 1;
        if let Some(vote) = vote {
            self.elections += u64::from(vote.candidate == self.raw.raft.id);
            (self.vote, self.voted) = (vote, self.written);
            self.draw_timeout();
        }
        self.writes = Some(Writes {
            number: self.written,
            vote,
            entries,
        });
    }

    /// Queues a message, to leave once write `after` is synced.
    fn send(&mut self, sent: &eraftpb::Message, after: u64) {
        if sent.msg_type == MessageType::MsgSnapshot {
            // The leader repeats this message until the member confirms the position.
            self.raw.report_snapshot(sent.to, SnapshotStatus::Failure);
        }
        let Some(message) = Message::from_raft(sent, |index| self.head(index)) else {
            return;
        };
        // These confirm no entries, so a slow disk must not make the member look dead.
        let is_urgent = matches!(
            message.body,
            Body::HeartbeatResponse { .. } | Body::ReadIndex(_)
        );
        if after <= self.synced || (is_urgent && self.voted <= self.synced) {
            self.messages.push_back((sent.to, message));
        } else if !is_urgent {
            self.held.push_back((after, sent.to, message));
        }
    }

    /// Takes the pending writes. Call it after every call that changes the group.
    pub const fn take_writes(&mut self) -> Option<Writes> {
        self.writes.take()
    }

    /// Takes the next message with its recipient. Drain them after the writes are appended.
    pub fn take_message(&mut self) -> Option<(u64, Message)> {
        self.messages.pop_front()
    }

    /// Takes the next answer to [`Self::request_read`]: its ID and the commit index.
    pub fn take_read(&mut self) -> Option<(ReadId, u64)> {
        self.reads.pop_front()
    }

    /// The entry at `index`, unless it is compacted.
    #[must_use]
    pub fn head(&self, index: u64) -> Option<EntryHead> {
        self.raw.store().head(index)
    }

    /// The current term.
    #[must_use]
    pub const fn term(&self) -> u32 {
        self.vote.term
    }

    /// The leader of the current term, if it is known.
    #[must_use]
    pub fn leader(&self) -> Option<u64> {
        let raft = &self.raw.raft;
        let is_silent = !self.is_leader() && raft.election_elapsed >= ELECTION_TICKS;
        Some(raft.leader_id)
            .filter(|id| *id != 0 && !is_silent)
            .or_else(|| self.suspect())
    }

    /// Whether this member leads.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// The newest entry.
    #[must_use]
    pub fn last(&self) -> Position {
        let log = &self.raw.raft.raft_log;
        Position::of(log.last_index(), log.last_term())
    }

    /// The newest entry that is known to be committed.
    #[must_use]
    pub fn commit(&self) -> u64 {
        self.raw.raft.raft_log.committed
    }

    /// The newest entry that this member has applied.
    #[must_use]
    pub fn applied(&self) -> u64 {
        self.raw.raft.raft_log.applied
    }

    /// The newest entry that this member has synced.
    #[must_use]
    pub fn synced(&self) -> u64 {
        self.raw.raft.raft_log.persisted
    }

    /// On the leader, the newest entry that a member has confirmed in this term.
    #[must_use]
    pub fn matched(&self, member: u64) -> u64 {
        self.raw.raft.prs().get(member).map_or(0, |it| it.matched)
    }

    /// The number of terms in which this member has voted for itself.
    #[must_use]
    pub const fn elections(&self) -> u64 {
        self.elections
    }
}
