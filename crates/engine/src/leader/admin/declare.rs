//! Declares queues for AMQP and FireMQ.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::settings::{ImportQueue, QueueOrigin};
use tanda_model::policy::arguments::{QueueText, queue_text, refused};
use tanda_model::policy::equivalence::check_same;
use tanda_model::settings::{QueueType, Setting};
use tanda_model::{
    AdminReply, ConnId, CreateQueueError, DeclareQueue, DeclaredQueue, Millis, QueueId, QueueKind,
    ReplyTo, TopologyCode, TopologyError, VhostId,
};
use tanda_wire::amqp::{ShortStr, Table, TableWriter, Value};

use super::create::Creator;
use super::validate::script_bytes;
use super::waiting::{Declaration, WaitingDeclarations};
use crate::leader::attach::client_log::ClientLog;
use crate::leader::context::{Cx, reply_after};
use crate::leader::core::LeaderCore;
use crate::leader::delivery::Scheduler;
use crate::leader::groups::placement::directory::{Directory, Placements};
use crate::leader::policy::Policies;
use crate::leader::queue::consumers::awaited::{CLOSED, DETACHED};
use crate::leader::quota::REPLY_QUEUE;
use crate::leader::script::{AfterCheck, NewQueue, ScriptRuns, Scripts};
use crate::leader::throttle::namespace::check_settings;
use crate::record::queue::DEAD_LETTER_SUFFIX;
use crate::state::queues::UNNAMED;
use data_encoding::BASE64URL_NOPAD;

const NAME_BYTES_MAX: usize = 255;
/// Waiting declarations that one pass tries again.
const RETRIES_MAX: usize = 64;
/// The leader detaches a failed node's connections after 2 s of silence. Their clients can
/// reconnect sooner.
const CRASH_DETECTION_MS: u64 = 2_500;

/// Creates a declared queue, or checks that it matches the existing one.
#[derive(derive_more::Constructor)]
pub(crate) struct Declarer<'a> {
    core: &'a mut LeaderCore,
    policies: &'a mut Policies,
    names_generated: &'a mut u64,
    scripts: &'a mut Scripts,
    directory: &'a mut Directory,
    waiting: &'a mut WaitingDeclarations,
}

impl Declarer<'_> {
    pub(crate) fn on_declare_queue(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        spec: Box<DeclareQueue>,
    ) {
        let received_at = cx.now;
        self.attempt(
            cx,
            Declaration {
                to,
                spec,
                received_at,
            },
        );
    }

    fn attempt(&mut self, cx: &mut Cx<'_>, it: Declaration) {
        if self.owner_may_be_gone(&it, cx.now) && self.waiting.has_room_for(&it.spec) {
            return self.waiting.push(cx.now, it);
        }
        let Declaration { to, spec: it, .. } = it;
        let mut args = Table::new(&it.args)
            .unwrap_or_default()
            .iter()
            .map_while(Result::ok);
        if args.any(|it| Setting::from_argument(it.key.as_bytes()).is_some_and(Setting::is_script))
            && !it.passive
            && self.core.find_in(it.vhost, &it.name).is_none()
            && let Ok(new) = self.check_new(&it, it.name.clone())
        {
            return ScriptRuns::new(self.core, self.scripts).check_scripts(
                (QueueId(0), &new.name),
                &new.definition.values,
                to,
                AfterCheck::Declare(it),
            );
        }
        self.finish(cx, to, &it);
    }

    fn owner_may_be_gone(&self, it: &Declaration, now: Millis) -> bool {
        if !it.spec.exclusive || it.spec.passive {
            return false;
        }
        let index = self.core.find_in(it.spec.vhost, &it.spec.name);
        let owner = index.and_then(|it| self.core.store.queue(it).consumers.owner());
        let process = |conn| {
            self.core
                .consumers
                .origin_of(conn)
                .map(|it| (it.node, it.incarnation))
        };
        let is_recent = it.received_at.until(now) < CRASH_DETECTION_MS;
        owner.is_some_and(|owner| {
            [DETACHED, CLOSED].contains(&owner)
                || is_recent && process(owner) != process(it.to.conn)
        })
    }

    pub(crate) fn retry_waiting(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..RETRIES_MAX {
            let Some(it) = self.waiting.pop_due(cx.now) else {
                break;
            };
            // Nothing would delete the queue of a connection that has ended.
            if self.core.consumers.conn(it.to.conn).is_some() {
                self.attempt(cx, it);
            }
        }
    }

    /// Answers a declaration whose scripts are valid.
    pub(crate) fn finish(&mut self, cx: &mut Cx<'_>, to: ReplyTo, declare: &DeclareQueue) {
        let declared = self.declare_queue(cx, to.conn, declare);
        let index = declared.as_ref().ok().copied();
        let (after, result) = match declared {
            Ok(index) => {
                self.core.metrics_mut().on_declared();
                let queue = self.core.queue(index);
                let declared = DeclaredQueue {
                    name: queue.identity().name.to_string(),
                    messages: queue.depth(),
                    delayed: queue.delayed_len(),
                    consumers: (u32::try_from(queue.consumers.live().len()).unwrap_or(u32::MAX))
                        .saturating_add(queue.consumers.awaited_subscriptions()),
                };
                (queue.last_lsn, Ok(declared))
            }
            Err(error) => (self.core.catalog_lsn(), Err(error)),
        };
        if let Some(reply) = Placements::new(self.core, self.directory).hold_until_created(
            cx.now,
            (to, AdminReply::QueueDeclared(result)),
            index,
        ) {
            reply_after(cx, to, after, reply);
        }
    }

    pub(crate) fn on_import_queue(&mut self, cx: &mut Cx<'_>, to: ReplyTo, it: ImportQueue) {
        let (vhost, name) = it.queue();
        let new = match (self.core.find_in(vhost, name), it.origin) {
            (Some(_), _) => Err(CreateQueueError::AlreadyExists),
            (None, QueueOrigin::Declared(spec)) => self.check_imported(&spec),
            (None, QueueOrigin::Fila(spec)) => self.creator().check_fila(*spec),
        };
        self.creator().begin_import(cx, to, new, &it.settings);
    }

    fn creator(&mut self) -> Creator<'_> {
        Creator::new(self.core, self.policies, self.scripts, self.directory)
    }

    /// The queue that the declaration of an import creates.
    fn check_imported(&mut self, declare: &DeclareQueue) -> Result<NewQueue, CreateQueueError> {
        let typed = self.with_default_type(declare);
        let new = check_name(&declare.name)
            .and_then(|()| self.check_new(typed.as_ref().unwrap_or(declare), declare.name.clone()));
        new.map_err(|error| match error.code == TopologyCode::NotFound {
            true => CreateQueueError::VhostNotFound,
            false => CreateQueueError::InvalidSetting {
                setting: "arguments".to_owned(),
                problem: error.text,
            },
        })
    }

    fn declare_queue(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        declare: &DeclareQueue,
    ) -> Result<QueueIndex, TopologyError> {
        let (vhost, name) = (declare.vhost, declare.name.as_str());
        if declare.passive {
            let index = self.core.lookup().named_queue(conn, (vhost, name))?;
            self.core.note_use(index, cx.now);
            Scheduler::new(self.core).catch_up(cx, index);
            return Ok(index);
        }
        let existing = self.core.find_in(vhost, name);
        // The default type does not contradict the type `fila`.
        let is_fila = existing
            .is_some_and(|it| self.core.queue(it).definition().queue_type == QueueType::Fila);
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
        self.core.note_use(index, cx.now);
        self.outlast_detached_consumers(cx, index);
        Scheduler::new(self.core).catch_up(cx, index);
        Ok(index)
    }

    /// Keeps an auto-delete queue whose only subscriptions are detached, and may have ended.
    fn outlast_detached_consumers(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.core.queue(index);
        let is_pop =
            |it: &u32| (self.core.consumers.at(*it)).is_none_or(|it| it.options.once.is_some());
        if queue.definition().auto_delete
            && queue.consumers.awaited_subscriptions() > 0
            && queue.consumers.live().iter().all(is_pop)
        {
            self.core.queue_mut(index).consumers.set_redeclared(true);
            self.core.note_clients(index);
            ClientLog::new(&mut self.core.store, &self.core.consumers).write_clients(cx);
            // The reply must wait for that record, because the next leader needs it.
            self.core.queue_mut(index).last_lsn = cx.journal.end();
        }
    }

    /// The declaration with the default `x-queue-type`, if that changes it. As in RabbitMQ,
    /// a queue that cannot be a quorum queue stays classic.
    fn with_default_type(&self, declare: &DeclareQueue) -> Option<DeclareQueue> {
        const KEY: &str = "x-queue-type";
        if !declare.durable || declare.exclusive || declare.auto_delete {
            return None;
        }
        let of_vhost = self.core.state().parameters.metadata(declare.vhost);
        let default = (of_vhost.default_queue_type).or_else(|| self.configured_type(declare));
        if default != Some(QueueKind::Quorum) {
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

    /// The broker's default, unless the queue exists with another type: its clients must still be
    /// able to declare it after the configuration has changed.
    fn configured_type(&self, declare: &DeclareQueue) -> Option<QueueKind> {
        let config = self.core.config();
        let existing = self.core.find_in(declare.vhost, &declare.name);
        let is_quorum = |it| self.core.queue(it).definition().queue_type == QueueType::Quorum;
        existing
            .is_none_or(is_quorum)
            .then_some(config.default_queue_type)
    }

    /// Checks that a declaration is equivalent to the existing queue.
    fn check_declared(
        &self,
        index: QueueIndex,
        conn: ConnId,
        declare: &DeclareQueue,
    ) -> Result<(), TopologyError> {
        let queue = self.core.queue(index);
        let owner = declare.exclusive.then_some(conn);
        if queue.consumers.owner() != owner {
            return Err(self.core.lookup().locked(index));
        }

        let identity = &queue.identity();
        let vhost = self.core.lookup().vhost_text(identity.vhost);
        check_same(
            queue.definition(),
            declare,
            &queue_text(&identity.name, &vhost),
            &self.core.config().defaults,
        )
    }

    fn create_declared(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        declare: &DeclareQueue,
        name: String,
    ) -> Result<QueueIndex, TopologyError> {
        let new = self.check_new(declare, name)?;
        let owner = self
            .core
            .consumers
            .origin_of(conn)
            .filter(|_| declare.exclusive);
        let index = self.creator().add(cx, new, owner);
        if declare.exclusive {
            let queue = self.core.store.queue_mut(index);
            queue.consumers.set_owner(conn);
            if let Some(conn) = self.core.consumers.conn_mut(conn) {
                conn.owned.insert(queue.identity().id);
            }
        }
        Scheduler::new(self.core).catch_up(cx, index);
        Ok(index)
    }

    fn check_new(
        &mut self,
        declare: &DeclareQueue,
        name: String,
    ) -> Result<NewQueue, TopologyError> {
        let vhost = self.core.lookup().vhost_text(declare.vhost);
        let text = queue_text(&name, &vhost);
        let config = self.core.config();
        let stored = declare.with_stored_keys(&text)?;
        let definition = stored.definition(&text, &config.defaults)?;
        let throttles = &self.core.throttles;
        script_bytes(&definition.values, config)
            .and_then(|_| check_settings(self.core, throttles, declare.vhost, &definition.values))
            .map_err(|it| refused(format!("invalid args for {text}: {}", it.problem)))?;
        let mut definition = config.presets.apply(definition);
        config.separate_tenants_in(&mut definition);
        let partner = format!("{name}{DEAD_LETTER_SUFFIX}");
        if definition.is_paired
            && (partner.len() > NAME_BYTES_MAX
                || self.core.find_in(declare.vhost, &partner).is_some())
        {
            return Err(refused(format!(
                "the name '{partner}' is taken or too long; give x-dead-letter-queue a queue's name"
            )));
        }
        if self.core.topology().vhost_name(declare.vhost).is_none() {
            let text = "the virtual host no longer exists".to_owned();
            return Err(TopologyError::new(TopologyCode::NotFound, text));
        }
        self.check_queue_capacity(declare.vhost, &text)?;
        let allowed = self.core.lasting(declare.vhost).check();
        allowed.map_err(|problem| TopologyError::new(TopologyCode::Storage, problem))?;
        if !name.starts_with(REPLY_QUEUE) {
            let checked = self
                .core
                .quotas_mut()
                .check_new_queue(&vhost, declare.creator.as_ref());
            checked.map_err(|error| refused(format!("cannot declare queue '{name}': {error}")))?;
        }
        Ok(NewQueue {
            vhost: declare.vhost,
            name,
            definition,
            creator: declare.creator.clone(),
        })
    }

    fn check_queue_capacity(
        &self,
        vhost: VhostId,
        text: &QueueText<'_>,
    ) -> Result<(), TopologyError> {
        if self.core.space().is_full {
            let text = format!("cannot declare {text}: {}", self.core.space().shortage);
            return Err(TopologyError::new(TopologyCode::Storage, text));
        }
        let max = self.core.config().limits.queues_max;
        let limit = self.core.topology().shared_limit(max);
        let Err(reached) = limit.check(self.core.queues().sources(), &vhost, 1) else {
            return Ok(());
        };
        let (QueueText { name, vhost }, reached) = (text, reached.describe("queue", max));
        let text = format!("cannot declare queue '{name}' in vhost '{vhost}': {reached}");
        Err(TopologyError::new(TopologyCode::PreconditionFailed, text))
    }

    /// Generates an unused name: "amq.gen-" and 22 characters.
    fn new_name(&mut self, now: Millis, vhost: VhostId) -> String {
        loop {
            *self.names_generated += 1;
            let half = |which: u8| {
                self.core
                    .config()
                    .hasher()
                    .hash_one((*self.names_generated, now, which))
            };
            let number = (u128::from(half(0)) << 64) | u128::from(half(1));
            let name = format!("amq.gen-{}", BASE64URL_NOPAD.encode(&number.to_be_bytes()));
            if self.core.find_in(vhost, &name).is_none() {
                return name;
            }
        }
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
