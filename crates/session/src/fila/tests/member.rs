//! A connection to a member of a cluster.

use tanda_model::OwnState::{CatchingUp, Current, Stale};
use tanda_model::{
    AdminReply, AdminRequest, ClusterChange, ClusterChangeError, ClusterStatus, Event, Millis,
    NodeId, Outcome, OwnState, PublishResult, QueueEvent, QueueId, QueueStats, Rebalancing,
    Request, SubRequest, VhostInfo,
};
use tanda_wire::fila::cluster::{
    DrainNode, DrainNodeResult, GetClusterStatus, GetClusterStatusResult, GetRoutes,
    GetRoutesResult, MoveQueueLeader, MoveQueueLeaderResult,
};
use tanda_wire::fila::config::GetConfig;
use tanda_wire::fila::consume::Consume;
use tanda_wire::fila::control::{HandshakeOk, Ping, Pong};
use tanda_wire::fila::enqueue::{EnqueueItem, EnqueueResult};
use tanda_wire::fila::queue_admin::{ListQueues, ListQueuesResult};
use tanda_wire::fila::stats::{GetStats, GetStatsResult};
use tanda_wire::fila::{ErrorCode, Opcode};

use super::admin::asked;
use super::authentication::{closed_config, handshake_with, open_as, worker};
use super::batches::enqueue;
use super::cluster::{inspected, queues};
use super::{Peer, Seen, id, token};
use crate::Session;
use crate::test_cluster::view;
use crate::test_replies::VHOST;

impl Peer {
    fn sees(&mut self, leader: Option<u64>, state: OwnState) {
        self.session.on_cluster(self.now, &view(leader, state));
    }

    fn led_by(leader: u64) -> Self {
        let mut peer = Self::open();
        peer.sees(Some(leader), Current);
        peer
    }

    fn replied(&mut self, token: u32, reply: AdminReply) -> Seen {
        self.admin(token, reply);
        self.frame()
    }

    fn enqueue_to(&mut self, queues: &[&str]) -> u32 {
        let item = |queue| EnqueueItem {
            queue,
            ..EnqueueItem::default()
        };
        let items: Vec<_> = queues.iter().map(|it| (item(it), &[][..])).collect();
        self.send(&enqueue(1, &items));
        token(&self.request())
    }

    fn consume(&mut self) {
        let consume = Consume {
            queue: "q",
            ..Consume::default()
        };
        self.call(4, &consume);
    }

    #[track_caller]
    fn expect_error(&mut self, code: ErrorCode, metadata: &[(&str, &str)]) {
        let seen = self.frame();
        let error = seen.error();
        assert_eq!((error.error_code, &error.metadata[..]), (code, metadata));
    }
}

#[test]
fn only_the_leader_accepts_a_subscription() {
    let mut peer = Peer::led_by(2);
    peer.consume();
    peer.expect_error(ErrorCode::NotLeader, &[("leader_addr", "n2:5555")]);
    peer.sees(None, Current);
    peer.consume();
    peer.expect_error(ErrorCode::NodeNotReady, &[]);
    assert!(peer.requests().is_empty());
    peer.sees(Some(1), Current);
    peer.subscribe(4);
}

#[test]
fn a_tls_client_is_sent_only_to_a_tls_listener() {
    let mut peer = Peer::open();
    peer.session = peer.session.at_listener("fila tls");
    peer.sees(Some(2), Current);
    peer.consume();
    peer.expect_error(ErrorCode::NotLeader, &[("leader_addr", "n2:5556")]);
    peer.sees(Some(3), Current);
    peer.consume();
    peer.expect_error(ErrorCode::NotLeader, &[]);
}

#[test]
fn a_subscription_outlasts_an_election_and_ends_when_the_leadership_is_gone() {
    for (leader, state, code, metadata) in [
        (
            Some(2),
            Current,
            ErrorCode::NotLeader,
            &[("leader_addr", "n2:5555")][..],
        ),
        (None, Stale, ErrorCode::NodeNotReady, &[]),
    ] {
        let mut peer = Peer::led_by(1);
        peer.subscribe(4);
        peer.sees(None, Current);
        assert!(peer.frames().is_empty());
        peer.sees(leader, state);
        peer.expect_error(code, metadata);
        assert!(matches!(
            peer.request(),
            Request::Sub(_, SubRequest::Unsubscribe(_))
        ));
    }
}

#[test]
fn a_subscription_that_starts_during_a_handover_is_redirected() {
    let mut peer = Peer::led_by(1);
    peer.consume();
    let token = token(&peer.request());
    peer.sees(Some(2), Current);
    peer.queue_event(token, QueueEvent::Subscribed(5, QueueId(1)));
    let frames = peer.frames();
    assert_eq!(frames[0].header.opcode, Opcode::ConsumeOk);
    assert_eq!(frames[1].error().error_code, ErrorCode::NotLeader);
}

#[test]
fn a_forwarded_enqueue_has_one_hint_per_queue() {
    for (leader, expected) in [
        (1, &[][..]),
        (2, &[("a", 2, "n2:5555"), ("b", 2, "n2:5555")]),
    ] {
        let mut peer = Peer::led_by(leader);
        let token = peer.enqueue_to(&["b", "a", "b"]);
        let results = vec![PublishResult::Stored(id(1, 1)); 3];
        peer.queue_event(token, QueueEvent::Published(results));
        let seen = peer.frame();
        let hints = seen.decode::<EnqueueResult<'_>>().route_hints;
        let hints = hints
            .iter()
            .map(|it| (it.queue, it.leader_node_id, it.leader_addr));
        assert_eq!(hints.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn an_unanswered_request_is_node_not_ready_and_marks_an_unknown_outcome() {
    let mut peer = Peer::led_by(1);
    for (outcome, metadata) in [
        (Outcome::NotExecuted, &[][..]),
        (Outcome::Unknown, &[("outcome", "unknown")]),
    ] {
        let token = peer.enqueue_to(&["q"]);
        peer.event(Event::Unavailable { token, outcome });
        peer.expect_error(ErrorCode::NodeNotReady, metadata);
        peer.consume();
        let token = super::token(&peer.request());
        peer.event(Event::Unavailable { token, outcome });
        peer.expect_error(ErrorCode::NodeNotReady, &[]);
        assert!(matches!(
            peer.request(),
            Request::Sub(_, SubRequest::Unsubscribe(_))
        ));
    }
    peer.subscribe(4);
}

#[test]
fn a_node_that_is_not_current_checks_no_key() {
    let table = worker().0.table();
    for (leader, state, code) in [
        (Some(2), Stale, ErrorCode::AuthStateStale),
        (None, CatchingUp, ErrorCode::AuthStateStale),
        (None, Stale, ErrorCode::NodeNotReady),
    ] {
        let mut peer = Peer::accepted(closed_config());
        peer.session.on_keys(peer.now, &table);
        peer.sees(leader, state.clone());
        peer.send(&handshake_with(Some("worker")));
        peer.expect_error(code, &[]);
        assert!(peer.session.is_closing());

        let mut peer = open_as("worker", &table);
        peer.sees(leader, state);
        peer.call(6, &ListQueues {});
        peer.expect_error(code, &[]);
        peer.call(7, &Ping {});
        let _: Pong = peer.frame().decode();
        // During an election, the request waits for the next leader.
        peer.sees(None, Current);
        asked(&mut peer, &ListQueues {});
    }
}

#[test]
fn the_status_needs_no_leader() {
    let summary = |seen: Seen| {
        let result: GetClusterStatusResult<'_> = seen.decode();
        let nodes = result.nodes.iter();
        let nodes = nodes.map(|it| (it.node_id, it.addr, it.state, it.queue_leaderships));
        format!(
            "{} {:?}",
            result.meta_leader_node_id,
            nodes.collect::<Vec<_>>()
        )
    };
    let expected = |leader, queues| {
        let nodes = [
            (1, "n1:5555", 0, 0),
            (2, "n2:5555", 2, queues),
            (3, "n3:5555", 1, 0),
        ];
        format!("{leader} {nodes:?}")
    };
    let mut peer = Peer::led_by(2);
    let (token, _) = asked(&mut peer, &GetClusterStatus {});
    let status = AdminReply::ClusterStatus(ClusterStatus {
        rebalancing: Rebalancing::Enabled,
        pause_ends_at: Millis(0),
        queues: vec![7],
    });
    assert_eq!(summary(peer.replied(token, status)), expected(2, 7));
    let (token, _) = asked(&mut peer, &GetClusterStatus {});
    peer.sees(None, Stale);
    let outcome = Outcome::Unknown;
    peer.event(Event::Unavailable { token, outcome });
    assert_eq!(summary(peer.frame()), expected(0, 0));
    peer.call(6, &GetClusterStatus {});
    assert_eq!(summary(peer.frame()), expected(0, 0));
}

#[test]
fn routes_name_the_leader_or_none() {
    let summary = |seen: Seen| {
        let routes = seen.decode::<GetRoutesResult<'_>>().routes;
        let routes = routes
            .iter()
            .map(|it| (it.queue, it.leader_node_id, it.leader_addr));
        format!("{:?}", routes.collect::<Vec<_>>())
    };
    let named = GetRoutes { queues: vec!["a"] };
    let mut peer = Peer::led_by(2);
    let (token, _) = asked(&mut peer, &named);
    let seen = peer.replied(token, super::cluster::homes(&["a", "b"]));
    assert_eq!(summary(seen), r#"[("a", 2, "n2:5555")]"#);
    peer.sees(None, Stale);
    peer.call(6, &named);
    assert_eq!(summary(peer.frame()), r#"[("a", 0, "")]"#);
    peer.call(6, &GetRoutes::default());
    peer.expect_error(ErrorCode::NodeNotReady, &[]);
}

#[test]
fn drains_and_moves_reach_the_leader() {
    let mut peer = Peer::led_by(2);
    let is = |request, change| matches!(request, AdminRequest::ChangeCluster(it) if it == change);
    let drain = |drain| DrainNode { node_id: 2, drain };
    let (token, request) = asked(&mut peer, &drain(true));
    assert!(is(request, ClusterChange::Drain(NodeId(2))));
    let seen = peer.replied(token, AdminReply::ClusterChanged(Ok(())));
    assert_eq!(seen.decode::<DrainNodeResult>().error_code, ErrorCode::Ok);
    let (token, request) = asked(&mut peer, &drain(false));
    assert!(is(request, ClusterChange::CancelDrain(NodeId(2))));
    let refused = Err(ClusterChangeError::Refused("not now".to_owned()));
    let seen = peer.replied(token, AdminReply::ClusterChanged(refused));
    assert_eq!(seen.error().message, "not now");

    let to = MoveQueueLeader {
        queue: "q",
        target_node_id: 9,
    };
    let (token, _) = asked(&mut peer, &to);
    peer.admin(token, inspected());
    let Request::Admin { reply, request } = peer.request() else {
        panic!("no change");
    };
    assert!(matches!(request, AdminRequest::Group(it)
            if matches!(*it, tanda_model::GroupRequest::Move { to: NodeId(9), .. })));
    let missing = AdminReply::ClusterChanged(Err(ClusterChangeError::NodeNotFound));
    let result: MoveQueueLeaderResult = peer.replied(reply.token, missing).decode();
    assert_eq!(result.error_code, ErrorCode::NodeNotFound);

    // The worker administers the queue, but not the others that may move with it.
    let mut peer = open_as("worker", &worker().0.table());
    peer.sees(Some(2), Current);
    peer.call(6, &to);
    let result: MoveQueueLeaderResult = peer.frame().decode();
    assert_eq!(result.error_code, ErrorCode::Forbidden);
}

#[test]
fn the_handshake_statistics_and_lists_name_the_nodes() {
    let mut peer = Peer::accepted(super::config());
    peer.sees(Some(2), Current);
    peer.send(&handshake_with(None));
    assert_eq!(peer.frame().decode::<HandshakeOk>().node_id, 1);
    peer.requests();
    let (token, _) = asked(&mut peer, &ListQueues {});
    let seen = peer.replied(token, queues(&["a"]));
    let list: ListQueuesResult<'_> = seen.decode();
    assert_eq!(
        (list.cluster_node_count, list.queues[0].leader_node_id),
        (3, 2)
    );
    let (token, _) = asked(&mut peer, &GetStats { queue: "a" });
    let stats = QueueStats {
        group: tanda_model::GroupId::META,
        counts: tanda_model::QueueCounts::default(),
        keys: Vec::new(),
        quantum: 1,
        throttles: Vec::new(),
    };
    let seen = peer.replied(token, AdminReply::Stats(Ok(stats)));
    let stats: GetStatsResult<'_> = seen.decode();
    assert_eq!((stats.replication_count, stats.leader_node_id), (3, 2));
}

#[test]
fn another_virtual_host_has_its_own_configuration() {
    let (mut peer, get) = (Peer::led_by(2), GetConfig { key: "k" });
    peer.session = peer.session.in_vhost(VhostInfo {
        id: VHOST,
        name: "shop".to_owned(),
    });
    peer.call(1, &get);
    assert!(matches!(
        peer.request(),
        Request::Admin {
            request: AdminRequest::VhostConfig(VHOST, _),
            ..
        }
    ));
}

#[test]
fn a_node_without_a_lease_disconnects_a_publisher_but_not_an_operator() {
    let mut peer = Peer::led_by(2);
    peer.pass_ms_without_lease(7_000);
    assert!(peer.frames().is_empty());
    peer.enqueue_to(&["q"]);
    peer.pass_ms_without_lease(7_000);
    peer.pass_ms(1_000);
    let opcodes = Vec::from_iter(peer.frames().iter().map(|it| it.header.opcode));
    assert_eq!(opcodes, [Opcode::Error, Opcode::Disconnect]);
    assert!(peer.session.is_closing());
}

#[test]
fn a_ping_tells_whether_a_node_without_a_lease_is_ready() {
    let ping = |body| super::raw_frame(0x03, 0, 9, body);
    let mut peer = Peer::open();
    peer.sees(None, Stale);
    peer.send(&ping(b"\0\x0btanda:ready"));
    peer.refusal(9, ErrorCode::NodeNotReady);
    peer.send(&ping(b""));
    peer.frame().decode::<Pong>();
    peer.sees(Some(2), Current);
    peer.send(&ping(b"\0\x0btanda:ready"));
    peer.frame().decode::<Pong>();
}
