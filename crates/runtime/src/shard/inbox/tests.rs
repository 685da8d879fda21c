//! Tests the inbox's limits and wakeups.

use std::task::{Context, Waker};

use tanda_model::{
    ConnLimits, ConnRequest, PublishBatch, PublishItem, QueueRequest, ReplyTo, SubId, SubRequest,
};

use super::*;
use crate::shard::deferred::Handler;

type TestInbox = Inbox<u32, u32>;

impl TestInbox {
    fn take(&self, taken: &mut Taken<u32, u32>, want: Want, wait: Wait) {
        self.take_with_deferred(taken, &Deferred::default(), want, wait);
    }
}

fn inbox(requests_max: usize, bytes_max: usize) -> TestInbox {
    Inbox::new(InboxLimits {
        requests_max,
        bytes_max,
    })
}

fn publish(token: u32, bytes: usize) -> Request {
    Request::Queue(
        ReplyTo {
            conn: ConnId(1),
            token,
        },
        QueueRequest::Publish(PublishBatch {
            data: vec![0; bytes].into(),
            ..PublishBatch::default()
        }),
    )
}

fn grant() -> Request {
    Request::Sub(
        SubId {
            conn: ConnId(1),
            token: 9,
        },
        SubRequest::Grant(1),
    )
}

fn tokens(requests: impl IntoIterator<Item = Request>) -> Vec<u32> {
    let token = |request| {
        if let Request::Queue(reply, QueueRequest::Publish(_)) = request {
            return reply.token;
        }
        let Request::Sub(sub, SubRequest::Grant(_)) = request else {
            panic!("{request:?}")
        };
        sub.token
    };
    requests.into_iter().map(token).collect()
}

#[test]
fn refuses_what_is_over_the_count_and_lets_no_later_publish_pass() {
    let inbox = inbox(2, 1 << 20);
    let mut requests = vec![publish(1, 0), publish(2, 0), publish(3, 0), grant()];
    inbox.try_send(&mut requests);
    assert_eq!(tokens(requests), [3]);
    let mut taken = Taken::default();
    inbox.take(&mut taken, Want::All, Wait::No);
    assert_eq!(tokens(taken.requests), [1, 2, 9]);
}

#[test]
fn a_small_publish_does_not_overtake_a_large_refused_one() {
    let inbox = inbox(100, 1000);
    let mut requests = vec![publish(1, 500), publish(2, 5000), publish(3, 1)];
    inbox.try_send(&mut requests);
    assert_eq!(tokens(requests), [2, 3]);
}

#[test]
fn one_request_over_the_byte_limit_passes_alone() {
    let inbox = inbox(100, 1000);
    let mut requests = vec![publish(1, 5000)];
    inbox.try_send(&mut requests);
    assert!(requests.is_empty());
}

#[test]
fn finished_requests_do_not_count_while_the_thread_sleeps() {
    let inbox = Arc::new(inbox(100, 1000));
    let thread = std::thread::spawn({
        let inbox = Arc::clone(&inbox);
        move || {
            let mut taken = Taken::default();
            inbox.take(&mut taken, Want::All, Wait::Until(None));
            taken.requests.clear();
            inbox.take(&mut taken, Want::All, Wait::Until(None));
            tokens(taken.requests)
        }
    });
    inbox.try_send(&mut vec![publish(1, 0)]);
    while {
        let state = lock(&inbox.state);
        !state.waiting.requests.is_empty() || state.sleep != Sleep::WakeOnAny
    } {
        std::thread::yield_now();
    }
    let mut large = vec![publish(2, 5000)];
    inbox.try_send(&mut large);
    let refused = tokens(large);
    inbox.try_send(&mut vec![publish(3, 0)]);
    assert_eq!(refused, [0_u32; 0]);
    assert_eq!(thread.join().unwrap().first(), Some(&2));
}

#[test]
fn small_and_large_requests_do_not_crowd_each_other_out() {
    let inbox = inbox(1000, 10_000);
    let mut small: Vec<_> = (0..100).map(|token| publish(token, 100)).collect();
    inbox.try_send(&mut small);
    assert!(!small.is_empty(), "the small ones fill it");
    let mut large = vec![publish(200, 50_000)];
    inbox.try_send(&mut large);
    assert_eq!(tokens(large), [0_u32; 0]);
    let mut second = vec![publish(201, 5000)];
    inbox.try_send(&mut second);
    assert_eq!(tokens(second), [201], "one at a time over the limit");

    let mut taken = Taken::default();
    inbox.take(&mut taken, Want::All, Wait::No);
    taken.requests.clear();
    inbox.take(&mut taken, Want::All, Wait::No);
    inbox.try_send(&mut vec![publish(300, 50_000)]);
    let mut small = vec![publish(301, 100)];
    inbox.try_send(&mut small);
    assert_eq!(tokens(small), [0_u32; 0]);
}

#[test]
fn grants_do_not_crowd_publishes_out() {
    let inbox = inbox(10, 1 << 20);
    inbox.try_send(&mut (0..100).map(|_| grant()).collect());
    let mut requests = vec![publish(1, 0)];
    inbox.try_send(&mut requests);
    assert_eq!(tokens(requests), [0_u32; 0]);
}

#[test]
fn requests_count_until_the_thread_comes_back_for_more() {
    let inbox = inbox(1, 1 << 20);
    inbox.try_send(&mut vec![publish(1, 0)]);
    let mut taken = Taken::default();
    inbox.take(&mut taken, Want::All, Wait::No);
    let mut second = vec![publish(2, 0)];
    inbox.try_send(&mut second);
    assert_eq!(tokens(second), [2]);
    taken.requests.clear();
    inbox.take(&mut taken, Want::All, Wait::No);
    let mut third = vec![publish(3, 0)];
    inbox.try_send(&mut third);
    assert!(third.is_empty());
}

#[test]
fn connect_and_disconnect_always_pass_and_bookkeeping_has_a_bound() {
    let inbox = inbox(1, 1 << 20);
    let conn = ConnId(1);
    let limits = ConnLimits {
        outbound_bytes_max: 1,
        subscriptions_max: 1,
    };
    let mut requests = vec![
        publish(1, 0),
        grant(),
        grant(),
        Request::Conn(conn, ConnRequest::Connect(limits)),
        Request::Conn(conn, ConnRequest::Disconnect),
    ];
    inbox.try_send(&mut requests);
    assert_eq!(tokens(requests), [9]);
}

#[test]
fn a_sleeping_thread_is_woken_by_a_request() {
    let inbox = Arc::new(inbox(10, 1 << 20));
    let thread = std::thread::spawn({
        let inbox = Arc::clone(&inbox);
        move || {
            let mut taken = Taken::default();
            inbox.take(&mut taken, Want::All, Wait::Until(None));
            tokens(taken.requests)
        }
    });
    inbox.try_send(&mut vec![publish(7, 0)]);
    assert_eq!(thread.join().unwrap(), [7]);
}

#[test]
fn requests_do_not_wake_a_thread_that_waits_for_the_disk() {
    let inbox = Arc::new(inbox(10, 1 << 20));
    let thread = std::thread::spawn({
        let inbox = Arc::clone(&inbox);
        move || {
            let mut taken = Taken::default();
            inbox.take(&mut taken, Want::NoRequests, Wait::Until(None));
            (taken.requests.len(), taken.finished)
        }
    });
    inbox.try_send(&mut vec![publish(7, 0)]);
    inbox.finished(5);
    assert_eq!(thread.join().unwrap(), (0, vec![5]));
}

/// Whether a wakeup has been requested since the last call.
fn is_wake_requested(inbox: &TestInbox) -> bool {
    let owed = std::pin::pin!(inbox.wake_requested());
    owed.poll(&mut Context::from_waker(Waker::noop()))
        .is_ready()
}

#[test]
fn the_first_quiet_request_requests_a_wakeup() {
    let inbox = inbox(9, 1 << 20);
    let sleep = || lock(&inbox.state).sleep;
    let take_and_sleep = || {
        inbox.take(&mut Taken::default(), Want::All, Wait::No);
        lock(&inbox.state).sleep = Sleep::WakeOnAny;
    };
    let send = |enough| {
        inbox.try_send_quietly(&mut vec![publish(1, 0)], enough);
        (is_wake_requested(&inbox), inbox.gathered(), sleep())
    };
    assert_eq!(send(3), (false, 1, Sleep::Awake));
    assert!(!inbox.is_empty());
    take_and_sleep();
    assert_eq!(send(3), (true, 1, Sleep::WakeOnAny));
    assert_eq!(send(3), (false, 2, Sleep::WakeOnAny));
    assert_eq!(send(3), (false, 0, Sleep::Awake));
    take_and_sleep();
    inbox.wake_shard();
    assert_eq!(send(3), (true, 1, Sleep::WakeOnAny));
    inbox.wake_shard();
    assert_eq!((inbox.gathered(), sleep()), (0, Sleep::Awake));
    // An urgent request wakes the thread for the quiet ones too, including later ones.
    take_and_sleep();
    assert_eq!(send(9), (true, 1, Sleep::WakeOnAny));
    assert_eq!(send(1), (false, 0, Sleep::Awake));
    assert_eq!(send(9), (false, 0, Sleep::Awake));
}

#[test]
fn sleeping_with_quiet_requests_pending_requests_a_wakeup() {
    let inbox = Arc::new(inbox(9, 1 << 20));
    inbox.try_send_quietly(&mut vec![publish(1, 0)], 9);
    let thread = std::thread::spawn({
        let inbox = Arc::clone(&inbox);
        move || {
            let mut taken = Taken::default();
            inbox.take(&mut taken, Want::All, Wait::Until(None));
            taken.requests.len()
        }
    });
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.unwrap().block_on(inbox.wake_requested());
    inbox.try_send_quietly(&mut vec![publish(2, 0)], 9);
    inbox.wake_shard();
    assert_eq!(thread.join().unwrap(), 2);
}

/// A node for which every message is too costly to be handled at once.
struct Slow;

impl Handler for Slow {
    fn items_within(&mut self, _: &PublishBatch, _: &[PublishItem], _: usize) -> usize {
        0
    }

    fn routing_steps(&self) -> u64 {
        0
    }

    fn handle(&mut self, request: Request) {
        panic!("{request:?} was not deferred");
    }

    fn is_blocked(&self, _: ConnId) -> bool {
        false
    }

    fn is_late(&self) -> bool {
        false
    }
}

#[test]
fn deferred_requests_of_one_virtual_host_leave_room_for_others() {
    let to = |vhost, token| {
        let mut request = publish(token, 0);
        if let Request::Queue(_, QueueRequest::Publish(batch)) = &mut request {
            batch.vhost = VhostId(vhost);
            batch.items.push(PublishItem::default());
        }
        request
    };
    let (inbox, mut deferred) = (inbox(4, 1 << 20), Deferred::default());
    for token in 1..=4 {
        deferred.handle_or_defer(to(1, token), &mut Slow);
    }
    inbox.take_with_deferred(&mut Taken::default(), &deferred, Want::All, Wait::No);
    let mut requests = vec![to(1, 5)];
    inbox.try_send(&mut requests);
    assert_eq!(tokens(requests), [5]);
    let mut requests = vec![to(2, 6), to(2, 7), to(2, 8)];
    inbox.try_send(&mut requests);
    assert_eq!(tokens(requests), [8]);
}
