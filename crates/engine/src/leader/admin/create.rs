//! Creates queues, after the script host has checked their scripts.

use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::settings::DefineQueue;
use tanda_model::settings::{ImportedSettings, QueueDefinition, Setting, SettingError, Values};
use tanda_model::{AdminReply, CheckScriptsError, CreateQueueError, QueueId, QueueSpec, ReplyTo};

use super::validate::{check_name, check_spec, script_bytes};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::groups::placement::directory::{Directory, Placements};
use crate::leader::policy::Policies;
use crate::leader::reconfigure::Reconfigurer;
use crate::leader::script::{AfterCheck, NewQueue, ScriptRuns, Scripts};
use crate::leader::throttle::namespace::check_settings;
use crate::record::clients::QueueClients;
use crate::record::queue::{DEAD_LETTER_SUFFIX, QueueRecord};

/// Creates queues whose name must be free.
#[derive(derive_more::Constructor)]
pub(crate) struct Creator<'a> {
    core: &'a mut LeaderCore,
    policies: &'a mut Policies,
    scripts: &'a mut Scripts,
    directory: &'a mut Directory,
}

impl Creator<'_> {
    pub(crate) fn on_create_queue(&mut self, cx: &mut Cx<'_>, to: ReplyTo, spec: QueueSpec) {
        let new = self.check_fila(spec);
        self.begin(cx, to, new);
    }

    pub(super) fn check_fila(&self, mut spec: QueueSpec) -> Result<NewQueue, CreateQueueError> {
        check_spec(&spec, self.core.config())?;
        spec.use_tenant_keys();
        Ok(NewQueue {
            definition: QueueDefinition::of_fila(&spec.resolve(&self.core.config().defaults)),
            vhost: spec.vhost,
            name: spec.name,
            creator: spec.creator,
        })
    }

    pub(super) fn begin_import(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        new: Result<NewQueue, CreateQueueError>,
        settings: &ImportedSettings,
    ) {
        let config = self.core.config();
        let new = new.and_then(|mut new| {
            config.separate_tenants_in(&mut new.definition);
            let missing = settings.missing_in(&new.definition, true)?;
            let changers = [
                QueueDefinition::changed,
                QueueDefinition::with_dead_letter_changes,
            ];
            let steps = missing.iter().zip(changers);
            for (changes, change) in steps.filter(|(changes, _)| !changes.0.is_empty()) {
                let next = change(&new.definition, changes, &config.defaults)?;
                check_settings(
                    self.core,
                    &self.core.throttles,
                    new.vhost,
                    &changes.values(),
                )?;
                new.definition = next;
            }
            Ok(new)
        });
        self.begin(cx, to, new);
    }

    pub(crate) fn on_define_queue(&mut self, cx: &mut Cx<'_>, to: ReplyTo, it: DefineQueue) {
        let (
            DefineQueue {
                vhost,
                name,
                values,
                creator,
            },
            config,
        ) = (it, self.core.config());
        let new = || {
            let mut definition = config
                .presets
                .apply(QueueDefinition::new(&values, &config.defaults)?);
            config.separate_tenants_in(&mut definition);
            check_name(&name, definition.is_paired)?;
            check_settings(self.core, &self.core.throttles, vhost, &definition.values)?;
            Ok(NewQueue {
                vhost,
                name,
                definition,
                creator,
            })
        };
        self.begin(cx, to, new());
    }

    /// Validates scripts without applying them.
    pub(crate) fn on_check_scripts(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        vhost: Option<tanda_model::VhostId>,
        (on_enqueue, on_failure): (Option<String>, Option<String>),
    ) {
        let mut values = Values::default();
        values.set(Setting::OnEnqueue, on_enqueue.as_deref().map(Into::into));
        values.set(Setting::OnFailure, on_failure.as_deref().map(Into::into));
        let error = match script_bytes(&values, self.core.config()) {
            _ if !self.core.config().has_script_host => CheckScriptsError::Unsupported,
            Err(SettingError { problem, .. }) => CheckScriptsError::Refused { problem },
            Ok(_) => {
                return ScriptRuns::new(self.core, self.scripts).check_scripts(
                    (QueueId(0), ""),
                    &values,
                    to,
                    AfterCheck::Nothing(vhost),
                );
            }
        };
        cx.answer(to, AdminReply::ScriptsChecked(Err(error)));
    }

    /// Creates a queue whose scripts are valid. The state may have changed while they were checked.
    pub(crate) fn finish(&mut self, cx: &mut Cx<'_>, to: ReplyTo, new: NewQueue) {
        if let Err(error) = self.check_create(&new) {
            return cx.answer(to, AdminReply::Created(Err(error)));
        }
        let index = self.add(cx, new, None);
        let reply = AdminReply::Created(Ok(self.core.queue(index).identity().id.to_string()));
        if let Some(reply) = Placements::new(self.core, self.directory).hold_until_created(
            cx.now,
            (to, reply),
            Some(index),
        ) {
            cx.answer(to, reply);
        }
    }

    /// Logs and starts a checked queue, with its dead-letter queue if it has one.
    pub(super) fn add(
        &mut self,
        cx: &mut Cx<'_>,
        new: NewQueue,
        owner: Option<tanda_model::Origin>,
    ) -> QueueIndex {
        let (id, mut definition) = (self.core.queues().next_id(), new.definition);
        // The older layout would give the scripts the runtime configuration of `fila.vhost`.
        if definition.reads_fila_config {
            definition.format = definition.format.named();
            definition.reads_fila_config = false;
        }
        let home = definition
            .durable
            .then(|| self.directory.choose_placement());
        let clients = QueueClients {
            owner,
            home: home.unwrap_or_default(),
            ..QueueClients::default()
        };
        let record = QueueRecord {
            id,
            dead_letters: QueueId(if definition.is_paired { id.0 + 1 } else { 0 }),
            vhost: new.vhost,
            name: new.name,
            next_position: 1,
            dead_letters_next_position: 1,
            definition,
            creator: new.creator.map(Arc::new),
            clients: clients.boxed(),
        };
        let index = Reconfigurer::new(self.core, self.policies).put_queue(cx, record);
        Placements::new(self.core, self.directory).on_queue_added(index);
        ScriptRuns::new(self.core, self.scripts).set_scripts(index);
        for index in self.core.lookup().with_dead_letters(index) {
            self.core.note_use(index, cx.now);
        }
        index
    }

    fn begin(&mut self, cx: &mut Cx<'_>, to: ReplyTo, new: Result<NewQueue, CreateQueueError>) {
        let checked = new.and_then(|new| {
            self.check_create(&new)?;
            Ok((
                script_bytes(&new.definition.values, self.core.config())?,
                new,
            ))
        });
        match checked {
            Err(error) => cx.answer(to, AdminReply::Created(Err(error))),
            Ok((None, new)) => self.finish(cx, to, new),
            Ok((Some(_), new)) => {
                let (name, values) = (new.name.clone(), new.definition.values.clone());
                ScriptRuns::new(self.core, self.scripts).check_scripts(
                    (QueueId(0), &name),
                    &values,
                    to,
                    AfterCheck::Create(Box::new(new)),
                );
            }
        }
    }

    fn check_create(&mut self, new: &NewQueue) -> Result<(), CreateQueueError> {
        let vhost = self.core.topology().vhost_name(new.vhost);
        let vhost = &vhost.cloned().ok_or(CreateQueueError::VhostNotFound)?;
        if self.core.space().is_full {
            return Err(CreateQueueError::Storage);
        }
        let dead_letters_name = format!("{}{DEAD_LETTER_SUFFIX}", new.name);
        let exists = |name: &str| self.core.find_in(new.vhost, name).is_some();
        if exists(&new.name) || new.definition.is_paired && exists(&dead_letters_name) {
            return Err(CreateQueueError::AlreadyExists);
        }
        let max = self.core.config().limits.queues_max;
        let (limit, queues) = (self.core.topology().shared_limit(max), self.core.queues());
        if limit.check(queues.sources(), &new.vhost, 1).is_err() {
            return Err(CreateQueueError::TooManyQueues { max });
        }
        let allowed = self.core.lasting(new.vhost).check();
        allowed.map_err(|problem| CreateQueueError::LowMemory { problem })?;
        let checked = self
            .core
            .quotas_mut()
            .check_new_queue(vhost, new.creator.as_ref());
        checked.map_err(CreateQueueError::OverQuota)
    }
}
