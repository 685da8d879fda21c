//! The shard thread: passes requests to the node or the member, and its events to the connections.

use tanda_model::{ConnId, ConnRequest, Event, GroupId, Millis, QueueEvent, QueueRequest, Request};
use tanda_node::Node;

use super::http::BACKUP_CONN;
use super::{DiskWork, HTTP_CONN, Host, OPERATOR_CONN, Process, canary};
use crate::Canary;
use crate::disk::SimDisk;
use crate::invariants::commit_first::CONN_BITS;
use crate::trace::Trace;

/// Above this backlog the node gets no requests while a flush is in flight.
const BACKLOG_BYTES_MAX: usize = 256 << 10;

pub(super) fn is_backlogged(process: &Process, work: &DiskWork) -> bool {
    work.is_flushing() && process.node().map_or(0, Node::backlog_bytes) > BACKLOG_BYTES_MAX
}

impl Host {
    fn is_backlogged(&self) -> bool {
        self.process
            .as_ref()
            .is_some_and(|it| is_backlogged(it, &self.work))
    }

    /// Whether a member's shard thread has work besides packets.
    pub(crate) fn is_awake(&self, now: Millis) -> bool {
        self.wakes_at <= self.clock.local(now)
            || !self.channel.is_empty()
            || !self.handoffs.is_empty()
            || !self.work.is_idle()
    }

    /// Ends an iteration of a member's shard thread. As in `server`, it then waits for input or
    /// for its deadline, so a missed wakeup stalls the run.
    pub(crate) fn sleep_unless(&mut self, is_busy: bool) {
        let member = self.member().filter(|it| !is_busy && !it.has_requests());
        self.wakes_at = member.map_or(Millis(0), |it| it.next_deadline().unwrap_or(Millis::NEVER));
    }

    /// Passes up to `most` requests from the channel to the node, or to the member's forwarder.
    pub(crate) fn handle(&mut self, most: usize, now: Millis) -> usize {
        let now = self.clock.local(now);
        if self.process.is_none() || self.is_backlogged() {
            return 0;
        }
        self.follow_engine();
        let count = most.min(self.channel.len());
        for _ in 0..count {
            let Some(mut request) = self.channel.pop_front() else {
                break;
            };
            canary::strip(self.canary, &mut request);
            canary::timing::strip(self.canary, &mut request);
            canary::workers::strip(self.canary, &mut request);
            let binding = self.canary_counters.forget_binding(self.canary, &request);
            let forgotten =
                binding.or_else(|| self.canary_counters.forget(self.canary, now, &request));
            let forgotten =
                forgotten.or_else(|| canary::timing::remove_newest(self.canary, now, &request));
            match forgotten.or_else(|| self.read_cache.answer(self.canary, &request)) {
                None => self.submit(now, request),
                Some((conn, event)) => self.post(ConnId(conn), event),
            }
        }
        self.take_script_jobs(now);
        count
    }

    fn submit(&mut self, now: Millis, mut request: Request) {
        match &mut self.process {
            Some(Process::Single(node)) => {
                self.committing = committer(&request).or(self.committing);
                canary::before_request(self.canary, node, &mut request);
                plan_routes(node, &request);
                node.handle(now, request);
            }
            Some(Process::Member(member)) if matches!(request, Request::ScriptDone { .. }) => {
                member.handle(now, request);
            }
            Some(Process::Member(member)) => member.on_request(now, request),
            None => {}
        }
    }

    /// The next request that a forwarder has sent to a group's engine on this host.
    pub(crate) fn next_forwarded(&mut self, group: GroupId) -> Option<Request> {
        if let Some(replica) = self.replicas.get_mut(&group) {
            return replica.next_forwarded();
        }
        if self.is_backlogged() {
            return None;
        }
        self.member_mut()?.next_request()
    }

    /// Passes a request from [`Self::next_forwarded`] to the engine.
    pub(crate) fn handle_forwarded(&mut self, group: GroupId, now: Millis, mut request: Request) {
        self.committing = committer(&request).or(self.committing);
        if let Some(replica) = self.replicas.get_mut(&group) {
            return replica.handle_forwarded(now, request);
        }
        let now = self.clock.local(now);
        let canary = self.canary;
        if self.member_settings.is_some_and(|it| it.shards == 0) {
            self.released
                .extend(canary::confirm_early(canary, &request));
        }
        if let Some(member) = self.member_mut() {
            if let Some(node) = member.node_mut() {
                canary::before_request(canary, node, &mut request);
                plan_routes(node, &request);
            }
            member.handle(now, request);
        }
    }

    /// Runs one pass of the node. Returns `true` if it has more work.
    pub(crate) fn run_node(&mut self, now: Millis) -> bool {
        let now = self.clock.local(now);
        self.squeeze_memory();
        let more = self.process.as_mut().is_some_and(|it| it.run(now));
        self.take_script_jobs(now);
        more
    }

    /// Takes the events that the next [`Self::pass_released`] passes to the connections. `inspect`
    /// sees the events of a leader's engine.
    pub(crate) fn take_released(
        &mut self,
        inspect: impl FnOnce(&mut Vec<(ConnId, Event)>),
    ) -> &[(ConnId, Event)] {
        if let Some(process) = &mut self.process {
            self.quotas.follow(process.quotas());
            match process {
                Process::Single(node) => node.drain_released(&mut self.released),
                Process::Member(member) => {
                    member.drain_released_with(&mut self.released, |events| {
                        inspect(events);
                        canary::disguise_unbinds(self.canary, events);
                    })
                }
            }
        }
        &self.released
    }

    /// Moves the released events into the connections' mailboxes.
    pub(crate) fn pass_released(&mut self, now: Millis, trace: &mut Trace) -> usize {
        let count = self.released.len();
        let mut released = core::mem::take(&mut self.released);
        for (id, mut event) in released.drain(..) {
            canary::spoil(self.canary, &mut event);
            canary::timing::raise_demand(self.canary, &mut event);
            self.channel
                .extend(canary::timing::repeat_occurrence(self.canary, id, &event));
            self.read_cache.on_event(id, &event);
            trace.note(now, || {
                format!("  released to c{}: {:.300}", id.0, format!("{event:?}"))
            });

            self.blocks += u64::from(matches!(event, Event::Blocked(Some(_))));
            let Some(conn) = self.conns.get_mut(&id.0) else {
                self.post(id, event);
                continue;
            };
            conn.load_with(&event);
            if self.canary == Canary::DrainedEarly
                && let Event::Queue(_, QueueEvent::Delivery(batch)) = &event
            {
                let drained = ConnRequest::Drained(batch.budget_bytes());
                self.channel.push_back(Request::Conn(id, drained));
            }
            self.channel
                .extend(canary::taken_back(self.canary, id.0, &event));
            if self.canary_counters.repeats(self.canary, &event) {
                conn.mail.push_back(event.clone());
            }
            conn.mail.push_back(event);
        }
        self.released = released;
        count
    }

    fn post(&mut self, conn: ConnId, event: Event) {
        if conn == HTTP_CONN {
            self.on_http_event(event);
        } else if conn == OPERATOR_CONN {
            self.operator_mail.push(event);
        } else if conn == BACKUP_CONN {
            if let Event::Admin { token, .. } | Event::Unavailable { token, .. } = event
                && token == self.hold_token
            {
                self.hold_reply = Some(event);
            }
        } else if let Some(mail) = self.local_mail.get_mut(&conn.0) {
            mail.push(event);
        } else if let Some(conn) = self.conns.get_mut(&conn.0) {
            conn.mail.push_back(event);
        }
    }
}

fn committer(request: &Request) -> Option<u64> {
    let Request::Queue(reply, QueueRequest::Transaction(batch, _)) = request else {
        return None;
    };
    (!batch.items.is_empty()).then_some(reply.conn.0 & CONN_BITS)
}

/// Routes a batch before it is handled, as the shard does. The budget is so small that some batches
/// are planned only in part.
pub(super) fn plan_routes(node: &mut Node<SimDisk>, request: &Request) {
    if let Request::Queue(_, QueueRequest::Publish(batch) | QueueRequest::Transaction(batch, _)) =
        request
    {
        let _planned = node.items_within(batch, &batch.items, 128);
    }
}
