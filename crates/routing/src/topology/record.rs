//! The changes that a topology applies.

use std::sync::Arc;

use bytes::Bytes;
use tanda_model::ids::ExchangeId;
use tanda_model::topology::binding::Binding;
use tanda_model::{ExchangeKind, VhostId};

use crate::ScopedName;

/// An exchange's declared properties.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the fields are those of `exchange.declare`")]
pub struct Declaration {
    pub id: ExchangeId,
    pub vhost: VhostId,
    pub name: Arc<str>,
    pub kind: ExchangeKind,
    pub durable: bool,
    pub auto_delete: bool,
    pub internal: bool,
    /// Pub/sub has created the exchange and no client has declared it, so it may be evicted.
    pub is_implicit: bool,
    /// As received.
    pub args: Bytes,
}

pub(super) fn name_of(it: &Declaration) -> ScopedName {
    ScopedName {
        vhost: it.vhost,
        name: Arc::clone(&it.name),
    }
}

pub(super) fn memory_of(it: &Declaration) -> usize {
    512 + 2 * it.name.len() + it.args.len()
}

/// A change to the virtual hosts, exchanges or bindings. A single node applies a change that
/// concerns nothing durable without logging it.
#[derive(Clone, Debug)]
pub enum TopologyRecord {
    /// Also creates its predeclared exchanges.
    VhostCreated(VhostId, Arc<str>),
    /// Also deletes its exchanges, its keyspace and the users' permissions in it.
    VhostDeleted(VhostId),
    /// The state that outlives deleted virtual hosts and exchanges.
    Counters {
        /// The id of the next virtual host.
        next_vhost: u32,
        /// The id of the next exchange.
        next_exchange: u64,
    },
    /// Replaces an older exchange of the same name. For a known id, it can only clear
    /// [`Declaration::is_implicit`].
    ExchangeDeclared(Declaration),
    /// Also deletes the bindings from and to them.
    ExchangesDeleted(Vec<ExchangeId>),
    /// Adds a binding.
    Bound {
        /// The exchange that has the binding.
        source: ExchangeId,
        /// The new binding.
        binding: Binding,
        /// Whether the binding survives a restart of a single node.
        durable: bool,
    },
    /// Removes a binding.
    Unbound {
        /// The exchange that had the binding.
        source: ExchangeId,
        /// The removed binding.
        binding: Binding,
        /// Auto-delete exchanges that lost their last binding.
        exchanges: Vec<ExchangeId>,
    },
}
