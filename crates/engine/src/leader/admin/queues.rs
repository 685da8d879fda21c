//! Creates and updates queues, after the script host has checked their scripts.

use std::sync::Arc;

use tanda_model::ids::QueueIndex;

use super::validate::{check_changes, check_declared_changes, check_spec};
use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::groups::directory::{Directory, Placements};
use crate::leader::policy::Policies;
use crate::leader::reconfigure::Reconfigurer;
use crate::leader::script::{AfterCheck, ScriptJobs, ScriptPurpose, Scripts};
use crate::leader::store::QueueStore;
use crate::record::clients::QueueClients;
use crate::record::queue::{DEAD_LETTER_SUFFIX, QueueRecord};
use crate::throttle::registry::Throttles;
use crate::{
    AdminReply, CheckScriptsError, CreateQueueError, DeliveryDurability, QueueChanges, QueueId,
    QueueSpec, ReplyTo, ScriptOutcome, UpdateQueueError, VhostId,
};

/// Maximum script size accepted while disk or memory is full.
const SCRIPT_BYTES_WHEN_FULL: usize = 16 * 1024;

/// Creates and updates queues with Fila's settings.
#[derive(derive_more::Constructor)]
pub(crate) struct QueueAdmin<'a> {
    store: &'a mut QueueStore,
    consumers: &'a mut Consumers,
    throttles: &'a mut Throttles,
    policies: &'a mut Policies,
    scripts: &'a mut Scripts,
    directory: &'a mut Directory,
}

impl QueueAdmin<'_> {
    /// Creates a queue, after validating its scripts if it has any.
    pub(crate) fn on_create_queue(&mut self, cx: &mut Cx<'_>, to: ReplyTo, spec: Box<QueueSpec>) {
        let on_enqueue = spec.on_enqueue.as_deref().map(Arc::from);
        let on_failure = spec.on_failure.as_deref().map(Arc::from);
        if on_enqueue.is_none() && on_failure.is_none() {
            return self.create(cx, to, &spec);
        }
        if let Err(error) = self.check_create(&spec) {
            return cx.answer(to, AdminReply::Created(Err(error)));
        }
        let (id, queue) = (QueueId(0), spec.name.as_str().into());
        self.script_jobs().check_scripts(
            id,
            queue,
            on_enqueue,
            on_failure,
            ScriptPurpose::Check(to, AfterCheck::Create(spec)),
        );
    }

    /// Updates a queue, after validating any new scripts.
    pub(crate) fn on_update_queue(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        (vhost, name): (VhostId, String),
        changes: Box<QueueChanges>,
    ) {
        let new = |change: &Option<Option<String>>| {
            let text = change.as_ref().and_then(|script| script.as_deref());
            text.map(Arc::from)
        };
        let (on_enqueue, on_failure) = (new(&changes.on_enqueue), new(&changes.on_failure));
        match self.check_update((vhost, &name), &changes) {
            Err(error) => cx.answer(to, AdminReply::Updated(Err(error))),
            Ok(index) if on_enqueue.is_some() || on_failure.is_some() => {
                let queue = self.store.queue(index);
                let (id, queue) = (queue.identity().id, Arc::clone(&queue.identity().name));
                let wanted = AfterCheck::Update((vhost, name), changes);
                self.script_jobs().check_scripts(
                    id,
                    queue,
                    on_enqueue,
                    on_failure,
                    ScriptPurpose::Check(to, wanted),
                );
            }
            Ok(_) => {
                let updated = self.update(cx, (vhost, &name), &changes);
                cx.answer(to, AdminReply::Updated(updated));
            }
        }
    }

    /// Validates scripts without applying them.
    pub(crate) fn on_check_scripts(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        vhost: Option<VhostId>,
        (on_enqueue, on_failure): (Option<String>, Option<String>),
    ) {
        let max = self.store.config.limits.script_bytes_max;
        let longest = [&on_enqueue, &on_failure].map(|it| it.as_ref().map_or(0, String::len));
        let refused = match longest.into_iter().max() {
            _ if !self.store.config.has_script_host => Some(CheckScriptsError::Unsupported),
            Some(len) if len > max => Some(CheckScriptsError::Refused {
                problem: format!("a script may have at most {max} bytes, but this one has {len}"),
            }),
            _ => None,
        };
        if let Some(error) = refused {
            return cx.answer(to, AdminReply::ScriptsChecked(Err(error)));
        }
        let [on_enqueue, on_failure] = [on_enqueue, on_failure].map(|it| it.map(Arc::from));
        let (id, queue) = (QueueId(0), "".into());
        self.script_jobs().check_scripts(
            id,
            queue,
            on_enqueue,
            on_failure,
            ScriptPurpose::Check(to, AfterCheck::Nothing(vhost)),
        );
    }

    /// Handles a validation result. The request is checked again, since the state may have changed.
    pub(crate) fn on_checked(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        wanted: AfterCheck,
        outcome: ScriptOutcome,
    ) {
        let problem = match outcome {
            ScriptOutcome::Checked(Ok(())) => None,
            ScriptOutcome::Checked(Err(problem)) => Some(problem),
            ScriptOutcome::Enqueue(_) | ScriptOutcome::Failure(_) => {
                Some("the script host returned no result".to_owned())
            }
        };
        let reply = match (wanted, problem) {
            (AfterCheck::Create(_), Some(problem)) => {
                AdminReply::Created(Err(CreateQueueError::ScriptRefused { problem }))
            }
            (AfterCheck::Create(spec), None) => return self.create(cx, to, &spec),
            (AfterCheck::Update(..), Some(problem)) => {
                AdminReply::Updated(Err(UpdateQueueError::ScriptRefused { problem }))
            }
            (AfterCheck::Nothing(_), problem) => {
                let refused = |problem| CheckScriptsError::Refused { problem };
                AdminReply::ScriptsChecked(problem.map(refused).map_or(Ok(()), Err))
            }
            (AfterCheck::Update((vhost, name), changes), None) => {
                AdminReply::Updated(self.update(cx, (vhost, &name), &changes))
            }
        };
        cx.answer(to, reply);
    }

    fn check_create(&mut self, spec: &QueueSpec) -> Result<(), CreateQueueError> {
        check_spec(spec, &self.store.config)?;
        let vhost = self.store.state.topology.vhost_name(spec.vhost);
        let vhost = vhost.ok_or(CreateQueueError::VhostNotFound)?;
        if self.store.space.is_full {
            return Err(CreateQueueError::Storage);
        }
        let dead_letters_name = format!("{}{DEAD_LETTER_SUFFIX}", spec.name);
        let exists = |name: &str| self.store.find_in(spec.vhost, name).is_some();
        if exists(&spec.name) || exists(&dead_letters_name) {
            return Err(CreateQueueError::AlreadyExists);
        }
        let max = self.store.config.limits.queues_max;
        let (limit, queues) = (
            self.store.state.topology.shared_limit(max),
            &self.store.state.queues,
        );
        if limit.check(queues.sources(), &spec.vhost, 1).is_err() {
            return Err(CreateQueueError::TooManyQueues { max });
        }
        let allowed = self
            .store
            .pressure
            .check_topology(&self.store.state.topology, spec.vhost);
        allowed.map_err(|problem| CreateQueueError::LowMemory { problem })?;
        let checked = self
            .store
            .quotas
            .check_new_queue(vhost, spec.creator.as_ref());
        checked.map_err(CreateQueueError::OverQuota)
    }

    fn create(&mut self, cx: &mut Cx<'_>, to: ReplyTo, spec: &QueueSpec) {
        if let Err(error) = self.check_create(spec) {
            return cx.answer(to, AdminReply::Created(Err(error)));
        }
        let id = self.store.state.queues.next_id();
        let record = QueueRecord {
            id,
            dead_letters: QueueId(id.0 + 1),
            vhost: spec.vhost,
            name: spec.name.clone(),
            next_position: 1,
            dead_letters_next_position: 1,
            config: spec.resolve(&self.store.config.defaults),
            creator: spec.creator.clone().map(Arc::new),
            clients: QueueClients {
                home: self.directory.choose_placement(),
                ..QueueClients::default()
            }
            .boxed(),
        };
        let index = self.reconfigurer().put_queue(cx, record);
        self.placements().on_queue_added(index);
        self.script_jobs().set_scripts(index);
        let both = [Some(index), self.store.dead_letters_of(index)];
        for index in both.into_iter().flatten() {
            self.store.touch(index);
        }
        let reply = AdminReply::Created(Ok(id.to_string()));
        if let Some(reply) = self
            .placements()
            .hold_until_created(cx.now, (to, reply), Some(index))
        {
            cx.answer(to, reply);
        }
    }

    fn check_update(
        &self,
        (vhost, name): (VhostId, &str),
        changes: &QueueChanges,
    ) -> Result<QueueIndex, UpdateQueueError> {
        let found = self.store.find_in(vhost, name);
        let index = found.ok_or(UpdateQueueError::NotFound)?;
        if self.store.queue(index).is_dead_letter() {
            return Err(UpdateQueueError::ReservedName);
        }
        check_changes(changes, &self.store.config)?;
        if self.store.queue(index).config().amqp.is_some() {
            check_declared_changes(changes)?;
        }
        self.store.queue(index).policy.check_changes(changes)?;
        // A new script may release parked messages, so small ones are accepted even when full.
        if self.store.space.is_full && changes.script_bytes() > SCRIPT_BYTES_WHEN_FULL {
            return Err(UpdateQueueError::Storage);
        }
        Ok(index)
    }

    fn update(
        &mut self,
        cx: &mut Cx<'_>,
        name: (VhostId, &str),
        changes: &QueueChanges,
    ) -> Result<(), UpdateQueueError> {
        let index = self.check_update(name, changes)?;
        let own = self.store.queue(index).state.config();
        let config = changes.apply(own, &self.store.config.defaults);
        let both = [Some(index), self.store.dead_letters_of(index)];
        let was_fast = self.store.queue(index).is_fast();
        if was_fast && config.durability == DeliveryDurability::Committed {
            for index in both.into_iter().flatten() {
                self.store.lease_log().write_leases_now_committed(cx, index);
            }
        }
        let record = QueueRecord {
            config,
            ..self.store.state.queues.record(index)
        };
        self.reconfigurer().put_queue(cx, record);
        if changes.on_enqueue.is_some() || changes.on_failure.is_some() {
            self.script_jobs().set_scripts(index);
        }
        if changes.on_enqueue.is_some() {
            let queue = self.store.queue_mut(index);
            queue.parking.try_all_soon(queue.state.next_position());
        }
        for index in both.into_iter().flatten() {
            self.store.touch(index);
        }
        Ok(())
    }

    fn script_jobs(&mut self) -> ScriptJobs<'_> {
        ScriptJobs::new(self.store, self.scripts)
    }

    fn reconfigurer(&mut self) -> Reconfigurer<'_> {
        Reconfigurer::new(self.store, self.consumers, self.throttles, self.policies)
    }

    fn placements(&mut self) -> Placements<'_> {
        Placements::new(self.store, self.directory)
    }
}
