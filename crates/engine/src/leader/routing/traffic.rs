//! Counts the messages that clients publish to each exchange. The counts are not stored.

use std::collections::BTreeMap;

use tanda_model::cluster::local_routes::RoutedTraffic;
use tanda_model::ids::ExchangeId;
use tanda_model::manage::routing::{ExchangeCounts, RecentKey, UnroutableAt};
use tanda_model::topology::binding::Target;
use tanda_model::{Meter, Millis, QueueId, Reading, VhostId};
use tanda_routing::Topology;
use tanda_routing::exchange::{Exchange, NAME_BYTES_MAX};

/// Exchanges that [`Traffic::unroutable_near`] examines, and those that it returns.
const SOURCES_MAX: usize = 1024;
const REPORTED_MAX: usize = 3;

/// The counters of all exchanges that have received a message since startup.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    counts: BTreeMap<ExchangeId, Meters>,
    /// Most recent first.
    recent_keys: BTreeMap<ExchangeId, Vec<RecentKey>>,
    /// Includes deleted exchanges, so that no total decreases.
    totals: Meters,
    run: Option<Run>,
}

type Meters = ExchangeCounts<Meter>;

/// Sums consecutive messages to one exchange, which saves a lookup per message.
#[derive(Clone, Copy, Debug)]
struct Run {
    exchange: ExchangeId,
    at: Millis,
    counts: ExchangeCounts,
}

impl Run {
    fn add_to(&self, meters: &mut Meters) {
        meters.publish_in.add(self.at, self.counts.publish_in);
        meters.publish_out.add(self.at, self.counts.publish_out);
        meters.dropped.add(self.at, self.counts.dropped);
        meters.returned.add(self.at, self.counts.returned);
    }
}

impl Traffic {
    /// Counts a message that was routed to `copies` queues and watches.
    #[inline]
    pub(crate) fn count_routed(&mut self, exchange: ExchangeId, copies: usize, now: Millis) {
        let run = self.run_of(exchange, now);
        run.publish_in += 1;
        run.publish_out += copies as u64;
    }

    /// Counts a message that matched no binding.
    pub(crate) fn count_unroutable(
        &mut self,
        exchange: ExchangeId,
        key: &str,
        is_returned: bool,
        now: Millis,
    ) {
        let run = self.run_of(exchange, now);
        run.publish_in += 1;
        run.returned += u64::from(is_returned);
        run.dropped += u64::from(!is_returned);

        let keys = self.recent_keys.entry(exchange).or_default();
        RecentKey::record(keys, key, 1, now);
    }

    /// Adds the messages that a node has routed by itself.
    pub(crate) fn add_report(
        &mut self,
        topology: &Topology,
        exchange: ExchangeId,
        report: &RoutedTraffic,
        now: Millis,
    ) {
        let run = Run {
            exchange,
            at: now,
            counts: report.counts,
        };
        self.end_run();
        run.add_to(&mut self.totals);
        if topology.at(exchange).is_none() {
            return;
        }
        run.add_to(self.counts.entry(exchange).or_default());
        for it in report.unroutable_keys.iter().rev() {
            RecentKey::record(
                self.recent_keys.entry(exchange).or_default(),
                &it.key,
                it.count,
                now,
            );
        }
    }

    #[inline]
    fn run_of(&mut self, exchange: ExchangeId, now: Millis) -> &mut ExchangeCounts {
        if self
            .run
            .is_some_and(|it| (it.exchange, it.at) != (exchange, now))
        {
            self.end_run();
        }
        let new = || Run {
            exchange,
            at: now,
            counts: ExchangeCounts::default(),
        };
        &mut self.run.get_or_insert_with(new).counts
    }

    fn end_run(&mut self) {
        if let Some(run) = self.run.take() {
            run.add_to(self.counts.entry(run.exchange).or_default());
            run.add_to(&mut self.totals);
        }
    }

    pub(crate) fn rates(&self, exchange: ExchangeId, now: Millis) -> ExchangeCounts<Reading> {
        self.meters(Some(exchange)).map(|it| it.read(now))
    }

    pub(crate) fn published(&self, exchange: ExchangeId) -> u64 {
        self.meters(Some(exchange)).map(Meter::total).publish_in
    }

    /// The meters of one exchange or of all, including the current run.
    pub(crate) fn meters(&self, exchange: Option<ExchangeId>) -> Meters {
        let of = |id| self.counts.get(&id).copied().unwrap_or_default();
        let mut meters = exchange.map_or(self.totals, of);
        let is_included = |run: &Run| exchange.is_none_or(|it| it == run.exchange);
        if let Some(run) = self.run.filter(is_included) {
            run.add_to(&mut meters);
        }
        meters
    }

    pub(crate) fn recent_keys(&self, exchange: ExchangeId) -> &[RecentKey] {
        self.recent_keys.get(&exchange).map_or(&[], Vec::as_slice)
    }

    /// The exchanges bound to a queue that have had unroutable messages, most recent first. Every
    /// queue is bound to the default exchange, so that one is reported only with the routing keys
    /// that resemble the queue's name.
    pub(crate) fn unroutable_near(
        &self,
        topology: &Topology,
        vhost: VhostId,
        queue: QueueId,
        queue_name: &str,
    ) -> Vec<UnroutableAt> {
        let default = ExchangeId::default_of(vhost);
        let sources = topology.sources_from(Target::Queue(queue), ExchangeId(0));
        let sources = sources.take(SOURCES_MAX).map(Exchange::id);
        let is_relevant = |id, it: &RecentKey| id != default || resembles(&it.key, queue_name);
        let relevant_keys = |id| {
            let keys = self.recent_keys(id).iter();
            keys.filter(move |it| is_relevant(id, it))
        };
        let mut found: Vec<_> = sources
            .chain([default])
            .filter_map(|id| Some((relevant_keys(id).next()?.last_at, id)))
            .collect();
        found.sort_unstable();
        let reports = found.iter().rev().take(REPORTED_MAX).map(|&(_, id)| {
            let name = topology.at(id).map(|it| it.declaration.name.to_string());
            UnroutableAt {
                exchange: name.unwrap_or_default(),
                counts: self.meters(Some(id)).map(Meter::total),
                recent_keys: relevant_keys(id).cloned().collect(),
            }
        });
        reports.collect()
    }

    pub(crate) fn on_exchanges_deleted(&mut self, exchanges: &[ExchangeId]) {
        self.end_run();
        for exchange in exchanges {
            self.counts.remove(exchange);
            self.recent_keys.remove(exchange);
        }
    }

    /// Call while `topology` still has the virtual host.
    pub(crate) fn on_vhost_deleted(&mut self, topology: &Topology, vhost: VhostId) {
        let named = topology.exchanges_in(vhost).map(Exchange::id);
        let all: Vec<_> = named.chain([ExchangeId::default_of(vhost)]).collect();
        self.on_exchanges_deleted(&all);
    }

    /// An upper estimate.
    pub(crate) fn memory_bytes(&self) -> usize {
        let keys = RecentKey::KEPT_MAX * (size_of::<RecentKey>() + NAME_BYTES_MAX);
        self.counts.len() * 2 * size_of::<Meters>() + self.recent_keys.len() * keys
    }

    /// Panics if a deleted exchange has counters.
    pub(crate) fn assert_invariants(&self, topology: &Topology) {
        let vhosts = topology.vhosts().keys();
        let defaults: Vec<_> = vhosts.map(|it| ExchangeId::default_of(*it)).collect();
        let run = self.run.iter().map(|it| &it.exchange);
        for id in self.counts.keys().chain(self.recent_keys.keys()).chain(run) {
            let exists = topology.at(*id).is_some() || defaults.contains(id);
            assert!(exists, "counters of the deleted {id:?}");
        }
    }
}

/// Whether `key` may be a misspelling of `name`: apart from case, the two differ in at most two
/// adjacent bytes, and in at most a third of their length.
fn resembles(key: &str, name: &str) -> bool {
    let same = |(a, b): &(u8, u8)| a.eq_ignore_ascii_case(b);
    let prefix = key.bytes().zip(name.bytes()).take_while(same).count();
    let suffix = key.bytes().rev().zip(name.bytes().rev());
    let common = (prefix + suffix.take_while(same).count()).min(key.len().min(name.len()));
    let longer = key.len().max(name.len());
    longer - common <= 2.min(longer / 3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_exchange_is_reported_for_misspelled_names_only() {
        let mut traffic = Traffic::default();
        let topology = Topology::new(&tanda_model::EngineConfig::default().hasher());
        let default = ExchangeId::default_of(VhostId::DEFAULT);
        for key in ["Orders", "invoices", "odrers", "order", "orders.created"] {
            traffic.count_unroutable(default, key, false, Millis(1));
        }
        let near = |name| {
            let found = traffic.unroutable_near(&topology, VhostId::DEFAULT, QueueId(1), name);
            let keys = found.into_iter().flat_map(|it| it.recent_keys);
            keys.map(|it| it.key).collect::<Vec<_>>()
        };
        assert_eq!(near("orders"), ["order", "odrers", "Orders"]);
        assert_eq!(near("mail"), [""; 0]);
        assert!(!resembles("q1", "q2"));
    }
}
