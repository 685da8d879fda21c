//! Connects the key-value store to the engine. Each step writes at most one record.

use super::Cx;
use crate::kv::on_request::{Command, ReplyBudget};
use crate::kv::space::{Keyspace, Outcome, Step};
use crate::record::{Kind, begin};
use crate::{Engine, Event, KvError, KvReply, KvRequest, Lsn, Millis, QueueId, ReplyTo, VhostId};

/// Expired keys, timed-out waits and elements of deleted collections handled per pass.
const RUN_STEPS: usize = 1_024;

/// Starts a key-value record for a virtual host.
pub(crate) fn begin_kv_record(out: &mut Vec<u8>, now: Millis, vhost: VhostId) {
    begin(out, Kind::Keys, QueueId(0), now);
    out.extend_from_slice(&vhost.0.to_be_bytes());
}

impl Engine {
    /// Executes a key-value command. The reply is sent immediately or after a wait.
    pub(crate) fn on_kv(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, request: KvRequest) {
        let KvRequest {
            vhost,
            answer_bytes_max,
            op,
        } = request;
        if self.state.topology.vhost_name(vhost).is_none() {
            let event = kv_event(reply, vhost, Err(KvError::VhostNotFound));
            cx.emit(reply.conn, self.catalog_lsn, event);
            return;
        }
        let budget = ReplyBudget::new(answer_bytes_max);
        self.kv_step(cx, vhost, |space, step| {
            let depends_on = space.depends_on(&op);
            let command = Command { reply, budget, op };
            let outcome = space.execute(step, command)?;
            Some((reply, outcome, depends_on))
        });
    }

    /// Cancels a blocked command and replies `Cancelled`. Returns false if there is none.
    pub(crate) fn cancel_kv_wait(&mut self, cx: &mut Cx<'_>, reply: ReplyTo) -> bool {
        for (vhost, space) in &mut self.state.keyspaces.spaces {
            if space.waits.take(reply).is_some() {
                let event = kv_event(reply, *vhost, Err(KvError::Cancelled));
                cx.emit(reply.conn, Lsn::ZERO, event);
                return true;
            }
        }
        false
    }

    /// Undoes a pop or lock grant whose reply never reached the client.
    pub(crate) fn on_kv_undelivered(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        (vhost, answer): (VhostId, KvReply),
    ) {
        if self.state.topology.vhost_name(vhost).is_none() {
            return;
        }
        // Do not hand the item or lock to another wait on the same connection.
        self.state.keyspaces.forget_conn(reply.conn);
        self.kv_step(cx, vhost, |space, step| {
            if let KvReply::Taken { item, place } = answer {
                space.put_back(step, item, *place);
            } else if let KvReply::Locked {
                key,
                token,
                waited: true,
                ..
            } = answer
            {
                space.expire(step, &key);
                // An error means that the token no longer holds the lock.
                drop(space.lock_release(step, &key, token));
            }
            None
        });
    }

    /// Drops a deleted virtual host's keyspace and fails its waits.
    pub(crate) fn drop_keyspace(&mut self, cx: &mut Cx<'_>, vhost: VhostId) {
        let Some(mut space) = self.state.keyspaces.forget_vhost(vhost) else {
            return;
        };
        let after = cx.journal.end();
        while let Some(wait) = space.waits.take_timed_out(Millis(u64::MAX)) {
            let event = kv_event(wait.reply, vhost, Err(KvError::VhostNotFound));
            cx.emit(wait.reply.conn, after, event);
        }
    }

    /// Expires keys and times out waits.
    pub(crate) fn run_kv(&mut self, cx: &mut Cx<'_>) {
        if !self.state.keyspaces.has_work(cx.now) {
            return;
        }
        let vhosts: Vec<VhostId> = self.state.keyspaces.vhosts().collect();
        for vhost in vhosts {
            self.kv_step(cx, vhost, |space, step| {
                space.run(step, RUN_STEPS);
                None
            });
        }
    }

    /// Runs one step on a keyspace, then writes its record and emits its replies.
    fn kv_step(
        &mut self,
        cx: &mut Cx<'_>,
        vhost: VhostId,
        work: impl FnOnce(&mut Keyspace, &mut Step<'_>) -> Option<(ReplyTo, Outcome, Lsn)>,
    ) {
        begin_kv_record(&mut self.record, cx.now, vhost);
        let space = self.state.keyspaces.open(vhost);
        let mut step = Step::new(cx.now, &mut self.record);
        step.may_add = !self.space.is_full;
        step.keys_max = self.config.limits.keys_max;
        let answer = work(space, &mut step);
        let written = step.has_changes.then(|| {
            cx.journal.append(step.record);
            let end = cx.journal.end();
            space.note_written(&step, end);
            end
        });
        if let Some((reply, outcome, depends_on)) = answer {
            let after = written.unwrap_or(depends_on);
            cx.emit(reply.conn, after, kv_event(reply, vhost, outcome));
        }
        for (reply, outcome) in step.replies {
            // A failed wait reveals no state, so it need not wait for the log.
            let after = written.filter(|_| outcome.is_ok()).unwrap_or(Lsn::ZERO);
            cx.emit(reply.conn, after, kv_event(reply, vhost, outcome));
        }
    }

    /// Number of keys in a virtual host, including expired ones not yet removed.
    #[must_use]
    pub fn key_count(&self, vhost: VhostId) -> u64 {
        self.state.keyspaces.count(vhost) as u64
    }
}

fn kv_event(reply: ReplyTo, vhost: VhostId, outcome: Outcome) -> Event {
    Event::Kv {
        token: reply.token,
        vhost,
        result: outcome,
    }
}
