//! Decides when a node needs a new copy of the user table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tanda_model::{EngineConfig, ExchangeKind, UserTable};
use tanda_routing::Topology;

use crate::state::State;

/// Exchanges, by the name of their virtual host and their own.
type Exchanges = BTreeSet<(Arc<str>, Arc<str>)>;

/// What the node's last copy was derived from.
#[derive(Debug, Default)]
pub(crate) struct PublishedUsers {
    /// 0 before the first copy.
    version: u64,
    exchanges_revision: (u64, usize),
    /// The exchanges of all topic permissions, if their type matters.
    restricted: Exchanges,
    /// Those of them that have another type. A missing exchange stays restricted, because it may
    /// be declared as a topic exchange before the connections have the next copy.
    ignored: Exchanges,
}

impl PublishedUsers {
    /// The table, if it has changed since the last call.
    pub(crate) fn take<Q>(
        &mut self,
        state: &State<Q>,
        config: &EngineConfig,
    ) -> Option<Arc<UserTable>> {
        let (users, revision) = (&state.users, state.topology.exchanges_revision());
        let has_new_users = self.version != users.version();
        if !has_new_users && self.exchanges_revision == revision {
            return None;
        }
        (self.version, self.exchanges_revision) = (users.version(), revision);
        if has_new_users && config.restricts_only_topic_exchanges {
            let named = users.table().iter().flat_map(|it| it.topics.keys());
            self.restricted = named.cloned().collect();
        }
        let ignored = of_other_types(&self.restricted, &state.topology);
        let before = core::mem::replace(&mut self.ignored, ignored);
        (has_new_users || before != self.ignored).then(|| {
            let mut table = users.table().clone();
            table.ignore_topics(&self.ignored);
            Arc::new(table)
        })
    }
}

/// Those of the exchanges that exist and are not topic exchanges.
fn of_other_types(exchanges: &Exchanges, topology: &Topology) -> Exchanges {
    if exchanges.is_empty() {
        return Exchanges::new();
    }
    let vhosts: BTreeMap<_, _> = topology
        .vhosts()
        .iter()
        .map(|(id, name)| (name, *id))
        .collect();
    let others = exchanges.iter().filter(|(vhost, name)| {
        let exchange = vhosts.get(vhost).and_then(|it| topology.find(*it, name));
        name.is_empty() || exchange.is_some_and(|it| it.declaration.kind != ExchangeKind::Topic)
    });
    others.cloned().collect()
}
