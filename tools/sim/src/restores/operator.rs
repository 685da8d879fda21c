//! The client of the restore test, which sends the requests of the route `restore`.

use bytes::Bytes;
use tanda_engine::SavedMessageBatch;
use tanda_model::manage::browse::Peeked;
use tanda_model::manage::import::{FindMessages, RestoreMessages};
use tanda_model::settings::{Setting, Values};
use tanda_model::{
    AdminCall, AdminRequest, Form, GroupId, GroupReply, GroupRequest, PublishBatch, PublishItem,
    PublishTarget, QueueRequest, SettleBatch, SettleItem, Settlement, Span, SubscribeSpec, VhostId,
};
use tanda_wal::mem_disk::MemDisk;

use super::{NUMBER, QUEUE, backup};
use crate::Canary;
use crate::clients::settings::requests::{append, encode_fila, span};
use crate::failure::{Check, Violation};
use crate::faultless::{Client, held_in};
use crate::invariants::recovers::stuck;
use crate::random::Random;
use crate::settings::{Listing, Operation};

const VHOST: VhostId = VhostId::DEFAULT;
const NAMED: &str = "failed";
const JOBS: u64 = 400;
/// Longer than a run.
const DELAY_MS: u64 = 86_400_000;
/// The time that the broker gets to recover, or to hand over its dead letters.
const SETTLE_MS: u64 = 15_000;

pub(super) struct Operator<'a> {
    client: Client<'a>,
    dead_letter_queue: &'static str,
    random: Random,
    canary: Canary,
}

impl<'a> Operator<'a> {
    pub(super) fn create(
        seed: u64,
        canary: Canary,
        mut client: Client<'a>,
    ) -> Result<Self, Violation> {
        let mut random = Random::stream(seed, "operator");
        client.broker.latency.link_ms = random.below(3);
        client.broker.latency.sync_ms = random.between(1, 5);
        client.broker.latency.read_ms = random.below(2);
        let mut values = Values::default();
        values.set(Setting::QueueType, Some("fila".into()));
        let mut dead_letter_queue = "jobs.dlq";
        if seed % 2 == 1 {
            dead_letter_queue = NAMED;
            client.apply(NAMED, &Operation::Create)?;
            values.set(Setting::DeadLetterQueue, Some(NAMED.into()));
        }
        client.apply(QUEUE, &Operation::Define(values))?;
        client.send(QueueRequest::Publish(draw_jobs(&mut random)))?;
        Ok(Self {
            client,
            dead_letter_queue,
            random,
            canary,
        })
    }

    pub(super) fn list(&mut self, queue: &str) -> Result<Vec<Peeked>, Violation> {
        Listing::peek(queue, &mut |it| self.client.ask(it))
    }

    pub(super) fn back_up(&mut self) -> Result<Vec<Bytes>, Violation> {
        let mut group = GroupId::META;
        if let GroupReply::Homes(homes) = self.client.call(GroupRequest::ListHomes(VHOST))? {
            group = homes
                .iter()
                .find(|it| &*it.0 == QUEUE)
                .map_or(group, |it| it.1);
        }
        let records = backup::records_of(&mut self.client, group);
        let batches = records.and_then(|it| backup::batches_of(&it, QUEUE));
        let batches = batches.filter(|it| !it.is_empty());
        batches.ok_or_else(|| stuck("the backup has failed or has no jobs"))
    }

    /// Lets some jobs fail and others finish, and sometimes purges the rest.
    pub(super) fn lose_jobs(&mut self) -> Check {
        for _ in 0..8 {
            self.fail_jobs(8)?;
            self.settle_jobs(15, Settlement::Ack)?;
        }
        if self.random.one_in(2) {
            let name = QUEUE.to_owned();
            self.client
                .ask(AdminRequest::PurgeQueue { vhost: VHOST, name })?;
        }
        self.client.pass(SETTLE_MS)
    }

    /// Returns the number of stored jobs.
    pub(super) fn restore(&mut self, batch: &Bytes) -> Result<u64, Violation> {
        let request = self.prepare(batch)?;
        match self.client.call(request)? {
            Ok(it) if it.import.refusal.is_none() => Ok(it.import.stored),
            reply => Err(stuck(&format!("a restore fails with {reply:?}"))),
        }
    }

    /// One node or all lose their power before, while or after the batch is stored.
    pub(super) fn crash_during_restore(&mut self, batch: &Bytes) -> Check {
        let request = self.prepare(batch)?;
        self.client.ask_without_waiting(request.into_request());
        self.client.pass(self.random.length(64) as u64)?;
        let broker = &mut self.client.broker;
        let only = self
            .random
            .one_in(2)
            .then(|| self.random.index(broker.nodes()));
        for node in (0..broker.nodes()).filter(|it| only.is_none_or(|only| only == *it)) {
            broker.crash(node, MemDisk::crash);
        }
        broker.restart()?;
        self.client.pass(SETTLE_MS)?;
        self.client.reconnect()
    }

    pub(super) fn await_dead_letters(&mut self) -> Result<Vec<Peeked>, Violation> {
        self.client.pass(SETTLE_MS)?;
        self.list(self.dead_letter_queue)
    }

    /// A job fails before each request.
    fn prepare(&mut self, batch: &Bytes) -> Result<RestoreMessages, Violation> {
        let mut found = Vec::new();
        if self.dead_letter_queue == NAMED && self.canary != Canary::IgnoredDeadLetters {
            for name in [QUEUE, NAMED] {
                self.fail_jobs(1)?;
                let reply = self.client.call(FindMessages {
                    vhost: VHOST,
                    name: name.to_owned(),
                    ids: SavedMessageBatch::ids(batch).unwrap_or_default(),
                    as_dead_letters: name == NAMED,
                })?;
                found.extend(reply.map_err(|it| stuck(&format!("a search fails with {it:?}")))?);
            }
        }
        self.fail_jobs(1)?;
        Ok(RestoreMessages {
            vhost: VHOST,
            name: QUEUE.to_owned(),
            batch: batch.clone(),
            found,
            dry_run: false,
        })
    }

    fn fail_jobs(&mut self, count: u32) -> Check {
        let error = Span::default();
        self.settle_jobs(count, Settlement::Abandon { error })
    }

    fn settle_jobs(&mut self, count: u32, settlement: Settlement) -> Check {
        let token = self.client.subscribe(SubscribeSpec {
            queue: QUEUE.to_owned(),
            credit: Some(count),
            ..SubscribeSpec::default()
        })?;
        self.client.pass(200)?;
        self.client.unsubscribe(token);
        let mut request = SettleBatch::default();
        for (_, batch) in self.client.deliveries.drain(..) {
            request
                .items
                .extend(batch.items.iter().map(|it| SettleItem {
                    queue: held_in(&batch),
                    id: it.id,
                    settlement,
                }));
        }
        self.client.send(QueueRequest::Settle(request)).map(drop)
    }
}

fn draw_jobs(random: &mut Random) -> PublishBatch {
    let mut data = Vec::new();
    let item = |number: u64| {
        let start = data.len();
        encode_fila(&mut data, &[(NUMBER, number.to_string())], b"job");
        PublishItem {
            form: Form::Fila,
            content: span(start..data.len()),
            target: PublishTarget::Name(append(&mut data, QUEUE)),
            fairness_key: append(&mut data, &random.below(3).to_string()),
            delay_ms: u64::from(random.one_in(4)) * random.between(DELAY_MS, 2 * DELAY_MS),
            ..PublishItem::default()
        }
    };
    PublishBatch {
        items: (0..JOBS).map(item).collect(),
        data: data.into(),
        ..PublishBatch::default()
    }
}
