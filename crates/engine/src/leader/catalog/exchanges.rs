//! Declares, lists and deletes exchanges.

use bytes::Bytes;
use tanda_model::ids::ExchangeId;
use tanda_model::{
    ExchangeInfo, ExchangeKind, ExchangeSpec, TopologyCode, TopologyError, VhostId, topology::args,
};
use tanda_routing::consistent_hash::HashInput;
use tanda_routing::exchange::{Exchange, NAME_BYTES_MAX};
use tanda_routing::{ALTERNATE, Cascade, Declaration, Topology, TopologyRecord, WatchIndex};

use super::Decision;
use crate::leader::store::QueueStore;
use crate::leader::watch::Watches;
use crate::record::catalog::CatalogRecord;

/// The reserved name prefix.
const RESERVED: &str = "amq.";

#[derive(derive_more::Constructor)]
pub(crate) struct ExchangeAdmin<'a> {
    store: &'a QueueStore,
    watches: &'a Watches,
}

impl ExchangeAdmin<'_> {
    pub(crate) fn declare(&self, spec: &ExchangeSpec) -> Result<Decision, TopologyError> {
        let name = spec.name.as_str();
        if spec.passive {
            refuse_default(name)?;
            let found = self.store.topology().find(spec.vhost, name);
            let not_found = || no_exchange(self.store.topology(), spec.vhost, name);
            return found.map(|_| Decision::unchanged(())).ok_or_else(not_found);
        }
        let kind = kind_of(spec)?;
        refuse_default(name)?;
        let of = exchange_text(self.store.topology(), spec.vhost, name);
        let args = args::table(&spec.args)?;
        if let Some(found) = self.store.topology().find(spec.vhost, name) {
            check_equivalent(found, spec, kind, &of)?;
            // The client now relies on the exchange, so it must not be evicted.
            let explicit = found.declaration.is_implicit.then(|| Declaration {
                is_implicit: false,
                ..found.declaration.clone()
            });
            return Ok(Decision::new(
                explicit.map(TopologyRecord::ExchangeDeclared),
                (),
            ));
        }
        self.check_exchange(spec, &of)?;
        if let Ok(Some(alternate)) = args.find(ALTERNATE.as_bytes())
            && alternate.as_long_string().is_none()
        {
            let found = alternate.type_name();
            let text = format!("invalid type '{found}' for arg '{ALTERNATE}' in {of}");
            return Err(TopologyError::new(TopologyCode::PreconditionFailed, text));
        }
        let declaration = Declaration {
            id: self.store.topology().next_exchange(),
            vhost: spec.vhost,
            name: name.into(),
            kind,
            durable: spec.durable,
            auto_delete: spec.auto_delete,
            internal: spec.internal,
            is_implicit: false,
            // Copy, to avoid pinning the receive buffer.
            args: Bytes::copy_from_slice(&spec.args),
        };
        let record = TopologyRecord::ExchangeDeclared(declaration);
        Ok(Decision::new([record], ()))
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
        check_vhost(self.store.topology(), spec.vhost)?;
        if self.store.space().is_full {
            let shortage = self.store.space().shortage;
            return refused(TopologyCode::Storage, shortage.to_owned());
        }
        if let Err(problem) = self.store.lasting(spec.vhost).check() {
            return refused(TopologyCode::Storage, problem);
        }
        let max = self.store.config().limits.exchanges_max;
        if let Err(reached) = self.store.topology().check_new_exchange(spec.vhost, max) {
            let text = format!("cannot declare {of}: {}", reached.describe("exchange", max));
            return refused(TopologyCode::PreconditionFailed, text);
        }
        Ok(())
    }

    pub(crate) fn delete(
        &self,
        vhost: VhostId,
        name: &str,
        if_unused: bool,
    ) -> Result<Decision, TopologyError> {
        refuse_default(name)?;
        let of = exchange_text(self.store.topology(), vhost, name);
        if name.starts_with(RESERVED) {
            let text = format!("deletion of system {of} not allowed");
            return Err(TopologyError::new(TopologyCode::AccessRefused, text));
        }
        let Some(found) = self.store.topology().find(vhost, name) else {
            return Ok(Decision::unchanged(()));
        };
        let id = found.declaration.id;
        if if_unused && (found.len() > 0 || self.watches.of(id).is_some()) {
            let text = format!("{of} in use");
            return Err(TopologyError::new(TopologyCode::PreconditionFailed, text));
        }
        let deleted = Cascade(self.store.topology()).of_bindings([].into(), vec![id]);
        let record = TopologyRecord::ExchangesDeleted(deleted);
        Ok(Decision::new([record], ()))
    }

    /// Finds a topic exchange, or creates a durable, implicit one.
    pub(super) fn open_topic(
        &self,
        vhost: VhostId,
        name: &str,
    ) -> Result<Decision<ExchangeId>, TopologyError> {
        match self.store.topology().find(vhost, name) {
            Some(found) if found.routes_as == ExchangeKind::Topic => {
                return Ok(Decision::unchanged(found.id()));
            }
            None if !name.is_empty() => {}
            _ => return Err(not_topic(self.store.topology(), vhost, name)),
        }
        let spec = ExchangeSpec {
            vhost,
            name: name.to_owned(),
            kind: ExchangeKind::Topic.name().to_owned(),
            durable: true,
            ..ExchangeSpec::default()
        };
        let mut records = self.declare(&spec)?.records;
        if let [CatalogRecord::Topology(TopologyRecord::ExchangeDeclared(it))] = &mut *records {
            it.is_implicit = true;
        }
        Ok(Decision::new(
            records,
            self.store.topology().next_exchange(),
        ))
    }

    pub(crate) fn list(&self, vhost: VhostId) -> Result<Vec<ExchangeInfo>, TopologyError> {
        check_vhost(self.store.topology(), vhost)?;
        let exchanges = self.store.topology().exchanges_in(vhost);
        let mut all: Vec<_> = exchanges.map(|it| info(it, self.watches)).collect();
        all.push(default_info());
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// The patterns of an exchange's watches.
    pub(crate) fn list_channels(
        &self,
        vhost: VhostId,
        name: &str,
        bytes_max: usize,
    ) -> Result<Vec<String>, TopologyError> {
        let exchange = self.store.topology().find(vhost, name);
        let exchange = exchange.ok_or_else(|| no_exchange(self.store.topology(), vhost, name))?;
        if exchange.routes_as != ExchangeKind::Topic {
            return Err(not_topic(self.store.topology(), vhost, name));
        }
        let patterns = self.watches.of(exchange.declaration.id);
        let patterns = patterns.into_iter().flat_map(WatchIndex::patterns);
        let mut left = bytes_max;
        let mut all = Vec::new();
        for pattern in patterns {
            let Some(less) = left.checked_sub(pattern.len()) else {
                let text = format!("the list of channels exceeds {bytes_max} bytes");
                return Err(TopologyError::new(TopologyCode::ResourceError, text));
            };
            left = less;
            all.push(pattern.to_owned());
        }
        Ok(all)
    }
}

pub(crate) fn info(exchange: &Exchange, watches: &Watches) -> ExchangeInfo {
    let it = &exchange.declaration;
    ExchangeInfo {
        name: it.name.to_string(),
        kind: it.kind,
        durable: it.durable,
        auto_delete: it.auto_delete,
        internal: it.internal,
        args: it.args.clone(),
        bindings: exchange.len() as u64,
        watches: watches.of(it.id).map_or(0, WatchIndex::len) as u64,
    }
}

pub(crate) fn default_info() -> ExchangeInfo {
    ExchangeInfo {
        name: String::new(),
        kind: ExchangeKind::Direct,
        durable: true,
        auto_delete: false,
        internal: false,
        args: Bytes::new(),
        bindings: 0,
        watches: 0,
    }
}

/// The declared type, if the arguments suit it.
fn kind_of(spec: &ExchangeSpec) -> Result<ExchangeKind, TopologyError> {
    let kind = ExchangeKind::from_name(&spec.kind).ok_or_else(|| {
        let text = format!("unknown exchange type '{}'", spec.kind);
        TopologyError::new(TopologyCode::PreconditionFailed, text)
    })?;
    if kind.routes_as(&spec.args)? == ExchangeKind::ConsistentHash {
        HashInput::of(args::table(&spec.args)?)?;
    }
    Ok(kind)
}

/// Rejects any operation on the default exchange.
pub(super) fn refuse_default(name: &str) -> Result<(), TopologyError> {
    if name.is_empty() {
        let text = "operation not permitted on the default exchange".to_owned();
        return Err(TopologyError::new(TopologyCode::AccessRefused, text));
    }
    Ok(())
}

/// Checks that a redeclaration is equivalent to the existing exchange.
fn check_equivalent(
    found: &Exchange,
    spec: &ExchangeSpec,
    kind: ExchangeKind,
    of: &str,
) -> Result<(), TopologyError> {
    let it = &found.declaration;
    let routes_as = kind.routes_as(&spec.args)?;
    // Earlier versions stored a delayed exchange as the type that it wraps.
    let kind = if routes_as == it.kind { it.kind } else { kind };
    let kinds = (it.kind.name(), kind.name());
    let text = |truth: bool| if truth { "true" } else { "false" };
    let fields = [
        ("type", kinds),
        ("x-delayed-type", (found.routes_as.name(), routes_as.name())),
        ("durable", (text(it.durable), text(spec.durable))),
        (
            "auto_delete",
            (text(it.auto_delete), text(spec.auto_delete)),
        ),
        ("internal", (text(it.internal), text(spec.internal))),
    ];
    for (key, (current, received)) in fields {
        if current != received {
            let (current, received) = (format!("'{current}'"), format!("'{received}'"));
            return Err(args::inequivalent(key, of, &current, &received));
        }
    }
    let (current, received) = (args::table(&it.args)?, args::table(&spec.args)?);
    if routes_as == ExchangeKind::ConsistentHash {
        for key in HashInput::ARGUMENTS {
            args::check_same(current, received, key, of)?;
        }
    }
    args::check_same(current, received, ALTERNATE, of)
}

/// Formats an exchange's name for error messages.
pub(super) fn exchange_text(topology: &Topology, vhost: VhostId, name: &str) -> String {
    let vhost = topology.vhost_name(vhost);
    format!("exchange '{name}' in vhost '{}'", vhost.map_or("", |it| it))
}

pub(super) fn no_exchange(topology: &Topology, vhost: VhostId, name: &str) -> TopologyError {
    let text = format!("no {}", exchange_text(topology, vhost, name));
    TopologyError::new(TopologyCode::NotFound, text)
}

fn not_topic(topology: &Topology, vhost: VhostId, name: &str) -> TopologyError {
    let text = format!(
        "{} is not a topic exchange",
        exchange_text(topology, vhost, name)
    );
    TopologyError::new(TopologyCode::WrongType, text)
}

pub(super) fn check_vhost(topology: &Topology, vhost: VhostId) -> Result<(), TopologyError> {
    if topology.vhost_name(vhost).is_none() {
        let text = "the virtual host no longer exists".to_owned();
        return Err(TopologyError::new(TopologyCode::NotFound, text));
    }
    Ok(())
}
