//! Lists exchanges and bindings for the management API, a bounded slice at a time.

use std::sync::Arc;

use bytes::Bytes;
use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::manage::routing::{
    BindingCursor, BindingFilter, BindingPosition, BindingRow, ExchangeSample, Slice,
};
use tanda_model::topology::binding::{Binding, Target};
use tanda_model::{Destination, ExchangeInfo, Millis, VhostId};
use tanda_routing::Topology;
use tanda_routing::exchange::Exchange;

use crate::leader::catalog::exchanges::{default_info, info};
use crate::leader::queue::Queue;
use crate::leader::routing::traffic::Traffic;
use crate::leader::watch::Watches;
use crate::state::queues::Queues;

/// The work of one slice, counted in bindings; about a millisecond.
const SLICE_WORK: usize = 8192;
/// Bytes of arguments that count as one more binding.
const WORK_BYTES: usize = 256;
const SLICE_EXCHANGES: usize = 2048;

pub(crate) struct Lister<'a> {
    pub(crate) topology: &'a Topology,
    pub(crate) queues: &'a Queues<Queue>,
    pub(crate) watches: &'a Watches,
    pub(crate) traffic: &'a Traffic,
    pub(crate) now: Millis,
}

impl Lister<'_> {
    /// The exchanges from the id `from` on. The first slice also has the default exchanges.
    pub(crate) fn exchanges(
        &self,
        vhost: Option<VhostId>,
        from: u64,
    ) -> Slice<ExchangeSample, u64> {
        let is_wanted = |it: VhostId| vhost.is_none_or(|vhost| vhost == it);
        let vhosts = self.topology.vhosts().keys().filter(|_| from == 0);
        let defaults = vhosts.filter(|it| is_wanted(**it));
        let mut items: Vec<_> = defaults.filter_map(|it| self.exchange(*it, "")).collect();
        let mut all = self.topology.exchanges_from(ExchangeId(from));
        for it in all.by_ref().take(SLICE_EXCHANGES) {
            if is_wanted(it.declaration.vhost) {
                items.push(self.sample(it.declaration.vhost, it.id(), info(it, self.watches)));
            }
        }
        let next = all.next().map(|it| it.id().0);
        Slice { items, next }
    }

    pub(crate) fn exchange(&self, vhost: VhostId, name: &str) -> Option<ExchangeSample> {
        if name.is_empty() {
            return Some(self.sample(vhost, ExchangeId::default_of(vhost), default_info()));
        }
        let found = self.topology.find(vhost, name)?;
        Some(self.sample(vhost, found.id(), info(found, self.watches)))
    }

    fn sample(&self, vhost: VhostId, id: ExchangeId, info: ExchangeInfo) -> ExchangeSample {
        ExchangeSample {
            vhost,
            info,
            policy: self.topology.at(id).and_then(|it| it.policy.clone()),
            rates: self.traffic.rates(id, self.now),
            recent_keys: self.traffic.recent_keys(id).to_vec(),
        }
    }

    /// The next bindings, beginning with those of the default exchange. `None` if the filter names
    /// a queue or an exchange that does not exist.
    pub(crate) fn bindings(
        &self,
        filter: &BindingFilter,
        cursor: BindingCursor,
    ) -> Option<Slice<BindingRow, BindingCursor>> {
        let vhost = filter.vhost.unwrap_or_default();
        let source = match filter.source.as_deref() {
            None | Some("") => None,
            Some(name) => Some(self.topology.find(vhost, name)?),
        };
        let target = match &filter.destination {
            None => None,
            Some(Destination::Exchange(name)) if name.is_empty() => {
                Some(Target::Exchange(ExchangeId::default_of(vhost)))
            }
            Some(Destination::Exchange(name)) => {
                Some(Target::Exchange(self.topology.find(vhost, name)?.id()))
            }
            Some(Destination::Queue(name)) => {
                let queue = self.queues.at(self.queues.find_in(vhost, name)?);
                Some(Target::Queue(queue.identity().id))
            }
        };
        let mut walk = BindingWalk {
            lister: self,
            vhost: filter.vhost,
            target,
            items: Vec::new(),
            left: SLICE_WORK,
        };
        let (from, after) = match cursor.0 {
            BindingPosition::Queues(from) => {
                if let Some(next) = source.map_or_else(|| walk.implicit(from), |_| None) {
                    return Some(walk.into_slice(Some(BindingPosition::Queues(next))));
                }
                (ExchangeId(0), None)
            }
            BindingPosition::Exchanges(from, after) => (from, after),
        };
        let next = match (&filter.source, target) {
            (Some(_), _) => walk.explicit(source.into_iter(), from, after.as_ref()),
            (None, Some(target)) => {
                let sources = self.topology.sources_from(target, from);
                walk.explicit(sources, from, after.as_ref())
            }
            (None, None) => walk.explicit(self.topology.exchanges_from(from), from, after.as_ref()),
        };
        Some(walk.into_slice(next))
    }
}

/// Collects one slice of bindings.
struct BindingWalk<'a> {
    lister: &'a Lister<'a>,
    vhost: Option<VhostId>,
    target: Option<Target>,
    items: Vec<BindingRow>,
    left: usize,
}

impl BindingWalk<'_> {
    /// Adds the default exchange's bindings. Returns the next queue if the slice is full.
    fn implicit(&mut self, from: QueueIndex) -> Option<QueueIndex> {
        let queues = self.lister.queues;
        let indexes = match self.target {
            None => from..queues.end(),
            Some(Target::Queue(id)) => queues.index_of(id).map(|it| it..it + 1)?,
            Some(Target::Exchange(_)) => return None,
        };
        let source: Arc<str> = "".into();
        for index in indexes {
            if self.left == 0 {
                return Some(index);
            }
            self.left -= 1;
            let queue = queues.get(index).filter(|it| !it.is_dead_letter());
            if let Some(it) = queue
                .map(|it| it.identity())
                .filter(|it| self.wants(it.vhost))
            {
                self.items.push(BindingRow {
                    vhost: it.vhost,
                    source: Arc::clone(&source),
                    destination: Arc::clone(&it.name),
                    is_to_exchange: false,
                    key: Arc::clone(&it.name),
                    args: Bytes::new(),
                });
            }
        }
        None
    }

    /// Adds the bindings of `sources`, for the exchange `from` only those that follow `after`.
    /// Returns the next position if the slice is full.
    fn explicit<'e>(
        &mut self,
        sources: impl Iterator<Item = &'e Exchange>,
        from: ExchangeId,
        after: Option<&'e Binding>,
    ) -> Option<BindingPosition> {
        for source in sources {
            let mut last = after.filter(|_| source.id() == from);
            let wanted = self.wants(source.declaration.vhost);
            let bindings = source.bindings_to_after(self.target, last);
            for binding in bindings.take_while(|_| wanted).map(Some).chain([None]) {
                if self.left == 0 {
                    return Some(BindingPosition::Exchanges(source.id(), last.cloned()));
                }
                let bytes = binding.map_or(0, |it| it.args.len());
                self.left = self.left.saturating_sub(1 + bytes / WORK_BYTES);
                self.items
                    .extend(binding.and_then(|it| self.row(source, it)));
                last = binding;
            }
        }
        None
    }

    fn row(&self, source: &Exchange, binding: &Binding) -> Option<BindingRow> {
        let Lister {
            queues, topology, ..
        } = self.lister;
        let destination = match binding.target {
            Target::Queue(id) => &queues.at(queues.index_of(id)?).identity().name,
            Target::Exchange(id) => &topology.at(id)?.declaration.name,
        };
        Some(BindingRow {
            vhost: source.declaration.vhost,
            source: Arc::clone(&source.declaration.name),
            destination: Arc::clone(destination),
            is_to_exchange: matches!(binding.target, Target::Exchange(_)),
            key: (*binding.key).into(),
            args: Bytes::copy_from_slice(&binding.args),
        })
    }

    fn wants(&self, vhost: VhostId) -> bool {
        self.vhost.is_none_or(|it| it == vhost)
    }

    fn into_slice(self, next: Option<BindingPosition>) -> Slice<BindingRow, BindingCursor> {
        Slice {
            items: self.items,
            next: next.map(BindingCursor),
        }
    }
}
