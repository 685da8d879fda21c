//! The shard thread: passes requests to the node or the member, and its events to the connections.

use tanda_engine::{
    ConnId, ConnRequest, Event, Millis, QueueEvent, QueueRequest, Request, WatchEvent,
};
use tanda_node::Node;

use super::{HTTP_CONN, Host, OPERATOR_CONN, Process, canary};
use crate::Canary;
use crate::disk::SimDisk;
use crate::trace::Trace;

/// Above this backlog the node gets no requests while a flush is in flight.
const BACKLOG_BYTES_MAX: usize = 256 << 10;

impl Host {
    fn is_backlogged(&self) -> bool {
        let backlog = self.node().map_or(0, Node::backlog_bytes);
        self.work.is_flushing() && backlog > BACKLOG_BYTES_MAX
    }

    /// Whether a member's shard thread has work besides packets.
    pub(crate) fn is_awake(&self, now: Millis) -> bool {
        self.wakes_at <= self.clock.local(now) || !self.channel.is_empty() || !self.work.is_idle()
    }

    /// Ends an iteration of a member's shard thread. As in `server`, it then waits for input or
    /// for its deadline, so a missed wakeup stalls the run.
    pub(crate) fn sleep_unless(&mut self, is_busy: bool) {
        let member = self.member().filter(|it| !is_busy && !it.has_requests());
        self.wakes_at = member.map_or(Millis(0), |it| it.next_deadline().unwrap_or(Millis::NEVER));
    }

    /// Passes up to `most` requests from the channel to the node, or to the member's router.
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
            let binding = self.canary_counters.forget_binding(self.canary, &request);
            let forgotten =
                binding.or_else(|| self.canary_counters.forget(self.canary, now, &request));
            match forgotten.or_else(|| self.read_cache.answer(self.canary, &request)) {
                None => self.submit(now, request),
                Some((conn, event)) => self.post(ConnId(conn), event),
            }
        }
        self.take_script_jobs(now);
        count
    }

    fn submit(&mut self, now: Millis, request: Request) {
        match &mut self.process {
            Some(Process::Single(node)) => {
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

    /// The next request that a router has sent to this member's engine.
    pub(crate) fn next_forwarded(&mut self) -> Option<Request> {
        if self.is_backlogged() {
            return None;
        }
        self.member_mut()?.next_request()
    }

    /// Passes a request from [`Self::next_forwarded`] to the engine.
    pub(crate) fn handle_forwarded(&mut self, now: Millis, request: Request) {
        let now = self.clock.local(now);
        self.released
            .extend(canary::confirm_early(self.canary, &request));
        if let Some(member) = self.member_mut() {
            if let Some(node) = member.node_mut() {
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

    /// Takes the events that the next [`Self::pass_released`] passes to the connections.
    pub(crate) fn take_released(&mut self) -> &[(ConnId, Event)] {
        if let Some(process) = &mut self.process {
            self.quotas.follow(process.quotas());
            process.drain_released(&mut self.released);
        }
        &self.released
    }

    /// Moves the released events into the connections' mailboxes.
    pub(crate) fn release(&mut self, now: Millis, trace: &mut Trace) -> usize {
        self.take_released();
        self.pass_released(now, trace)
    }

    pub(crate) fn pass_released(&mut self, now: Millis, trace: &mut Trace) -> usize {
        let count = self.released.len();
        let mut released = core::mem::take(&mut self.released);
        for (id, mut event) in released.drain(..) {
            canary::spoil(self.canary, &mut event);
            self.read_cache.on_event(id, &event);
            trace.note(now, || {
                format!("  released to c{}: {}", id.0, name_of(&event))
            });
            if let Event::Queue(_, QueueEvent::Committed(published, settled)) = &event {
                trace.note(now, || format!("  {published:?}, {settled:?}"));
            }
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
        } else if let Some(conn) = self.conns.get_mut(&conn.0) {
            conn.mail.push_back(event);
        }
    }
}

const fn name_of(event: &Event) -> &'static str {
    match event {
        Event::Queue(_, QueueEvent::Published(_)) => "published",
        Event::Queue(_, QueueEvent::Reasons(_)) => "reasons",
        Event::Queue(_, QueueEvent::Settled(_)) => "settled",
        Event::Queue(_, QueueEvent::Subscribed(_)) => "subscribed",
        Event::Queue(_, QueueEvent::SubscribeFailed(_)) => "subscribe failed",
        Event::Queue(_, QueueEvent::Delivery(_)) => "delivery",
        Event::Queue(_, QueueEvent::SubscriptionEnded(_)) => "subscription ended",
        Event::Queue(_, QueueEvent::Committed(..)) => "committed",
        Event::Queue(_, QueueEvent::Got(_)) => "got",
        Event::Kv { .. } => "keys",
        Event::Watch(_, WatchEvent::Started(_)) => "watching",
        Event::Watch(_, WatchEvent::Message(_)) => "watched",
        Event::Watch(_, WatchEvent::Ended) => "watch ended",
        Event::Admin { .. } => "admin",
        Event::Blocked(_) => "blocked",
        Event::StorageFailed { .. } => "storage failed",
        Event::Unavailable { .. } => "unavailable",
    }
}

/// Routes a batch before it is handled, as the shard does. The budget is so small that some batches
/// are planned only in part.
fn plan_routes(node: &mut Node<SimDisk>, request: &Request) {
    if let Request::Queue(_, QueueRequest::Publish(batch) | QueueRequest::Transaction(batch, _)) =
        request
    {
        let _planned = node.items_within(batch, &batch.items, 128);
    }
}
