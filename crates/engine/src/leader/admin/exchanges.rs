//! Declares and deletes exchanges.

use bytes::Bytes;

use crate::api::ids::ExchangeId;
use crate::leader::Cx;
use crate::state::topology::exchange::{Declaration, NAME_BYTES_MAX};
use crate::state::topology::record::{encode_exchange, encode_exchanges_deleted};
use crate::state::topology::{ALTERNATE, args};
use crate::{
    Engine, ExchangeKind, ExchangeSpec, PublishError, TopologyCode, TopologyError, VhostId,
};

/// The reserved name prefix.
const RESERVED: &str = "amq.";

/// The exchange type of RabbitMQ's delayed message plugin, and the argument that says how such an
/// exchange routes.
const DELAYED: &str = "x-delayed-message";
const DELAYED_TYPE: &str = "x-delayed-type";

impl Engine {
    pub(crate) fn declare_exchange(
        &mut self,
        cx: &mut Cx<'_>,
        spec: &ExchangeSpec,
    ) -> Result<(), TopologyError> {
        let name = spec.name.as_str();
        if spec.passive {
            refuse_default(name)?;
            let found = self.state.topology.find(spec.vhost, name);
            let not_found = || self.no_exchange(spec.vhost, name);
            return found.map(|_| ()).ok_or_else(not_found);
        }
        let kind = kind_of(spec)?;
        refuse_default(name)?;
        let of = self.exchange_text(spec.vhost, name);
        let args = args::table(&spec.args)?;
        if let Some(found) = self.state.topology.find(spec.vhost, name) {
            return check_equivalent(&found.it, (spec, kind), &of);
        }
        self.check_exchange(spec, &of)?;
        if let Ok(Some(alternate)) = args.find(ALTERNATE.as_bytes())
            && alternate.as_long_string().is_none()
        {
            let found = alternate.type_name();
            let text = format!("invalid type '{found}' for arg '{ALTERNATE}' in {of}");
            return Err(TopologyError::new(TopologyCode::PreconditionFailed, text));
        }
        let it = Declaration {
            id: ExchangeId(self.state.topology.next_exchange),
            vhost: spec.vhost,
            name: name.into(),
            kind,
            durable: spec.durable,
            auto_delete: spec.auto_delete,
            internal: spec.internal,
            // Copy, to avoid pinning the receive buffer.
            args: Bytes::copy_from_slice(&spec.args),
        };
        if it.durable {
            encode_exchange(&mut self.record, cx.now, &it);
            self.append_topology(cx);
        }
        self.state.topology.add_exchange(it);
        Ok(())
    }

    /// Checks the name and limits for a new exchange.
    fn check_exchange(&self, spec: &ExchangeSpec, of: &str) -> Result<(), TopologyError> {
        let refused = |code, text| Err(TopologyError::new(code, text));
        let (name, len) = (spec.name.as_str(), spec.name.len());
        if name.starts_with(RESERVED) {
            let text = format!("exchange name '{name}' contains reserved prefix 'amq.*'");
            return refused(TopologyCode::AccessRefused, text);
        }
        if len > NAME_BYTES_MAX {
            let text = format!("an exchange name has at most {NAME_BYTES_MAX} bytes, not {len}");
            return refused(TopologyCode::PreconditionFailed, text);
        }
        if self.state.topology.vhost_name(spec.vhost).is_none() {
            let text = "the virtual host no longer exists".to_owned();
            return refused(TopologyCode::NotFound, text);
        }
        if self.space.is_full {
            return refused(TopologyCode::Storage, self.space.shortage.to_owned());
        }
        let max = self.config.limits.exchanges_max;
        if self.state.topology.ids.len() >= max as usize {
            let text = format!(
                "cannot declare {of}: exchange limit of {max} \
                 (limits.exchanges_max) is reached"
            );
            return refused(TopologyCode::PreconditionFailed, text);
        }
        Ok(())
    }

    pub(crate) fn delete_exchange(
        &mut self,
        cx: &mut Cx<'_>,
        (vhost, name): (VhostId, &str),
        if_unused: bool,
    ) -> Result<(), TopologyError> {
        refuse_default(name)?;
        let of = self.exchange_text(vhost, name);
        if name.starts_with(RESERVED) {
            let text = format!("deletion of system {of} not allowed");
            return Err(TopologyError::new(TopologyCode::AccessRefused, text));
        }
        let Some(found) = self.state.topology.find(vhost, name) else {
            return Ok(());
        };
        if if_unused && (found.len() > 0 || found.watched.is_some()) {
            let text = format!("{of} in use");
            return Err(TopologyError::new(TopologyCode::PreconditionFailed, text));
        }
        let id = found.it.id;
        let gone = self.state.topology.cascade([].into(), vec![id]);
        if self.state.topology.is_written(&gone) {
            encode_exchanges_deleted(&mut self.record, cx.now, &gone);
            self.append_topology(cx);
        }
        self.state.topology.remove_exchanges(&gone);
        Ok(())
    }

    /// Formats an exchange's name for error messages.
    pub(crate) fn exchange_text(&self, vhost: VhostId, name: &str) -> String {
        let vhost = self.state.topology.vhost_name(vhost);
        format!("exchange '{name}' in vhost '{}'", vhost.map_or("", |it| it))
    }

    pub(crate) fn no_exchange(&self, vhost: VhostId, name: &str) -> TopologyError {
        let text = format!("no {}", self.exchange_text(vhost, name));
        TopologyError::new(TopologyCode::NotFound, text)
    }
}

/// How the declared exchange routes. Every exchange honours `x-delay`, so a delayed exchange is an
/// ordinary one of its `x-delayed-type`.
fn kind_of(spec: &ExchangeSpec) -> Result<ExchangeKind, TopologyError> {
    let refused = |text| TopologyError::new(TopologyCode::PreconditionFailed, text);
    if spec.kind != DELAYED {
        let kind = ExchangeKind::from_name(&spec.kind);
        return kind.ok_or_else(|| refused(format!("unknown exchange type '{}'", spec.kind)));
    }
    let value = args::table(&spec.args)?.find(DELAYED_TYPE.as_bytes());
    let name = value
        .ok()
        .flatten()
        .map(|value| args::display_value(&value));
    let name = name.unwrap_or_default();
    ExchangeKind::from_name(&name).ok_or_else(|| {
        refused(format!(
            "an exchange of type '{DELAYED}' needs the argument '{DELAYED_TYPE}' with direct, \
             fanout, topic or headers, not '{name}'"
        ))
    })
}

/// Rejects any operation on the default exchange.
pub(crate) fn refuse_default(name: &str) -> Result<(), TopologyError> {
    if name.is_empty() {
        let text = "operation not permitted on the default exchange".to_owned();
        return Err(TopologyError::new(TopologyCode::AccessRefused, text));
    }
    Ok(())
}

/// Checks that a redeclaration is equivalent to the existing exchange.
fn check_equivalent(
    it: &Declaration,
    (spec, kind): (&ExchangeSpec, ExchangeKind),
    of: &str,
) -> Result<(), TopologyError> {
    let kinds = (it.kind.name(), kind.name());
    let text = |truth: bool| if truth { "true" } else { "false" };
    let fields = [
        ("type", kinds),
        ("durable", (text(it.durable), text(spec.durable))),
        (
            "auto_delete",
            (text(it.auto_delete), text(spec.auto_delete)),
        ),
        ("internal", (text(it.internal), text(spec.internal))),
    ];
    for (key, (current, received)) in fields {
        if current != received {
            let shown = (format!("'{current}'"), format!("'{received}'"));
            return Err(args::inequivalent(key, of, (&shown.0, &shown.1)));
        }
    }
    let tables = (args::table(&it.args)?, args::table(&spec.args)?);
    args::check_same(tables, ALTERNATE, of)
}

impl Engine {
    /// Finds a topic exchange, or creates a durable one.
    pub(crate) fn open_topic(
        &mut self,
        cx: &mut Cx<'_>,
        (vhost, name): (VhostId, &str),
    ) -> Result<ExchangeId, TopologyError> {
        match self.state.topology.find(vhost, name) {
            Some(found) if found.it.kind == ExchangeKind::Topic => return Ok(found.it.id),
            Some(_) => return Err(self.not_topic(vhost, name)),
            None if name.is_empty() => return Err(self.not_topic(vhost, name)),
            None => {}
        }
        let spec = ExchangeSpec {
            vhost,
            name: name.to_owned(),
            kind: ExchangeKind::Topic.name().to_owned(),
            durable: true,
            ..ExchangeSpec::default()
        };
        self.declare_exchange(cx, &spec)?;
        let made = self.state.topology.find(vhost, name);
        made.map(|it| it.it.id)
            .ok_or_else(|| self.no_exchange(vhost, name))
    }

    pub(crate) fn not_topic(&self, vhost: VhostId, name: &str) -> TopologyError {
        let text = format!(
            "{} is not a topic exchange",
            self.exchange_text(vhost, name)
        );
        TopologyError::new(TopologyCode::WrongType, text)
    }

    /// Ensures that a published message's topic exchange exists.
    ///
    /// # Errors
    /// If the exchange has another type or cannot be created.
    pub(crate) fn open_published_topic(
        &mut self,
        cx: &mut Cx<'_>,
        (vhost, name): (VhostId, &str),
    ) -> Result<(), PublishError> {
        let opened = self.open_topic(cx, (vhost, name));
        opened.map(|_| ()).map_err(|error| match error.code {
            TopologyCode::WrongType => PublishError::ExchangeNotTopic,
            TopologyCode::AccessRefused => PublishError::Forbidden,
            TopologyCode::Storage => PublishError::Storage,
            TopologyCode::NotFound => PublishError::ExchangeNotFound,
            TopologyCode::ResourceLocked
            | TopologyCode::PreconditionFailed
            | TopologyCode::NotAllowed
            | TopologyCode::NotImplemented
            | TopologyCode::ResourceError
            | TopologyCode::Internal
            | TopologyCode::CommandInvalid => PublishError::TooManyExchanges,
        })
    }
}
