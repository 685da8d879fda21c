//! Random histories of a paged queue, with peeks and redrives that overlap other requests.

use std::collections::BTreeMap;

use proptest::prelude::*;
use tanda_model::manage::browse::{Filter, Peek, RedriveStep};
use tanda_model::{
    AdminCall, AdminReply, Event, Held, LeaseMode, MessageId, Output, QueueRequest, ReplyTo,
    Request, Settlement, SubRequest,
};

use super::{containing, paging, payload, payloads, peek_all, peek_request, redrive};
use crate::harness::late_reads::ReadMode;
use crate::harness::{CONN, Harness, Msg, batch, build, delivered_ids, settle_batch};

#[derive(Clone, Debug)]
enum Op {
    Publish {
        count: usize,
        keys: usize,
        delay_ms: u64,
        transient: bool,
    },
    /// Leases messages and settles them at once.
    Take(u32, Settlement),
    Advance(u64),
    /// Starts a peek or a redrive, which runs during the following operations.
    Browse(u8),
    Pass,
    Snapshot,
    Restart,
}

fn ops(transient: bool) -> impl Strategy<Value = Vec<Op>> {
    let publish =
        (1..40_usize, 1..4_usize, 0..8_u8).prop_map(move |(count, keys, kind)| Op::Publish {
            count,
            keys,
            delay_ms: 50 * u64::from(kind == 0),
            transient: transient && kind == 1,
        });
    let settlement = prop_oneof![Just(Settlement::Ack), Just(Settlement::Requeue)];
    let op = prop_oneof![
        4 => publish,
        3 => (1..12_u32, settlement).prop_map(|(count, how)| Op::Take(count, how)),
        1 => (0..100_u64).prop_map(Op::Advance),
        3 => (0..10_u8).prop_map(Op::Browse),
        3 => Just(Op::Pass),
        1 => Just(Op::Snapshot),
        1 => Just(Op::Restart),
    ];
    prop::collection::vec(op, 1..30)
}

struct Run {
    h: Harness,
    /// The payloads that were published and not acknowledged.
    present: BTreeMap<MessageId, String>,
    published: usize,
    delivered: Vec<MessageId>,
    replies: Vec<AdminReply>,
}

impl Run {
    fn new() -> Self {
        let mut h = Harness::with_config(paging());
        h.has_unlogged_weights = true;
        h.create_plain("q");
        h.create_plain("to");
        Self {
            h,
            present: BTreeMap::new(),
            published: 0,
            delivered: Vec::new(),
            replies: Vec::new(),
        }
    }

    fn reply(&mut self) -> ReplyTo {
        build::reply_to(CONN, self.h.token())
    }

    fn start(&mut self, call: impl AdminCall) {
        let (reply, request) = (self.reply(), call.into_request());
        let out = self.h.handle(Request::Admin { reply, request });
        self.keep(out);
    }

    fn keep(&mut self, out: Vec<Output>) {
        for output in out {
            if let Event::Admin { reply, .. } = output.event {
                self.replies.push(*reply);
            }
        }
    }

    fn pass(&mut self) -> Vec<MessageId> {
        let mut out = Vec::new();
        self.h.complete_read();
        let _more = self.h.engine.run(self.h.now, &mut self.h.journal, &mut out);
        self.h.engine.assert_invariants();
        let ids = delivered_ids(&out);
        self.keep(out);
        ids
    }

    fn finish(&mut self) {
        let out = self.h.run();
        self.keep(out);
    }

    fn apply(&mut self, op: &Op) {
        match *op {
            Op::Publish {
                count,
                keys,
                delay_ms,
                transient,
            } => {
                for n in self.published..self.published + count {
                    let text = format!("{n:04}");
                    let message = Msg::to("q").key(&(n % keys).to_string()).payload(&text);
                    let message = Msg {
                        transient,
                        ..message.delay(delay_ms)
                    };
                    let (reply, request) = (self.reply(), QueueRequest::Publish(batch(&[message])));
                    let out = self.h.handle(Request::Queue(reply, request));
                    if let Event::Queue(_, tanda_model::QueueEvent::Published(results)) =
                        &out[0].event
                        && let tanda_model::PublishResult::Stored(id) = results[0]
                    {
                        self.present.insert(id, text);
                    }
                }
                self.published += count;
            }
            Op::Take(count, how) => self.take(count, how),
            Op::Advance(ms) => self.h.now = self.h.now.after_ms(ms),
            Op::Pass => drop(self.pass()),
            Op::Snapshot => self.h.take_snapshot(),
            Op::Restart => self.h.restart(0),
            Op::Browse(_) => {}
        }
    }

    fn take(&mut self, count: u32, how: Settlement) {
        let sub = self
            .h
            .subscribe_as(CONN, "q", Some(count), LeaseMode::Connection);
        let ids = self.pass();
        let items: Vec<_> = ids.iter().map(|id| (*id, how)).collect();
        let (reply, request) = (
            self.reply(),
            QueueRequest::Settle(settle_batch("q", &items)),
        );
        self.h.handle(Request::Queue(reply, request));
        self.h
            .handle(Request::Sub(sub, SubRequest::Unsubscribe(Held::Requeue)));
        self.present
            .retain(|id, _| how != Settlement::Ack || !ids.contains(id));
        self.delivered.extend(ids);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn peeking_changes_nothing_and_misses_nothing(ops in ops(true)) {
        let (mut peeked, mut plain) = (Run::new(), Run::new());
        let mut started_with = Vec::new();
        // A restart would drop the transient messages.
        for op in ops.iter().filter(|op| !matches!(op, Op::Restart)) {
            if matches!(op, Op::Browse(_)) && started_with.len() == peeked.replies.len() {
                started_with.push(peeked.present.clone());
                peeked.start(peek_request("q", 0, 10_000, &Filter::default()));
            }
            peeked.apply(op);
            plain.apply(op);
        }
        peeked.finish();
        plain.finish();
        prop_assert_eq!(&peeked.delivered, &plain.delivered);
        prop_assert_eq!(&peeked.h.journal.records, &plain.h.journal.records);
        prop_assert_eq!(&peeked.h.journal.pages, &plain.h.journal.pages);
        prop_assert_eq!(peeked.h.engine.next_deadline(), plain.h.engine.next_deadline());
        prop_assert_eq!(started_with.len(), peeked.replies.len());
        for (before, reply) in started_with.iter().zip(&peeked.replies) {
            let page = Peek::from_reply(reply.clone()).unwrap().unwrap();
            let seen: Vec<_> = page.messages.iter().map(|it| it.id).collect();
            prop_assert!(seen.is_sorted_by(|a, b| a < b));
            prop_assert!(page.messages.iter().all(|it| before[&it.id] == payload(it)));
            let mut stayed = before.keys().filter(|id| peeked.present.contains_key(id));
            prop_assert!(page.next.is_some() || stayed.all(|id| seen.contains(id)));
        }
        let expected: Vec<_> = peeked.present.values().cloned().collect();
        prop_assert_eq!(payloads(&mut peeked.h, "q"), expected);
    }

    #[test]
    fn a_redrive_takes_exactly_its_matches_and_keeps_the_order_of_the_rest(ops in ops(false)) {
        let mut run = Run::new();
run.h.journal.reads.mode = ReadMode::LateOnly.for_seed(ops.len() as u64);
        let first = redrive(&mut run.h, "q", &["to"]);
        let step = |digit: u8| RedriveStep {
            positions: 0..u64::MAX,
            filter: containing(&digit.to_string()),
            to: Some("to".to_owned()),
            ..first.clone()
        };
        for op in &ops {
            if let Op::Browse(digit) = op {
                run.start(step(*digit));
            }
            run.apply(op);
        }
        run.start(step(3));
        run.finish();
        run.h.advance(100);
        let (left, moved) = (payloads(&mut run.h, "q"), payloads(&mut run.h, "to"));
        prop_assert!(left.iter().all(|it| !it.contains('3')));
        let mut all = [left, moved].concat();
        all.sort();
        prop_assert_eq!(all, run.present.values().cloned().collect::<Vec<_>>());
        run.h.assert_replicated();
        let left = peek_all(&mut run.h, "q", &Filter::default());
        run.h.subscribe(CONN, "q", None);
        let delivered = delivered_ids(&run.h.run());
        for key in ["0", "1", "2"] {
            let ids = left.iter().filter(|it| it.fairness_key == key).map(|it| it.id);
            let ids: Vec<_> = ids.collect();
            prop_assert!(delivered.iter().filter(|id| ids.contains(id)).eq(&ids));
        }
    }
}
