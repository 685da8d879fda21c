//! Checks the topology's indexes and counters against its exchanges and bindings.

use std::collections::BTreeMap;

use tanda_model::ids::ExchangeId;
use tanda_model::topology::binding::Target;
use tanda_model::{QueueId, UsageByVhost, VhostId};

use super::{Topology, memory_of, name_of};

impl Topology {
    /// `is_live` reports whether a queue exists.
    ///
    /// # Panics
    /// If the catalog is inconsistent.
    pub fn assert_invariants(&self, is_live: impl Fn(QueueId, VhostId) -> bool) {
        assert_eq!(self.ids.len(), self.exchanges.len(), "ids of exchanges");
        assert_eq!(
            self.by_name.len(),
            self.exchanges.len(),
            "names of exchanges"
        );
        assert_eq!(self.kinds.count(), self.ids.len(), "types of exchanges");
        let evictable = self.ids.iter().filter(|it| self.is_evictable(**it));
        assert!(evictable.eq(&self.evictable), "evictable exchanges");
        let mut counted: BTreeMap<Target, BTreeMap<ExchangeId, usize>> = BTreeMap::new();
        let (mut declared, mut bindings) = (UsageByVhost::default(), UsageByVhost::default());
        let mut bytes = 0;
        for id in &self.ids {
            let Some(exchange) = self.at(*id) else {
                unreachable!("{id:?} does not exist")
            };
            exchange.assert_invariants();
            let it = &exchange.declaration;
            let vhost = self.vhosts.get(&it.vhost);
            let kind = vhost.map(|vhost| self.kinds.find(vhost, &it.name));
            assert_eq!(kind, Some(Some(it.kind)), "vhost and type of {}", it.name);
            assert_eq!(
                self.by_name.get(&name_of(it)),
                Some(id),
                "name of {}",
                it.name
            );
            bytes += memory_of(it);
            declared.add(it.vhost, usize::from(!id.is_predeclared()));
            for (binding, _) in exchange.bindings() {
                bindings.add(it.vhost, 1);
                bytes += binding.memory_bytes();
                *counted
                    .entry(binding.target)
                    .or_default()
                    .entry(*id)
                    .or_default() += 1;
                match binding.target {
                    Target::Queue(queue) => {
                        assert!(is_live(queue, it.vhost), "{} leads to {queue}", it.name);
                    }
                    Target::Exchange(to) => {
                        let to = self.at(to).map(|to| to.declaration.vhost);
                        assert_eq!(to, Some(it.vhost), "{} leads to an exchange", it.name);
                    }
                }
            }
        }
        assert_eq!(bytes, self.vhost_bytes.values().sum::<usize>(), "memory");
        bytes += self
            .vhosts
            .values()
            .map(|name| 256 + name.len())
            .sum::<usize>();
        assert_eq!((&bindings, bytes), (&self.bindings, self.bytes), "bindings");
        assert_eq!(declared, self.declared, "exchanges");
        assert_eq!(counted.len(), self.sources.len(), "targets of bindings");
        for (target, sources) in &counted {
            assert_eq!(
                self.sources.get(target),
                Some(sources),
                "bindings to {target:?}"
            );
        }
    }
}
