//! Creates, lists and removes bindings.

use tanda_model::topology::binding::{Binding, Target};
use tanda_model::{
    BindingInfo, BindingSpec, ConnId, Destination, ExchangeKind, QueueKind, TopologyCode,
    TopologyError, VhostId, topology::args,
};
use tanda_routing::consistent_hash::{stable_hash, weight_of};
use tanda_routing::exchange::NAME_BYTES_MAX;
use tanda_routing::headers::Rule;
use tanda_routing::topic::check_pattern;
use tanda_routing::{Cascade, TopologyRecord};

use super::Decision;
use super::exchanges::{check_vhost, exchange_text, no_exchange, refuse_default};
use crate::leader::store::QueueStore;
use crate::leader::store::lookup::locked_error;

pub(crate) struct BindingAdmin<'a>(pub(crate) &'a QueueStore);

impl BindingAdmin<'_> {
    pub(crate) fn bind(&self, conn: ConnId, spec: &BindingSpec) -> Result<Decision, TopologyError> {
        refuse_defaults(spec)?;
        let Some(source) = self.0.topology().find(spec.vhost, &spec.source) else {
            return Err(no_exchange(self.0.topology(), spec.vhost, &spec.source));
        };
        let id = source.declaration.id;
        let kind = source.routes_as;
        let durable = source.declaration.durable;
        let target = self.destination(spec);
        let target = target.ok_or_else(|| self.no_destination(spec))?;
        let table = args::table(&spec.args)?;
        let mut binding = Binding::new(target, spec.key.as_str().into(), args::canonical(table));
        let rule = (kind == ExchangeKind::Headers).then(|| Rule::new(&binding.args));
        let rule = rule.transpose()?;
        self.check_access(conn, target)?;
        if source.equivalents(&binding).next().is_some() {
            return Ok(Decision::unchanged(()));
        }
        let durable = durable && self.outlives_restart(target);
        self.check_binding(spec)?;
        if let Some(rule) = rule {
            rule.check_size()?;
        } else if kind == ExchangeKind::Topic {
            check_pattern(&spec.key)?;
        } else if kind == ExchangeKind::ConsistentHash {
            weight_of(&spec.key)?;
            let (Destination::Queue(name) | Destination::Exchange(name)) = &spec.destination;
            binding = binding.with_seed(stable_hash(name.as_bytes()));
        } else if kind == ExchangeKind::LocalRandom {
            self.check_random_binding(spec, target)?;
        }
        let record = TopologyRecord::Bound {
            source: id,
            binding,
            durable,
        };
        Ok(Decision::new([record], ()))
    }

    pub(crate) fn is_to_transient_queue(&self, spec: &BindingSpec) -> bool {
        matches!(self.destination(spec), Some(it @ Target::Queue(_)) if !self.outlives_restart(it))
    }

    /// RabbitMQ binds an `x-local-random` exchange only to classic queues, and without a key.
    fn check_random_binding(&self, spec: &BindingSpec, to: Target) -> Result<(), TopologyError> {
        let queue = match to {
            Target::Queue(id) => self
                .0
                .queues()
                .index_of(id)
                .map(|it| self.0.queues().at(it)),
            Target::Exchange(_) => None,
        };
        let kind = queue.map(|it| it.definition().queue_type.kind());
        let problem = match kind {
            _ if !spec.key.is_empty() => format!("an empty binding key, not '{}'", spec.key),
            None => "a queue as destination, not an exchange".to_owned(),
            Some(QueueKind::Quorum) => "a classic queue, not a quorum queue".to_owned(),
            Some(_) => return Ok(()),
        };
        let text = format!("a binding of an x-local-random exchange needs {problem}");
        Err(TopologyError::new(TopologyCode::PreconditionFailed, text))
    }

    /// Checks the limits for a new binding.
    fn check_binding(&self, spec: &BindingSpec) -> Result<(), TopologyError> {
        let refused = |code, text| Err(TopologyError::new(code, text));
        let len = spec.key.len();
        if len > NAME_BYTES_MAX {
            let text = format!("a binding key has at most {NAME_BYTES_MAX} bytes, not {len}");
            return refused(TopologyCode::PreconditionFailed, text);
        }
        if self.0.space().is_full {
            return refused(TopologyCode::Storage, self.0.space().shortage.to_owned());
        }
        if let Err(problem) = self.0.lasting(spec.vhost).check() {
            return refused(TopologyCode::Storage, problem);
        }
        let max = self.0.config().limits.bindings_max;
        let limit = self.0.topology().shared_limit(max);
        if let Err(reached) = limit.check(self.0.topology().binding_counts(), &spec.vhost, 1) {
            let of = exchange_text(self.0.topology(), spec.vhost, &spec.source);
            let text = format!("cannot bind to {of}: {}", reached.describe("binding", max));
            return refused(TopologyCode::ResourceError, text);
        }
        Ok(())
    }

    pub(crate) fn unbind(
        &self,
        conn: ConnId,
        spec: &BindingSpec,
    ) -> Result<Decision, TopologyError> {
        refuse_defaults(spec)?;
        let table = args::table(&spec.args)?;
        let Some(source) = self.0.topology().find(spec.vhost, &spec.source) else {
            return Ok(Decision::unchanged(()));
        };
        let id = source.declaration.id;
        let Some(target) = self.destination(spec) else {
            return Ok(Decision::unchanged(()));
        };
        self.check_access(conn, target)?;
        let requested = Binding::new(target, spec.key.as_str().into(), args::canonical(table));
        let records = source
            .equivalents(&requested)
            .zip(1..)
            .map(|((binding, _), removed)| TopologyRecord::Unbound {
                source: id,
                binding: binding.clone(),
                exchanges: Cascade(self.0.topology())
                    .of_bindings([(id, removed)].into(), Vec::new()),
            });
        Ok(Decision::new(records, ()))
    }

    pub(crate) fn list(&self, vhost: VhostId) -> Result<Vec<BindingInfo>, TopologyError> {
        check_vhost(self.0.topology(), vhost)?;
        let mut all = Vec::new();
        for exchange in self.0.topology().exchanges_in(vhost) {
            for (binding, _) in exchange.bindings() {
                let Some(destination) = self.name_of(binding.target) else {
                    continue;
                };
                all.push(BindingInfo {
                    source: exchange.declaration.name.to_string(),
                    destination,
                    key: binding.key.to_string(),
                    args: bytes::Bytes::copy_from_slice(&binding.args),
                });
            }
        }
        all.sort_by(|a, b| {
            let order = (&a.source, &a.destination, &a.key);
            order.cmp(&(&b.source, &b.destination, &b.key))
        });
        Ok(all)
    }

    fn name_of(&self, target: Target) -> Option<Destination> {
        Some(match target {
            Target::Queue(id) => {
                let queue = self.0.queues().at(self.0.queues().index_of(id)?);
                Destination::Queue(queue.identity().name.to_string())
            }
            Target::Exchange(id) => {
                Destination::Exchange(self.0.topology().at(id)?.declaration.name.to_string())
            }
        })
    }

    fn destination(&self, spec: &BindingSpec) -> Option<Target> {
        match &spec.destination {
            Destination::Queue(name) => {
                let index = self.0.queues().find_in(spec.vhost, name)?;
                Some(Target::Queue(self.0.queues().at(index).identity().id))
            }
            Destination::Exchange(name) => {
                let exchange = self.0.topology().find(spec.vhost, name)?;
                Some(Target::Exchange(exchange.declaration.id))
            }
        }
    }

    fn no_destination(&self, spec: &BindingSpec) -> TopologyError {
        match &spec.destination {
            Destination::Queue(name) => {
                let text = format!("no {}", self.queue_text(spec.vhost, name));
                TopologyError::new(TopologyCode::NotFound, text)
            }
            Destination::Exchange(name) => no_exchange(self.0.topology(), spec.vhost, name),
        }
    }

    /// Formats a queue's name for error messages.
    fn queue_text(&self, vhost: VhostId, name: &str) -> String {
        let vhost = self.0.topology().vhost_name(vhost);
        format!("queue '{name}' in vhost '{}'", vhost.map_or("", |it| it))
    }

    /// Rejects bindings to another connection's exclusive queue, and those that a node cannot
    /// store.
    fn check_access(&self, conn: ConnId, target: Target) -> Result<(), TopologyError> {
        let Target::Queue(id) = target else {
            return Ok(());
        };
        let Some(index) = self.0.queues().index_of(id) else {
            return Ok(());
        };
        let queue = self.0.queues().at(index);
        let describe = || self.queue_text(queue.identity().vhost, &queue.identity().name);
        if queue.consumers.owner().is_some_and(|owner| owner != conn) {
            return Err(locked_error(&describe()));
        }
        Ok(())
    }

    fn outlives_restart(&self, target: Target) -> bool {
        match target {
            Target::Queue(id) => {
                let index = self.0.queues().index_of(id);
                index.is_some_and(|index| !self.0.queues().at(index).is_transient())
            }
            Target::Exchange(id) => self
                .0
                .topology()
                .at(id)
                .is_some_and(|it| it.declaration.durable),
        }
    }
}

fn refuse_defaults(spec: &BindingSpec) -> Result<(), TopologyError> {
    refuse_default(&spec.source)?;
    match &spec.destination {
        Destination::Queue(_) => Ok(()),
        Destination::Exchange(name) => refuse_default(name),
    }
}
