//! Tests the order in which deferred requests reach the node, and their replies.

use tanda_model::{MessageId, PublishResult, QueueEvent, QueueRequest, ReplyTo, SettleBatch};

use super::*;

/// A node on which each message costs `weight` steps.
#[derive(Default)]
struct FakeNode {
    steps: u64,
    handled: Vec<Request>,
    blocked: Vec<ConnId>,
}

impl Handler for FakeNode {
    fn items_within(&mut self, _: &PublishBatch, items: &[PublishItem], steps: usize) -> usize {
        let mut sum = 0;
        let fits = |item: &&PublishItem| {
            sum += item.weight as usize;
            sum <= steps
        };
        items.iter().take_while(fits).count()
    }

    fn routing_steps(&self) -> u64 {
        self.steps
    }

    fn handle(&mut self, request: Request) {
        let costs = batch_of(&request).items.iter();
        self.steps += costs.map(|item| u64::from(item.weight)).sum::<u64>();
        self.handled.push(request);
    }

    fn is_blocked(&self, conn: ConnId) -> bool {
        self.blocked.contains(&conn)
    }

    fn is_late(&self) -> bool {
        false
    }
}

#[derive(Default)]
struct Shard {
    deferred: Deferred,
    node: FakeNode,
}

impl Shard {
    /// True when the request was handled at once.
    fn send(&mut self, request: Request) -> bool {
        self.deferred.handle_or_defer(request, &mut self.node);
        self.node.handled.pop().is_some()
    }

    fn turn(&mut self) -> Vec<Request> {
        self.deferred.run_turn(&mut self.node);
        std::mem::take(&mut self.node.handled)
    }

    /// Runs all turns and returns the batch sizes handled in each.
    fn turns(&mut self) -> Vec<Vec<usize>> {
        let mut turns = Vec::new();
        while !self.deferred.is_empty() {
            turns.push(self.turn().iter().map(item_count).collect());
        }
        turns
    }
}

fn batch_of(request: &Request) -> &PublishBatch {
    let Request::Queue(_, QueueRequest::Publish(batch) | QueueRequest::Transaction(batch, _)) =
        request
    else {
        panic!("{request:?}")
    };
    batch
}

/// Connections 100 to 199 are in virtual host 1, and so on.
fn publish(conn: u32, items: usize, steps_each: usize) -> Request {
    let item = PublishItem {
        weight: u32::try_from(steps_each).unwrap(),
        ..PublishItem::default()
    };
    Request::Queue(
        ReplyTo {
            conn: ConnId(conn.into()),
            token: 7,
        },
        QueueRequest::Publish(PublishBatch {
            vhost: VhostId(conn / 100),
            items: vec![item; items],
            ..PublishBatch::default()
        }),
    )
}

/// The node's reply to a piece; every message ID is filled with `mark`.
fn published(piece: &Request, mark: u8) -> (ConnId, Event) {
    let ReplyTo { conn, token } = piece.reply_to().unwrap();
    let id = MessageId::from_bytes([mark; 16]);
    let results = vec![PublishResult::Stored(id); item_count(piece)];
    (conn, Event::Queue(token, QueueEvent::Published(results)))
}

#[test]
fn costly_messages_go_in_pieces_of_one_turn() {
    let mut shard = Shard::default();
    assert!(!shard.send(publish(1, 10, TURN_STEPS / 4)));
    assert_eq!(shard.turns(), [[4], [4], [2]]);
}

#[test]
fn only_the_virtual_host_with_too_much_deferred_is_overloaded() {
    let mut shard = Shard::default();
    for conn in [1, 100, 101, 101] {
        assert!(!shard.send(publish(conn, 10, TURN_STEPS)));
    }
    let bytes = 3 * publish(1, 10, 0).weight_bytes();
    for (requests_max, bytes_max, count) in [(3, bytes + 1, 1), (4, bytes, 1), (4, bytes + 1, 0)] {
        let limits = InboxLimits {
            requests_max,
            bytes_max,
        };
        assert_eq!(shard.deferred.overloaded(limits), [VhostId(1)][..count]);
    }
}

#[test]
fn small_requests_of_others_pass_and_those_of_its_connection_wait_in_order() {
    let mut shard = Shard::default();
    assert!(shard.send(publish(1, PIECE_ITEMS, 20)));
    assert!(!shard.send(publish(1, 2 * PIECE_ITEMS + 1, 0)));
    assert!(!shard.send(publish(1, 2, 0)));
    assert!(!shard.send(publish(1, 3, 0)));
    assert!(shard.send(publish(2, 4, 0)));
    assert!(!shard.send(publish(3, PIECE_ITEMS + 5, 0)));
    assert_eq!(shard.deferred.requests().count(), 4);
    // It alternates with the other large batch.
    let sizes = [PIECE_ITEMS, PIECE_ITEMS, PIECE_ITEMS, 5, 1, 2, 3];
    assert_eq!(shard.turns().concat(), sizes);
    assert!(shard.send(publish(1, 1, 0)));
}

#[test]
fn many_requests_that_each_fit_a_turn_do_not_share_a_round() {
    let mut shard = Shard::default();
    for conn in [1, 2, 1, 3, 1, 4] {
        assert!(!shard.send(publish(conn, 1, TURN_STEPS / 2)));
    }
    assert_eq!(shard.turns(), [[1, 1]; 3]);
}

#[test]
fn a_virtual_host_gets_its_share_whatever_another_one_sends() {
    let mut shard = Shard::default();
    for conn in 100..150 {
        shard.send(publish(conn, 5, 10 * TURN_STEPS));
    }
    shard.send(publish(200, 40, TURN_STEPS / 4));
    let handled: Vec<_> = (0..20).flat_map(|_| shard.turn()).collect();
    let messages_of = |vhost| {
        let mine = handled.iter().filter(|it| vhost_of(it) == Some(vhost));
        mine.map(item_count).sum::<usize>()
    };
    assert_eq!([VhostId(1), VhostId(2)].map(messages_of), [1, 40]);
}

#[test]
fn a_costly_transaction_waits_for_a_turn_stays_whole_and_is_paid_for() {
    let mut shard = Shard::default();
    let like = publish(1, 3, TURN_STEPS);
    assert!(!shard.send(Request::Queue(
        like.reply_to().unwrap(),
        QueueRequest::Transaction(batch_of(&like).clone(), SettleBatch::default())
    )));
    assert!(!shard.send(publish(1, 1, 0)));
    assert_eq!(shard.turns(), [vec![3], vec![], vec![], vec![1]]);
}

#[test]
fn replies_to_pieces_are_joined_in_order() {
    let mut shard = Shard::default();
    shard.send(publish(1, 5, TURN_STEPS / 2));
    // Every piece so far has its reply, but the batch has more pieces.
    let mut released = vec![published(&shard.turn()[0], 1)];
    shard.deferred.join(&mut released);
    assert!(released.is_empty());
    let (second, third) = (shard.turn().remove(0), shard.turn().remove(0));
    let other = (ConnId(2), Event::StorageFailed { token: 9 });
    released = vec![published(&third, 3), other];
    shard.deferred.join(&mut released);
    assert!(matches!(released[..], [(ConnId(2), _)]));
    released = vec![published(&second, 2)];
    shard.deferred.join(&mut released);
    let [(ConnId(1), Event::Queue(7, QueueEvent::Published(results)))] = &released[..] else {
        panic!("{released:?}")
    };
    let stored = |mark| PublishResult::Stored(MessageId::from_bytes([mark; 16]));
    assert_eq!(*results, [1, 1, 2, 2, 3].map(stored));
}

#[test]
fn a_log_failure_in_one_piece_fails_the_batch() {
    let mut shard = Shard::default();
    shard.send(publish(1, 2, TURN_STEPS));
    let first = shard.turn().remove(0);
    let ReplyTo { conn, token } = shard.turn()[0].reply_to().unwrap();
    let failed = (conn, Event::StorageFailed { token });
    let mut released = vec![published(&first, 1), failed];
    shard.deferred.join(&mut released);
    assert!(matches!(
        released[..],
        [(ConnId(1), Event::StorageFailed { token: 7 })]
    ));
}

#[test]
fn the_text_of_a_limit_in_one_piece_precedes_the_joined_reply() {
    let mut shard = Shard::default();
    shard.send(publish(1, 2, TURN_STEPS));
    let (first, second) = (shard.turn().remove(0), shard.turn().remove(0));
    let limit = tanda_model::Limit::VhostMemory(VhostId::DEFAULT);
    let mut reasons = tanda_model::Reasons::default();
    reasons.add_limit(limit, || "text".to_owned());
    let ReplyTo { conn, token } = first.reply_to().unwrap();
    let reasons = (conn, Event::Queue(token, QueueEvent::Reasons(reasons)));
    let mut released = vec![reasons, published(&first, 1), published(&second, 2)];
    shard.deferred.join(&mut released);
    let [
        (ConnId(1), Event::Queue(7, QueueEvent::Reasons(reasons))),
        _,
    ] = &released[..]
    else {
        panic!("{released:?}")
    };
    assert_eq!(reasons.of_limit(limit), "text");
}

#[test]
fn the_publishes_of_a_blocked_connection_wait_while_they_fit() {
    let mut shard = Shard {
        deferred: Deferred::new(Size {
            requests: 2,
            bytes: usize::MAX,
        }),
        ..Shard::default()
    };
    shard.node.blocked = vec![ConnId(1), ConnId(2)];
    shard.send(publish(1, 2, TURN_STEPS));
    shard.send(publish(1, 3, 0));
    assert_eq!(shard.turns().concat(), [0; 0]);
    shard.send(publish(2, 1, TURN_STEPS));
    assert_eq!(shard.turns().concat(), [1], "the second does not fit");
    shard.node.blocked.clear();
    shard.deferred.resume(|_| false);
    assert_eq!(shard.turns().concat(), [1, 1, 3]);
}

#[test]
fn another_request_of_a_blocked_connection_does_not_wait() {
    let mut shard = Shard {
        deferred: Deferred::new(Size {
            requests: 9,
            bytes: usize::MAX,
        }),
        ..Shard::default()
    };
    shard.node.blocked = vec![ConnId(1)];
    let like = publish(1, 1, TURN_STEPS);
    shard.send(like.clone());
    assert_eq!(shard.turns().concat(), [0; 0]);
    let commit = QueueRequest::Transaction(batch_of(&like).clone(), SettleBatch::default());
    shard.send(Request::Queue(like.reply_to().unwrap(), commit));
    assert_eq!(shard.turns().concat(), [1, 1]);
}
