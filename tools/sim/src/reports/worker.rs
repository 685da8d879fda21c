//! Runs the jobs of the report test: completes, fails and continues them.

use std::collections::BTreeMap;

use tanda_model::manage::reports::{LeasedJob, PinParts, QueueName, StoreLink, ValueKind};
use tanda_model::report::{Link, ReportKey, TRACK_HEADER, batch_name};
use tanda_model::{
    Content, GetSpec, MessageId, PublishItem, PublishResult, QueueRequest, Request, SettleBatch,
    SettleItem, SettleQueue, Settlement, Span, Take, VhostId,
};

use super::model::{Job, Model, NOTICES, State};
use super::storage::text_of;
use crate::clients::settings::requests::append;
use crate::failure::{Check, ensure};
use crate::history::settings::tag_in;
use crate::invariants::recovers::stuck;
use crate::job_batches::disruption::Disruption;
use crate::job_batches::requests::Jobs;
use crate::job_batches::{SOURCE, TARGET};
use crate::random::Random;

const DUPLICATES: &str = "a repeated part is a duplicate";
/// This many continuations and their parts fit into the lowest `max-results`.
const LINKS_MAX: usize = 2;
const PARTS_MAX: u64 = 5;

#[derive(Default)]
pub(super) struct Worker {
    /// The last delivery of each job that has failed.
    stale: BTreeMap<MessageId, u32>,
    /// Makes each value unique.
    runs: u64,
}

impl Worker {
    pub(super) fn work(
        &mut self,
        broker: &mut Disruption<'_, '_>,
        model: &mut Model,
        queue: &str,
    ) -> Check {
        broker.client.send(QueueRequest::Get(GetSpec {
            queue: queue.to_owned(),
            take: Take::Leased {
                max: 16,
                lease_ms: None,
                wait_ms: 0,
            },
            ..GetSpec::default()
        }))?;
        let (mut request, mut data) = (SettleBatch::default(), Vec::new());
        let name = append(&mut data, queue);
        let mut settle = |id, attempt, settlement| {
            let queue = SettleQueue::Owned {
                name,
                owner: 0,
                attempt,
            };
            request.items.push(SettleItem {
                queue,
                id,
                settlement,
            });
        };
        for (_, batch) in core::mem::take(&mut broker.client.deliveries) {
            for item in &batch.items {
                let content = Content::new(item.form, batch.content(item));
                let tag = tag_in(content).ok_or_else(|| stuck("a job has no tag"))?;
                let (id, delivery) = (item.id, SettleQueue::delivery(item.attempts, item.redrives));
                if let Some(stale) = self.stale.remove(&id) {
                    settle(id, stale, completion(append(&mut data, "stale")));
                }
                let may_continue = model.links().len() < LINKS_MAX;
                let is_parent = queue == SOURCE && model.job(tag).key.is_some();
                let settlement = if model.notices.contains_key(&id) {
                    check_notice(model.job(tag), content).map(|()| Settlement::Ack)?
                } else if is_parent && may_continue && broker.random.one_in(8) {
                    let job = LeasedJob {
                        queue: queue_name(queue),
                        id,
                        delivery,
                    };
                    Self::continue_job(broker, model, tag, job).map(|()| Settlement::Ack)?
                } else {
                    self.stale.insert(id, delivery);
                    self.run(broker.random, model.job(tag), tag, &mut data)
                };
                settle(id, delivery, settlement);
            }
        }
        request.data = data.into();
        broker.client.note(|| format!("{request:?}"));
        let send = |reply| Request::Queue(reply, QueueRequest::Settle(request.clone()));
        broker.send(send).map(drop)
    }

    fn run(
        &mut self,
        random: &mut Random,
        job: &mut Job,
        tag: u64,
        data: &mut Vec<u8>,
    ) -> Settlement {
        self.runs += 1;
        let draw = random.below(8);
        let kind = if draw < 4 {
            ValueKind::Error
        } else {
            ValueKind::Result
        };
        // The results of the parts must fit into the lowest `max-results-bytes`.
        let padding = random.index(if job.queue == SOURCE { 900 } else { 100 });
        let text = format!("{}{}{}", text_of(kind, tag), self.runs, ".".repeat(padding));
        let (span, value) = (append(data, &text), Some((kind, text.as_str())));
        match draw {
            ..2 => {
                job.set(State::Waiting, value);
                Settlement::Fail {
                    error: span,
                    retry_after_ms: Some(0),
                }
            }
            2..4 => {
                job.set(State::Failed, value);
                job.deaths.push(text);
                Settlement::Abandon { error: span }
            }
            4 if random.one_in(2) => {
                job.set(State::Completed, None);
                Settlement::Ack
            }
            _ => {
                job.set(State::Completed, value);
                completion(span)
            }
        }
    }

    /// Takes the steps of the HTTP API, without the job batch.
    fn continue_job(
        broker: &mut Disruption<'_, '_>,
        model: &mut Model,
        tag: u64,
        job: LeasedJob,
    ) -> Check {
        let parent = model.job(tag);
        let link = Link {
            parent: job.id,
            parent_key: parent.key.unwrap_or_default(),
            tenant: parent.tenant.to_owned(),
            parent_queue: SOURCE.to_owned(),
            parts_queue: TARGET.to_owned(),
            final_queue: SOURCE.to_owned(),
            parts: broker.random.between(1, PARTS_MAX).try_into().unwrap_or(1),
            depth: 0,
        };
        parent.set(State::Completed, None);
        (parent.link, parent.is_pinned) = (Some(link.clone()), true);
        let (tenant, batch) = (parent.tenant, ReportKey::of_batch(job.id));
        let pinned = |key| Job {
            queue: TARGET,
            tenant,
            key: Some(key),
            is_pinned: true,
            ..Job::default()
        };
        model.add(Job {
            state: State::Batch,
            link: Some(link.clone()),
            ..pinned(batch)
        });
        (0..link.parts).for_each(|index| _ = model.add(pinned(batch.part(index))));
        broker.call(StoreLink {
            job,
            parts_queue: link.parts_queue.clone(),
            final_queue: link.final_queue.clone(),
            parts: link.parts,
        })?;
        let queue = queue_name(TARGET);
        broker.call(PinParts {
            queue,
            link: link.clone(),
        })?;
        Self::send_parts(broker, model, &link, false)
    }

    pub(super) fn send_parts(
        broker: &mut Disruption<'_, '_>,
        model: &Model,
        link: &Link,
        is_repeated: bool,
    ) -> Check {
        let mut jobs = Jobs::default();
        for (index, tag) in model.parts(link).enumerate() {
            let key = format!("{}:{index}", batch_name(link.parent));
            let headers = vec![(TRACK_HEADER, key.clone())];
            jobs.push(
                [TARGET, &link.tenant, &key],
                tag,
                headers,
                PublishItem::default(),
            );
        }
        let results = broker.publish(jobs)?;
        let are_duplicates = results
            .iter()
            .all(|it| matches!(it, PublishResult::Duplicate(_)));
        ensure(are_duplicates || !is_repeated, DUPLICATES, || {
            format!("the parts of {link:?} get {results:?}")
        })
    }
}

pub(super) fn queue_name(name: &str) -> QueueName {
    QueueName {
        vhost: VhostId::DEFAULT,
        name: name.to_owned(),
    }
}

const fn completion(value: Span) -> Settlement {
    Settlement::Complete {
        value,
        is_missing: false,
    }
}

fn check_notice(job: &Job, content: Content<'_>) -> Check {
    let payload = String::from_utf8_lossy(content.payload().unwrap_or_default());
    let has_error = |it| payload == format!(r#"{{"name":"job","args":null,"error":"{it}"}}"#);
    ensure(job.deaths.iter().any(has_error), NOTICES, || {
        format!("{payload} follows {job:?}")
    })
}
