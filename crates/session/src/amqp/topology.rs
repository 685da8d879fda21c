//! Validates exchange, queue and binding methods and converts them to engine requests.

use bytes::Bytes;
use tanda_model::{AdminRequest, BindingSpec, DeclareQueue, Destination, ExchangeSpec};
use tanda_wire::amqp::{Arguments, ReplyCode, ShortStr, Table, exchange, queue};

use super::Amqp;
use super::checks::REPLY_TO;
use super::fault::Fault;
use super::link::Link;
use super::names;
use super::open::{CallOrigin, Open};
use super::pending::Call;
use crate::amqp_family::{AmqpFamily, topology};
use crate::audit::QueueAction;
use crate::login::Permission;

impl Open {
    pub(super) fn on_declare_exchange(
        &mut self,
        link: &mut Link,
        number: u16,
        declare: &exchange::Declare<'_>,
    ) -> Result<(), Fault> {
        let name = names::name(declare.exchange)?;
        let kind = names::text(declare.exchange_type)?.to_owned();
        let args = names::arguments(declare.arguments)?;
        let spec = ExchangeSpec {
            vhost: link.access.vhost,
            name,
            kind,
            durable: declare.durable,
            auto_delete: declare.auto_delete,
            internal: declare.internal,
            passive: declare.passive,
            args,
        };
        let to = CallOrigin::new(number, exchange::Declare::ID, declare.no_wait);
        let request = topology::declare_exchange(link, spec)?;
        self.call_for(link, to, Call::DeclareExchange, request);
        Ok(())
    }

    pub(super) fn on_delete_exchange(
        &mut self,
        link: &mut Link,
        number: u16,
        delete: &exchange::Delete<'_>,
    ) -> Result<(), Fault> {
        let name = names::name(delete.exchange)?;
        link.authorize(Permission::Configure, "exchange", &name)?;
        let request = AdminRequest::DeleteExchange {
            vhost: link.access.vhost,
            name,
            if_unused: delete.if_unused,
        };
        let to = CallOrigin::new(number, exchange::Delete::ID, delete.no_wait);
        self.call_for(link, to, Call::DeleteExchange, request);
        Ok(())
    }

    pub(super) fn on_bind_exchange(
        &mut self,
        link: &mut Link,
        number: u16,
        bind: &exchange::Bind<'_>,
    ) -> Result<(), Fault> {
        let ends = BindingEnds {
            source: names::name(bind.source)?,
            destination: Destination::Exchange(names::name(bind.destination)?),
            key: names::text(bind.routing_key)?.to_owned(),
        };
        let request = AdminRequest::Bind(ends.check(link, bind.arguments)?);
        let to = CallOrigin::new(number, exchange::Bind::ID, bind.no_wait);
        self.call_for(link, to, Call::BindExchange, request);
        Ok(())
    }

    pub(super) fn on_unbind_exchange(
        &mut self,
        link: &mut Link,
        number: u16,
        unbind: &exchange::Unbind<'_>,
    ) -> Result<(), Fault> {
        let ends = BindingEnds {
            source: names::name(unbind.source)?,
            destination: Destination::Exchange(names::name(unbind.destination)?),
            key: names::text(unbind.routing_key)?.to_owned(),
        };
        let request = AdminRequest::Unbind(ends.check(link, unbind.arguments)?);
        let to = CallOrigin::new(number, exchange::Unbind::ID, unbind.no_wait);
        self.call_for(link, to, Call::UnbindExchange, request);
        Ok(())
    }

    pub(super) fn on_declare_queue(
        &mut self,
        link: &mut Link,
        number: u16,
        declare: &queue::Declare<'_>,
    ) -> Result<(), Fault> {
        let name = names::name(declare.queue)?;
        if name.starts_with(REPLY_TO) {
            return self.find_reply_queue(link, number, declare, name);
        }
        if declare.passive && name.is_empty() {
            return Err(Amqp::no_queue("", &link.access.vhost_name));
        }
        let args = names::arguments(declare.arguments)?;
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
        let to = CallOrigin::new(number, queue::Declare::ID, declare.no_wait);
        let request = topology::declare_queue(link, spec)?;
        self.call_for(link, to, Call::DeclareQueue, request);
        Ok(())
    }

    /// Declaring a reply address is always passive. The pseudo-queue itself always exists.
    fn find_reply_queue(
        &mut self,
        link: &mut Link,
        number: u16,
        declare: &queue::Declare<'_>,
        name: String,
    ) -> Result<(), Fault> {
        if name == REPLY_TO {
            send_reply_queue_ok(link, number, declare.no_wait, &name);
            return Ok(());
        }
        let to = CallOrigin::new(number, queue::Declare::ID, declare.no_wait);
        let request = topology::find_queue(link, name.clone());
        self.call_for(link, to, Call::FindReplyQueue { name }, request);
        Ok(())
    }

    pub(super) fn on_bind_queue(
        &mut self,
        link: &mut Link,
        number: u16,
        bind: &queue::Bind<'_>,
    ) -> Result<(), Fault> {
        let ends = self.queue_ends(number, bind.queue, bind.exchange, bind.routing_key)?;
        let request = AdminRequest::Bind(ends.check(link, bind.arguments)?);
        let to = CallOrigin::new(number, queue::Bind::ID, bind.no_wait);
        self.call_for(link, to, Call::BindQueue, request);
        Ok(())
    }

    pub(super) fn on_unbind_queue(
        &mut self,
        link: &mut Link,
        number: u16,
        unbind: &queue::Unbind<'_>,
    ) -> Result<(), Fault> {
        let ends = self.queue_ends(number, unbind.queue, unbind.exchange, unbind.routing_key)?;
        let request = AdminRequest::Unbind(ends.check(link, unbind.arguments)?);
        let to = CallOrigin::new(number, queue::Unbind::ID, false);
        self.call_for(link, to, Call::UnbindQueue, request);
        Ok(())
    }

    pub(super) fn on_purge(
        &mut self,
        link: &mut Link,
        number: u16,
        purge: &queue::Purge<'_>,
    ) -> Result<(), Fault> {
        let name = self.queue_name(number, purge.queue)?;
        link.authorize(Permission::Read, "queue", &name)?;
        link.audit_request(QueueAction::Purge, &name);
        let vhost = link.access.vhost;
        let to = CallOrigin::new(number, queue::Purge::ID, purge.no_wait);
        let request = AdminRequest::Purge { vhost, name };
        self.call_for(link, to, Call::Purge, request);
        Ok(())
    }

    pub(super) fn on_delete_queue(
        &mut self,
        link: &mut Link,
        number: u16,
        delete: &queue::Delete<'_>,
    ) -> Result<(), Fault> {
        let name = self.queue_name(number, delete.queue)?;
        link.authorize(Permission::Configure, "queue", &name)?;
        link.audit_request(QueueAction::DeleteQueue, &name);
        let request = AdminRequest::RemoveQueue {
            vhost: link.access.vhost,
            name,
            if_unused: delete.if_unused,
            if_empty: delete.if_empty,
        };
        let to = CallOrigin::new(number, queue::Delete::ID, delete.no_wait);
        self.call_for(link, to, Call::DeleteQueue, request);
        Ok(())
    }

    /// A queue's name; an empty one means the queue declared last on this channel.
    pub(super) fn queue_name(&self, number: u16, queue: ShortStr<'_>) -> Result<String, Fault> {
        let name = names::name(queue)?;
        if !name.is_empty() {
            return Ok(name);
        }
        let channel = self.channels.peek(number);
        let last = channel.and_then(|channel| channel.last_queue.clone());
        last.ok_or_else(|| Fault::new(ReplyCode::NotFound, "no previously declared queue"))
    }

    /// Resolves a queue binding. If queue and key are both empty, the key is the queue's name.
    fn queue_ends(
        &self,
        number: u16,
        queue: ShortStr<'_>,
        exchange: ShortStr<'_>,
        key: ShortStr<'_>,
    ) -> Result<BindingEnds, Fault> {
        let name = self.queue_name(number, queue)?;
        let key = if queue.is_empty() && key.is_empty() {
            name.clone()
        } else {
            names::text(key)?.to_owned()
        };
        Ok(BindingEnds {
            source: names::name(exchange)?,
            destination: Destination::Queue(name),
            key,
        })
    }
}

/// Sends `declare-ok` for a reply address.
pub(super) fn send_reply_queue_ok(link: &mut Link, number: u16, no_wait: bool, name: &str) {
    if !no_wait {
        let declare_ok = queue::DeclareOk {
            queue: ShortStr::clip(name),
            message_count: 0,
            consumer_count: 1,
        };
        link.outbound.method(number, declare_ok);
    }
}

struct BindingEnds {
    source: String,
    destination: Destination,
    key: String,
}

impl BindingEnds {
    /// Checks read permission on the source and write permission on the destination.
    fn check(self, link: &Link, arguments: Table<'_>) -> Result<Box<BindingSpec>, Fault> {
        let args: Bytes = names::arguments(arguments)?;
        let spec = BindingSpec {
            vhost: link.access.vhost,
            source: self.source,
            destination: self.destination,
            key: self.key,
            args,
        };
        let authorized = link.permits().authorize_binding(&spec);
        authorized.map_err(Fault::refused)?;
        Ok(Box::new(spec))
    }
}
