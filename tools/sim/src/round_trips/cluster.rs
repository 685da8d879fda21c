//! Three nodes, each of which leads one data group.

use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ConnId, ConnLimits, ConnRequest, Event, GroupId,
    GroupReply, GroupRequest, QueueKey, Rebalancing, ReplyTo, Request, VhostId,
};

use crate::Canary;
use crate::failure::{Check, Violation};
use crate::faultless::{Broker, Latency, Layout};
use crate::invariants::recovers::stuck;

/// No client connects to this node, because it saves a round trip for each request to that group.
const META_LEADER: usize = 0;
pub(super) const QUEUE_LEADER: usize = 1;
pub(super) const OTHER_NODE: usize = 2;

/// The connection without a session.
const ADMIN: ConnId = ConnId(1);
const WAIT_MS_MAX: u64 = 10_000;

pub(super) struct Cluster {
    pub(super) broker: Broker,
    /// Applies only while an operation is timed.
    pub(super) latency: Latency,
    last_conn: ConnId,
}

impl Cluster {
    pub(super) fn start() -> Result<Self, Violation> {
        let mut broker = Broker::start(0, Layout::new(3, 1), Canary::None)?;
        if !broker.leads(META_LEADER, GroupId::META) {
            return Err(stuck("the first node does not lead the meta group"));
        }
        let limits = ConnLimits {
            outbound_bytes_max: u64::MAX,
            subscriptions_max: 0,
        };
        let connect = Request::Conn(ADMIN, ConnRequest::Connect(limits));
        broker.submit(META_LEADER, connect);
        let mut cluster = Self {
            broker,
            latency: Latency::default(),
            last_conn: ADMIN,
        };
        cluster.ask(AdminRequest::SetRebalancing(Rebalancing::Disabled))?;
        Ok(cluster)
    }

    pub(super) const fn next_conn(&mut self) -> ConnId {
        self.last_conn.0 += 1;
        self.last_conn
    }

    /// The node that leads a queue.
    pub(super) fn leader_of(&mut self, queue: &str) -> Result<usize, Violation> {
        let key = QueueKey::Name(VhostId::DEFAULT, queue.into());
        let reply = self.ask(GroupRequest::Locate(vec![(key, None)]).into())?;
        if let Some(GroupReply::Located(located)) = GroupRequest::from_reply(reply)
            && let Some(Some(place)) = located.places.first()
            && let Some(node) = (0..3).find(|it| self.broker.leads(*it, place.group))
        {
            return Ok(node);
        }
        Err(stuck(&format!("no node leads the queue {queue}")))
    }

    fn ask(&mut self, request: AdminRequest) -> Result<AdminReply, Violation> {
        let reply = ReplyTo {
            conn: ADMIN,
            token: 0,
        };
        self.broker
            .submit(META_LEADER, Request::Admin { reply, request });
        let event = self.wait_for("the reply to an admin request", |broker| {
            let mut events = broker.events.extract_if(.., |it| it.0 == ADMIN);
            Ok(events.next().map(|it| it.1))
        })?;
        let Event::Admin { reply, .. } = event else {
            return Err(stuck(&format!("an admin request fails with {event:?}")));
        };
        Ok(*reply)
    }

    /// Lets at least this much time pass.
    pub(super) fn pass(&mut self, ms: u64) -> Check {
        let end = self.broker.now.after_ms(ms);
        self.wait_for("time to pass", |it| Ok((it.now >= end).then_some(())))
    }

    /// Runs the cluster until `poll` has a result. The clock advances only while nothing can run.
    pub(super) fn wait_for<T>(
        &mut self,
        awaited: &str,
        mut poll: impl FnMut(&mut Broker) -> Result<Option<T>, Violation>,
    ) -> Result<T, Violation> {
        let deadline = self.broker.now.after_ms(WAIT_MS_MAX);
        while self.broker.now < deadline {
            if let Some(result) = poll(&mut self.broker)? {
                return Ok(result);
            }
            self.broker.now = self.broker.next_time();
            self.broker.run()?;
        }
        Err(stuck(&format!("waited {WAIT_MS_MAX} ms for {awaited}")))
    }
}
