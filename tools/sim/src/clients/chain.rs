//! A worker that passes each job to another queue by a confirmed publish and then an ack.

use std::collections::BTreeMap;

use tanda_model::{
    ConnId, Content, Event, Form, LeaseMode, PublishBatch, PublishItem, PublishResult,
    PublishTarget, QueueEvent, QueueRequest, ReplyTo, Request, SettleBatch, SettleItem, Settlement,
    SubId, SubRequest, SubscribeSpec,
};

use super::settings::requests::{append, encode_fila, span};
use crate::faultless::held_in;
use crate::host::{Host, Hosts};
use crate::random::Random;

/// The jobs that each worker adds to the chain.
const JOBS: u32 = 8;

pub(crate) struct ChainWorker {
    /// The payloads of the confirmed jobs that this worker has added to the chain.
    pub(crate) jobs: Vec<String>,
    host: usize,
    conn: ConnId,
    target: String,
    token: u32,
    /// The content and the ack of each running job.
    running: Vec<(Vec<u8>, SettleItem)>,
    /// The ack that waits for each publish.
    acks: BTreeMap<u32, SettleItem>,
}

impl ChainWorker {
    pub(crate) fn connect(
        hosts: &mut Hosts,
        host: usize,
        source: &str,
        target: &str,
    ) -> Option<Self> {
        let conn = hosts[host].connect_local()?;
        let mut worker = Self {
            jobs: Vec::new(),
            running: Vec::new(),
            host,
            conn,
            target: target.to_owned(),
            token: 0,
            acks: BTreeMap::new(),
        };
        let subscribe = SubRequest::Subscribe(SubscribeSpec {
            queue: source.to_owned(),
            lease: LeaseMode::Connection,
            ..SubscribeSpec::default()
        });
        let host = &mut hosts[host];
        (host.channel).push_back(Request::Sub(SubId { conn, token: 0 }, subscribe));
        for token in 1..=JOBS {
            let mut content = Vec::new();
            encode_fila(&mut content, &[], worker.payload(token).as_bytes());
            worker.publish(host, content);
        }
        Some(worker)
    }

    pub(crate) fn disconnect(self, hosts: &mut Hosts) {
        hosts[self.host].disconnect_local(self.conn);
    }

    pub(crate) fn step(&mut self, hosts: &mut Hosts, random: &mut Random) {
        let host = &mut hosts[self.host];
        let mail = host.local_mail.get_mut(&self.conn.0).map(core::mem::take);
        for event in mail.unwrap_or_default() {
            if let Event::Queue(_, QueueEvent::Delivery(batch)) = event {
                for item in &batch.items {
                    let content = Content::new(item.form, batch.content(item));
                    let ack = SettleItem {
                        queue: held_in(&batch),
                        id: item.id,
                        settlement: Settlement::Ack,
                    };
                    self.running
                        .push((content.without_attributes().to_vec(), ack));
                }
            } else if let Event::Queue(token, QueueEvent::Published(results)) = event
                && let [PublishResult::Stored(_)] = results[..]
            {
                let mut acks = SettleBatch::default();
                acks.items.extend(self.acks.remove(&token));
                match acks.items.is_empty() {
                    true => self.jobs.push(self.payload(token)),
                    false => self.send(host, QueueRequest::Settle(acks)),
                }
            }
        }
        let finished = self.running.extract_if(.., |_| random.one_in(4));
        for (content, ack) in finished.collect::<Vec<_>>() {
            self.publish(host, content);
            self.acks.insert(self.token, ack);
        }
    }

    fn payload(&self, token: u32) -> String {
        format!("<job {token} for {}>", self.target)
    }

    fn publish(&mut self, host: &mut Host, mut data: Vec<u8>) {
        let item = PublishItem {
            form: Form::Fila,
            content: span(0..data.len()),
            target: PublishTarget::Name(append(&mut data, &self.target)),
            ..PublishItem::default()
        };
        let batch = PublishBatch {
            items: vec![item],
            data: data.into(),
            ..PublishBatch::default()
        };
        self.send(host, QueueRequest::Publish(batch));
    }

    fn send(&mut self, host: &mut Host, request: QueueRequest) {
        self.token += 1;
        let Self { conn, token, .. } = *self;
        (host.channel).push_back(Request::Queue(ReplyTo { conn, token }, request));
    }
}
