//! Statistics of queues and of the broker.

use tanda_model::manage::monitor::{Reply, Request, SERVED_QUEUES_MAX, Served, ServedKeys};
use tanda_model::{Event, Lsn, ReplyTo};

use super::sample_changes::SampleDigests;
use super::sampler::{Sampler, Scope, ledger_of};
use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::store::QueueStore;
use crate::leader::store::access::Readable;

/// Answers requests for metrics.
#[derive(derive_more::Constructor)]
pub(crate) struct MetricQueries<'a> {
    store: &'a mut QueueStore,
    consumers: &'a Consumers,
    digests: &'a mut SampleDigests,
}

impl MetricQueries<'_> {
    fn served_keys(&self, request: &ServedKeys) -> Vec<Served> {
        let queues = self.store.queues();
        let of = |id| {
            let activity = queues.at(queues.index_of(id)?).activity.as_ref()?;
            Some(activity.served(self.store.metrics().now, request.top))
        };
        let ids = request.queues.iter().take(SERVED_QUEUES_MAX);
        ids.map(|id| of(*id).unwrap_or_default()).collect()
    }

    pub(crate) fn on_metrics_request(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
        let config = self.store.config();
        let (group, hasher) = (config.group, config.hasher());
        // No other reply can carry them to another node.
        let has_outcomes = matches!(request, Request::SampleChanges(_)) || !config.is_replicated;
        let Readable {
            queues,
            storage,
            metrics,
            overheads,
        } = self.store.readable();
        let mut sampler = Sampler {
            queues,
            monitor: metrics,
            group,
            overheads,
            storage,
            journal: cx.journal,
            has_outcomes,
            spent: 0,
        };
        let (reply, is_last) = match request {
            Request::ReadBroker(_) => (Reply::ReadBroker(metrics.read().into()), false),
            Request::SumQueues(it) => (Reply::SumQueues(sampler.sum(it.from)), false),
            Request::SampleQueues(it) => {
                let slice = sampler.slice(Scope::Held, it.vhost, it.from);
                let is_last = slice.next.is_none();
                (Reply::SampleQueues(slice), is_last)
            }
            Request::SampleChanges(it) => {
                let slice = self.digests.changes(&mut sampler, &hasher, &it);
                (Reply::SampleChanges(slice), false)
            }
            Request::SampleDirectory(it) => {
                let slice = sampler.slice(Scope::Directory, it.vhost, it.from);
                (Reply::SampleDirectory(slice), true)
            }
            Request::SampleControls(it) => (
                Reply::SampleControls(sampler.controls(it.vhost, it.from)),
                false,
            ),
            Request::SampleTemporary(it) => (
                Reply::SampleTemporary(sampler.temporary(self.consumers, it.from)),
                false,
            ),
            Request::SampleQueue(it) => {
                let queues = sampler.queues;
                let index = queues.find_in(it.vhost, &it.name);
                let sample = index.map(|index| Box::new(sampler.sample(queues.at(index))));
                (Reply::SampleQueue(sample), true)
            }
            Request::ReadLedger(it) => {
                let index = self.store.find_in(it.vhost, &it.name);
                let ledger = index.map(|index| ledger_of(self.store.queue(index)));
                (Reply::ReadLedger(ledger), true)
            }
            Request::SampleLedgers(it) => (
                Reply::SampleLedgers(sampler.ledgers(it.vhost, it.from)),
                false,
            ),
            Request::ReadLedgerTotals(_) => (
                Reply::ReadLedgerTotals(self.store.metrics().ledger_totals()),
                false,
            ),
            Request::ServedKeys(it) => (Reply::ServedKeys(self.served_keys(&it)), false),
        };
        // A list must not show a queue that a crash would undo, so its last reply awaits a sync.
        let after = if is_last { cx.journal.end() } else { Lsn::ZERO };
        let (token, reply) = (to.token, Box::new(reply.into()));
        cx.emit(to.conn, after, Event::Admin { token, reply });
    }
}
