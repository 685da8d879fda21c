//! Snapshots of the topology, in slices.

use tanda_model::VhostId;
use tanda_model::ids::ExchangeId;
use tanda_model::topology::binding::Binding;

use super::{Topology, TopologyRecord};

/// The part of the topology that comes next.
#[derive(Clone, Debug)]
pub enum TopologyCursor {
    /// The counters and all virtual hosts.
    Vhosts,
    /// Exchanges from this one on.
    Exchanges(ExchangeId),
    /// Bindings from this exchange on, after this binding.
    Bindings(ExchangeId, Option<Binding>),
}

impl TopologyCursor {
    /// Emits about `left` more records, those of transient exchanges and bindings only with
    /// `logs_all`. Returns `None` when done.
    pub fn advance(
        self,
        topology: &Topology,
        logs_all: bool,
        left: &mut usize,
        mut emit: impl FnMut(TopologyRecord),
    ) -> Option<Self> {
        match self {
            Self::Vhosts => {
                emit(TopologyRecord::Counters {
                    next_vhost: topology.next_vhost,
                    next_exchange: topology.next_exchange,
                });
                for (id, name) in &topology.vhosts {
                    if *id != VhostId::DEFAULT {
                        emit(TopologyRecord::VhostCreated(*id, name.clone()));
                    }
                }
                Some(Self::Exchanges(ExchangeId(0)))
            }
            Self::Exchanges(from) => {
                for id in topology.ids.range(from..) {
                    if *left == 0 {
                        return Some(Self::Exchanges(*id));
                    }
                    *left -= 1;
                    let declaration = &topology.at(*id)?.declaration;
                    if (declaration.durable || logs_all) && !id.is_predeclared() {
                        emit(TopologyRecord::ExchangeDeclared(declaration.clone()));
                    }
                }
                Some(Self::Bindings(ExchangeId(0), None))
            }
            Self::Bindings(from, after) => {
                for &source in topology.ids.range(from..) {
                    let mut last = after.as_ref().filter(|_| source == from);
                    for (binding, durable) in topology.at(source)?.bindings_after(last) {
                        if *left == 0 {
                            return Some(Self::Bindings(source, last.cloned()));
                        }
                        *left -= 1;
                        last = Some(binding);
                        if durable || logs_all {
                            let binding = binding.clone();
                            emit(TopologyRecord::Bound {
                                source,
                                binding,
                                durable,
                            });
                        }
                    }
                    *left = left.saturating_sub(1);
                }
                None
            }
        }
    }
}
