//! Queue declaration, deletion and purging for AMQP and FireMQ.
//!
//! Covers exclusive access, redeclaration, and automatic deletion: on disconnect, after the last
//! consumer, or after an idle period.

use std::sync::Arc;

use data_encoding::BASE64URL_NOPAD;
use tanda_model::group::QueuePlacement;
use tanda_model::ids::QueueIndex;
use tanda_model::policy::arguments::{Declared, QueueText, queue_text, refused};
use tanda_model::policy::equivalence::check_same;
use tanda_wire::amqp::{ShortStr, Table, TableWriter, Value};

use crate::leader::context::{Cx, reply_after};
use crate::leader::quota::REPLY_QUEUE;
use crate::leader::store::lookup::locked_error;
use crate::record::clients::QueueClients;
use crate::record::queue::QueueRecord;
use crate::state::queues::UNNAMED;
use crate::{
    AdminReply, AmqpPolicy, ConnId, DeclareQueue, DeclaredQueue, Engine, Millis, QueueId,
    QueueKind, ReplyTo, TopologyCode, TopologyError, VhostId,
};

const NAME_BYTES_MAX: usize = 255;

impl Engine {
    pub(crate) fn on_declare_queue(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        declare: &DeclareQueue,
    ) {
        let declared = self.declare_queue(cx, to.conn, declare);
        let index = declared.as_ref().ok().copied();
        let (after, result) = match declared {
            Ok(index) => {
                self.monitor.on_declared();
                let queue = self.state.queues.at(index);
                let declared = DeclaredQueue {
                    name: queue.identity().name.to_string(),
                    messages: queue.depth(),
                    consumers: (u32::try_from(queue.consumers.len()).unwrap_or(u32::MAX))
                        .saturating_add(queue.awaited_subscriptions()),
                };
                (queue.last_lsn, Ok(declared))
            }
            Err(error) => (self.catalog_lsn, Err(error)),
        };
        if let Some(reply) =
            self.hold_until_created(cx.now, (to, AdminReply::QueueDeclared(result)), index)
        {
            reply_after(cx, to, after, reply);
        }
    }

    fn declare_queue(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        declare: &DeclareQueue,
    ) -> Result<QueueIndex, TopologyError> {
        let (vhost, name) = (declare.vhost, declare.name.as_str());
        if declare.passive {
            let index = self.named_queue(conn, (vhost, name))?;
            self.note_use(index, cx.now);
            self.catch_up(cx, index);
            return Ok(index);
        }
        let existing = self.state.queues.find_in(vhost, name);
        // A Fila queue has no type that a declaration could contradict.
        let is_fila = existing.is_some_and(|it| self.state.queues.at(it).config().amqp.is_none());
        let typed = self.with_default_type(declare).filter(|_| !is_fila);
        let declare = typed.as_ref().unwrap_or(declare);
        if name.is_empty() {
            let name = self.new_name(cx.now, vhost);
            return self.create_declared(cx, conn, declare, name);
        }
        // Sessions declare these queues for direct reply-to and never forward such names from
        // clients.
        if !(declare.exclusive && name.starts_with(REPLY_QUEUE)) {
            check_name(name)?;
        }
        let Some(index) = existing else {
            return self.create_declared(cx, conn, declare, name.to_owned());
        };
        self.check_declared(index, conn, declare)?;
        self.note_use(index, cx.now);
        self.catch_up(cx, index);
        Ok(index)
    }

    /// The declaration with the virtual host's default `x-queue-type`, if that changes it. As in
    /// RabbitMQ, a queue that cannot be a quorum queue stays classic.
    fn with_default_type(&self, declare: &DeclareQueue) -> Option<DeclareQueue> {
        const KEY: &str = "x-queue-type";
        if !declare.durable || declare.exclusive || declare.auto_delete {
            return None;
        }
        let default = self.state.parameters.metadata(declare.vhost);
        if default.default_queue_type != Some(QueueKind::Quorum) {
            return None;
        }
        let table = Table::new(&declare.args).ok()?;
        // Definitions exported by RabbitMQ use "undefined" for the default.
        if (table.find(KEY.as_bytes()).ok()?).is_some_and(|it| it != Value::text("undefined")) {
            return None;
        }
        let mut args = Vec::new();
        let mut writer = TableWriter::new(&mut args);
        writer.copy_without(table, &[KEY.as_bytes()]).ok()?;
        writer.value(ShortStr::new(KEY.as_bytes()).ok()?, &Value::text("quorum"));
        Some(DeclareQueue {
            args: args.into(),
            ..declare.clone()
        })
    }

    /// Finds a queue and checks that the connection may use it.
    pub(crate) fn named_queue(
        &self,
        conn: ConnId,
        (vhost, name): (VhostId, &str),
    ) -> Result<QueueIndex, TopologyError> {
        let Some(index) = self.state.queues.find_in(vhost, name) else {
            let text = format!("no {}", queue_text(name, &self.vhost_text(vhost)));
            return Err(TopologyError::new(TopologyCode::NotFound, text));
        };
        self.check_owner(index, conn)?;
        Ok(index)
    }

    /// Fails if the queue is exclusive to another connection.
    pub(crate) fn check_owner(&self, index: QueueIndex, conn: ConnId) -> Result<(), TopologyError> {
        let owner = self.state.queues.at(index).owner;
        if owner.is_none_or(|owner| owner == conn) {
            return Ok(());
        }
        Err(self.locked(index))
    }

    fn locked(&self, index: QueueIndex) -> TopologyError {
        locked_error(&self.text_of(index))
    }

    /// Formats "queue 'q' in vhost '/'" for error messages.
    pub(crate) fn text_of(&self, index: QueueIndex) -> String {
        let identity = &self.state.queues.at(index).identity();
        let vhost = self.vhost_text(identity.vhost);
        queue_text(&identity.name, &vhost).to_string()
    }

    /// Checks that a declaration is equivalent to the existing queue. A Fila queue counts as
    /// durable and without arguments.
    fn check_declared(
        &self,
        index: QueueIndex,
        conn: ConnId,
        declare: &DeclareQueue,
    ) -> Result<(), TopologyError> {
        let queue = self.state.queues.at(index);
        let owner = declare.exclusive.then_some(conn);
        if queue.owner != owner {
            return Err(self.locked(index));
        }
        let fila_policy = AmqpPolicy {
            durable: true,
            ..AmqpPolicy::default()
        };
        let declared = queue.state.config().amqp.as_deref();
        let policy = declared.unwrap_or(&fila_policy);
        let identity = &queue.identity();
        let vhost = self.vhost_text(identity.vhost);
        check_same(policy, declare, &queue_text(&identity.name, &vhost))
    }

    fn create_declared(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        declare: &DeclareQueue,
        name: String,
    ) -> Result<QueueIndex, TopologyError> {
        let vhost = self.vhost_text(declare.vhost);
        let text = queue_text(&name, &vhost);
        let declared = Declared::check(declare, &text)?;
        if self.state.topology.vhost_name(declare.vhost).is_none() {
            let text = "the virtual host no longer exists".to_owned();
            return Err(TopologyError::new(TopologyCode::NotFound, text));
        }
        self.check_queue_capacity(declare.vhost, &text)?;
        let allowed = self
            .pressure
            .check_topology(&self.state.topology, declare.vhost);
        allowed.map_err(|problem| TopologyError::new(TopologyCode::Storage, problem))?;
        if !name.starts_with(REPLY_QUEUE) {
            let checked = self
                .quotas
                .check_new_queue(&vhost, declare.creator.as_ref());
            checked.map_err(|error| refused(format!("cannot declare queue '{name}': {error}")))?;
        }
        let id = self.state.queues.next_id();
        let clients = QueueClients {
            owner: self.origin_of(conn).filter(|_| declare.exclusive),
            home: if declared.policy.durable {
                self.choose_home()
            } else {
                QueuePlacement::default()
            },
            ..QueueClients::default()
        };
        let record = QueueRecord {
            id,
            dead_letters: QueueId(0),
            vhost: declare.vhost,
            name,
            next_position: 1,
            dead_letters_next_position: 1,
            config: declared.resolve(&self.config.defaults),
            creator: declare.creator.clone().map(Arc::new),
            clients: clients.boxed(),
        };
        let index = self.put_queue(cx, record);
        if declare.exclusive {
            self.state.queues.at_mut(index).owner = Some(conn);
            if let Some(conn) = self.consumers.conn_mut(conn) {
                conn.owned.push(id);
            }
        }
        self.note_use(index, cx.now);
        self.catch_up(cx, index);
        Ok(index)
    }

    fn check_queue_capacity(
        &self,
        vhost: VhostId,
        text: &QueueText<'_>,
    ) -> Result<(), TopologyError> {
        if self.space.is_full {
            let text = format!("cannot declare {text}: {}", self.space.shortage);
            return Err(TopologyError::new(TopologyCode::Storage, text));
        }
        let max = self.config.limits.queues_max;
        let limit = self.state.topology.shared_limit(max);
        let Err(reached) = limit.check(self.state.queues.sources(), &vhost, 1) else {
            return Ok(());
        };
        let (QueueText { name, vhost }, reached) = (text, reached.describe("queue", max));
        let text = format!("cannot declare queue '{name}' in vhost '{vhost}': {reached}");
        Err(TopologyError::new(TopologyCode::PreconditionFailed, text))
    }

    /// Generates an unused name: "amq.gen-" and 22 characters.
    fn new_name(&mut self, now: Millis, vhost: VhostId) -> String {
        loop {
            self.names_generated += 1;
            let half = |which: u8| {
                self.config
                    .hasher()
                    .hash_one((self.names_generated, now, which))
            };
            let number = (u128::from(half(0)) << 64) | u128::from(half(1));
            let name = format!("amq.gen-{}", BASE64URL_NOPAD.encode(&number.to_be_bytes()));
            if self.state.queues.find_in(vhost, &name).is_none() {
                return name;
            }
        }
    }

    /// Resets the queue's `x-expires` timer.
    pub(crate) fn note_use(&mut self, index: QueueIndex, now: Millis) {
        self.state.queues.at_mut(index).used_at = now;
        self.touch(index);
    }

    /// The virtual host's name, for error messages.
    pub(crate) fn vhost_text(&self, vhost: VhostId) -> Arc<str> {
        let name = self.state.topology.vhost_name(vhost);
        name.map_or_else(|| format!("#{}", vhost.0).into(), Arc::clone)
    }
}

fn check_name(name: &str) -> Result<(), TopologyError> {
    let (code, problem) = if name.starts_with("amq.") {
        let problem = format!("queue name '{name}' contains reserved prefix 'amq.*'");
        (TopologyCode::AccessRefused, problem)
    } else if name.len() > NAME_BYTES_MAX {
        let (len, max) = (name.len(), NAME_BYTES_MAX);
        let problem = format!("a queue's name has {len} bytes, {max} are allowed");
        (TopologyCode::PreconditionFailed, problem)
    } else if name.starts_with(UNNAMED) {
        let problem = "a queue's name must not begin with a zero byte".to_owned();
        (TopologyCode::PreconditionFailed, problem)
    } else {
        return Ok(());
    };
    Err(TopologyError::new(code, problem))
}
