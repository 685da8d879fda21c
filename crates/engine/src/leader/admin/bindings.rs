//! Creates and removes bindings.

use super::exchanges::refuse_default;
use crate::leader::Cx;
use crate::state::topology::args;
use crate::state::topology::exchange::{Binding, NAME_BYTES_MAX, Target};
use crate::state::topology::headers::Rule;
use crate::state::topology::record::{encode_binding, encode_unbind};
use crate::state::topology::topic::check_pattern;
use crate::{
    BindingSpec, ConnId, Destination, Engine, ExchangeKind, TopologyCode, TopologyError, VhostId,
};

impl Engine {
    pub(crate) fn bind(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        spec: &BindingSpec,
    ) -> Result<(), TopologyError> {
        refuse_defaults(spec)?;
        let Some(source) = self.state.topology.find(spec.vhost, &spec.source) else {
            return Err(self.no_exchange(spec.vhost, &spec.source));
        };
        let (id, kind, durable) = (source.it.id, source.it.kind, source.it.durable);
        let target = self.destination(spec);
        let target = target.ok_or_else(|| self.no_destination(spec))?;
        let table = args::table(&spec.args)?;
        let binding = Binding::new(target, spec.key.as_str().into(), args::canonical(table));
        let rule = (kind == ExchangeKind::Headers).then(|| Rule::new(&binding.args));
        let rule = rule.transpose()?;
        self.check_access(conn, target)?;
        if source.equivalents(&binding).next().is_some() {
            return Ok(());
        }
        let durable = durable && self.outlives_restart(target);
        self.check_binding(spec)?;
        if let Some(rule) = rule {
            rule.check_size()?;
        } else if kind == ExchangeKind::Topic {
            check_pattern(&spec.key)?;
        }
        if durable {
            encode_binding(&mut self.record, cx.now, (id, &binding));
            self.append_topology(cx);
        }
        self.state.topology.add_binding(id, binding, durable);
        Ok(())
    }

    /// Checks the limits for a new binding.
    fn check_binding(&self, spec: &BindingSpec) -> Result<(), TopologyError> {
        let refused = |code, text| Err(TopologyError::new(code, text));
        let len = spec.key.len();
        if len > NAME_BYTES_MAX {
            let text = format!("a binding key has at most {NAME_BYTES_MAX} bytes, not {len}");
            return refused(TopologyCode::PreconditionFailed, text);
        }
        if self.space.is_full {
            return refused(TopologyCode::Storage, self.space.shortage.to_owned());
        }
        let max = self.config.limits.bindings_max;
        if self.state.topology.bindings >= max as usize {
            let of = self.exchange_text(spec.vhost, &spec.source);
            let text = format!(
                "cannot bind to {of}: binding limit of {max} \
                 (limits.bindings_max) is reached"
            );
            return refused(TopologyCode::ResourceError, text);
        }
        Ok(())
    }

    pub(crate) fn unbind(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        spec: &BindingSpec,
    ) -> Result<(), TopologyError> {
        refuse_defaults(spec)?;
        let table = args::table(&spec.args)?;
        let Some(source) = self.state.topology.find(spec.vhost, &spec.source) else {
            return Ok(());
        };
        let id = source.it.id;
        let Some(target) = self.destination(spec) else {
            return Ok(());
        };
        self.check_access(conn, target)?;
        let asked = Binding::new(target, spec.key.as_str().into(), args::canonical(table));
        let stored = source.equivalents(&asked);
        let stored: Vec<_> = stored.map(|(it, durable)| (it.clone(), durable)).collect();
        for (binding, durable) in stored {
            let gone = self.state.topology.cascade([(id, 1)].into(), Vec::new());
            if durable || self.state.topology.is_written(&gone) {
                encode_unbind(&mut self.record, cx.now, (id, &binding), &gone);
                self.append_topology(cx);
            }
            self.state.topology.remove_binding(id, &binding);
            self.state.topology.remove_exchanges(&gone);
        }
        Ok(())
    }

    fn destination(&self, spec: &BindingSpec) -> Option<Target> {
        match &spec.destination {
            Destination::Queue(name) => {
                let index = self.state.queues.find_in(spec.vhost, name)?;
                Some(Target::Queue(self.state.queues.at(index).identity().id))
            }
            Destination::Exchange(name) => {
                let exchange = self.state.topology.find(spec.vhost, name)?;
                Some(Target::Exchange(exchange.it.id))
            }
        }
    }

    fn no_destination(&self, spec: &BindingSpec) -> TopologyError {
        match &spec.destination {
            Destination::Queue(name) => {
                let text = format!("no {}", self.queue_text(spec.vhost, name));
                TopologyError::new(TopologyCode::NotFound, text)
            }
            Destination::Exchange(name) => self.no_exchange(spec.vhost, name),
        }
    }

    /// Formats a queue's name for error messages.
    pub(crate) fn queue_text(&self, vhost: VhostId, name: &str) -> String {
        let vhost = self.state.topology.vhost_name(vhost);
        format!("queue '{name}' in vhost '{}'", vhost.map_or("", |it| it))
    }

    /// Rejects bindings to another connection's exclusive queue or to a dead-letter queue.
    fn check_access(&self, conn: ConnId, target: Target) -> Result<(), TopologyError> {
        let Target::Queue(id) = target else {
            return Ok(());
        };
        let Some(index) = self.state.queues.index_of(id) else {
            return Ok(());
        };
        self.check_owner(index, conn)?;
        let queue = self.state.queues.at(index);
        if queue.is_dead_letter() {
            let of = self.queue_text(queue.identity().vhost, &queue.identity().name);
            let text = format!("{of} takes the dead letters of one queue only");
            return Err(TopologyError::new(TopologyCode::AccessRefused, text));
        }
        Ok(())
    }

    fn outlives_restart(&self, target: Target) -> bool {
        match target {
            Target::Queue(id) => {
                let index = self.state.queues.index_of(id);
                index.is_some_and(|index| !self.state.queues.at(index).is_transient())
            }
            Target::Exchange(id) => self.state.topology.at(id).is_some_and(|it| it.it.durable),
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
