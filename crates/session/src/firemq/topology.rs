//! Validates exchange, queue and binding requests and converts them to engine requests.

use bytes::Bytes;
use tanda_model::{
    AdminRequest, BindingSpec, DeclareQueue, Destination, ExchangeKind, ExchangeSpec,
};
use tanda_wire::amqp::Table;
use tanda_wire::firemq::RawMap;
use tanda_wire::firemq::topology::{
    Bind, DeclareExchange, DeclareQueue as Declare, DeleteExchange, DeleteQueue, PurgeQueue, Unbind,
};
use tanda_wire::mapping::write_amqp_table;

use super::Fire;
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::pending::{Call, Waiting};
use crate::amqp_family::{AmqpFamily, topology};
use crate::audit::QueueAction;
use crate::login::Permission;
use crate::permits::has_script;

/// AMQP's limit for exchange and queue names, routing keys and consumer tags, in bytes.
pub(super) const NAME_BYTES_MAX: usize = 255;

/// Maximum size of arguments, both as a map and as a table.
const ARGUMENTS_BYTES_MAX: usize = 128 << 10;

impl Open {
    pub(super) fn on_declare_exchange(
        &mut self,
        link: &mut Link,
        declare: &DeclareExchange<'_>,
    ) -> Result<(), Fault> {
        let name = name(declare.name)?;
        let args = arguments(declare.args)?;
        let kind = match declare.kind {
            "" => ExchangeKind::Direct.name(),
            kind => kind,
        };
        let spec = ExchangeSpec {
            vhost: link.access.vhost,
            name,
            kind: kind.to_owned(),
            durable: declare.durable,
            auto_delete: declare.auto_delete,
            internal: declare.internal,
            passive: declare.passive,
            args,
        };
        let request = topology::declare_exchange(link, spec)?;
        self.call(link, declare.rid, Call::Create, request);
        Ok(())
    }

    pub(super) fn on_delete_exchange(
        &mut self,
        link: &mut Link,
        delete: &DeleteExchange<'_>,
    ) -> Result<(), Fault> {
        let name = name(delete.name)?;
        link.authorize(Permission::Configure, "exchange", &name)?;
        let request = AdminRequest::DeleteExchange {
            vhost: link.access.vhost,
            name,
            if_unused: delete.if_unused,
        };
        self.call(link, delete.rid, Call::DeleteExchange, request);
        Ok(())
    }

    pub(super) fn on_declare_queue(
        &mut self,
        link: &mut Link,
        declare: &Declare<'_>,
    ) -> Result<(), Fault> {
        let name = name(declare.name)?;
        let args = arguments(declare.args)?;
        if declare.passive && name.is_empty() {
            return Err(Fire::no_queue("", &link.access.vhost_name));
        }
        let spec = DeclareQueue {
            vhost: link.access.vhost,
            name,
            durable: declare.durable,
            exclusive: declare.exclusive,
            auto_delete: declare.auto_delete,
            passive: declare.passive,
            args,
            creator: link.access.identity.subject(),
        };
        self.awaits_script_check = Table::new(&spec.args).is_ok_and(has_script);
        let request = topology::declare_queue(link, spec)?;
        self.call(link, declare.rid, Call::DeclareQueue, request);
        Ok(())
    }

    pub(super) fn on_delete_queue(
        &mut self,
        link: &mut Link,
        delete: &DeleteQueue<'_>,
    ) -> Result<(), Fault> {
        let name = name(delete.name)?;
        link.authorize(Permission::Configure, "queue", &name)?;
        link.audit_request(QueueAction::DeleteQueue, &name);
        let request = AdminRequest::RemoveQueue {
            vhost: link.access.vhost,
            name,
            if_unused: delete.if_unused,
            if_empty: delete.if_empty,
        };
        self.call(link, delete.rid, Call::DeleteQueue, request);
        Ok(())
    }

    pub(super) fn on_purge_queue(
        &mut self,
        link: &mut Link,
        purge: &PurgeQueue<'_>,
    ) -> Result<(), Fault> {
        let name = name(purge.name)?;
        link.authorize(Permission::Read, "queue", &name)?;
        link.audit_request(QueueAction::Purge, &name);
        let vhost = link.access.vhost;
        self.call(
            link,
            purge.rid,
            Call::Purge,
            AdminRequest::Purge { vhost, name },
        );
        Ok(())
    }

    pub(super) fn on_bind(&mut self, link: &mut Link, bind: &Bind<'_>) -> Result<(), Fault> {
        let ends = BindingEnds {
            exchange: bind.exchange,
            queue: bind.queue,
            to_exchange: bind.to_exchange,
            key: bind.key,
        };
        let request = AdminRequest::Bind(ends.check(link, bind.args)?);
        self.call(link, bind.rid, Call::Create, request);
        Ok(())
    }

    pub(super) fn on_unbind(&mut self, link: &mut Link, unbind: &Unbind<'_>) -> Result<(), Fault> {
        let ends = BindingEnds {
            exchange: unbind.exchange,
            queue: unbind.queue,
            to_exchange: unbind.to_exchange,
            key: unbind.key,
        };
        let request = AdminRequest::Unbind(ends.check(link, unbind.args)?);
        self.call(link, unbind.rid, Call::Unbind, request);
        Ok(())
    }

    /// Sends a request's admin call after flushing earlier publishes and settlements.
    fn call(&mut self, link: &mut Link, rid: u64, call: Call, request: AdminRequest) {
        self.flush(link);
        link.ask(Waiting::Call(rid, call), request);
    }
}

/// A binding as requested.
struct BindingEnds<'a> {
    exchange: &'a str,
    queue: &'a str,
    to_exchange: &'a str,
    key: &'a str,
}

impl BindingEnds<'_> {
    fn check(&self, link: &Link, args: RawMap<'_>) -> Result<Box<BindingSpec>, Fault> {
        let destination = match (self.queue, self.to_exchange) {
            (queue, "") if !queue.is_empty() => Destination::Queue(name(queue)?),
            ("", exchange) if !exchange.is_empty() => Destination::Exchange(name(exchange)?),
            _ => {
                let text = "exactly one of queue and to_exchange must be set";
                return Err(Fault::precondition(text));
            }
        };
        if self.key.len() > NAME_BYTES_MAX {
            return Err(too_long("key", self.key));
        }
        let spec = BindingSpec {
            vhost: link.access.vhost,
            source: name(self.exchange)?,
            destination,
            key: self.key.to_owned(),
            args: arguments(args)?,
        };
        let authorized = link.permits().authorize_binding(&spec);
        authorized.map_err(Fault::refused)?;
        Ok(Box::new(spec))
    }
}

/// An exchange or queue name, with line breaks stripped as for AMQP clients.
pub(super) fn name(value: &str) -> Result<String, Fault> {
    if value.len() > NAME_BYTES_MAX {
        return Err(too_long("name", value));
    }
    Ok(value
        .chars()
        .filter(|it| !matches!(it, '\r' | '\n'))
        .collect())
}

fn too_long(what: &str, value: &str) -> Fault {
    let len = value.len();
    Fault::precondition(format!(
        "a {what} has at most {NAME_BYTES_MAX} bytes, not {len}"
    ))
}

/// Converts arguments to their stored form, an AMQP field table.
pub(super) fn arguments(args: RawMap<'_>) -> Result<Bytes, Fault> {
    if args.is_empty() {
        return Ok(Bytes::new());
    }
    let mut table = Vec::new();
    write_amqp_table(&mut table, args, ARGUMENTS_BYTES_MAX)
        .map_err(|error| Fault::precondition(format!("args: {error}")))?;
    Ok(table.into())
}
