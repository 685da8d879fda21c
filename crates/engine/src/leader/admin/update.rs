//! Changes the settings of a queue, after the script host has checked new scripts.

use tanda_model::cluster::call::ReturnKind;
use tanda_model::cluster::catalog::SettingsReport;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::settings::ChangeSettings;
use tanda_model::settings::{Changes, QueueDefinition, Resolver, Setting, SettingError, Source};
use tanda_model::{AdminReply, GroupId, QueueChanges, QueueId, ReplyTo, UpdateQueueError, VhostId};

use super::validate::{check_changes, script_bytes};
use crate::leader::context::{Cx, give_up};
use crate::leader::core::LeaderCore;
use crate::leader::groups::catalog_sync::reports::SettingsReports;
use crate::leader::policy::Policies;
use crate::leader::reconfigure::Reconfigurer;
use crate::leader::script::updates::Admission;
use crate::leader::script::{AfterCheck, ScriptRuns, Scripts};
use crate::leader::store::lease_log::LeaseLog;
use crate::leader::throttle::namespace::check_settings;
use crate::record::queue::QueueRecord;

/// Maximum script size accepted while disk or memory is full.
const SCRIPT_BYTES_WHEN_FULL: usize = 16 * 1024;

/// Updates any queue.
#[derive(derive_more::Constructor)]
pub(crate) struct Updater<'a> {
    core: &'a mut LeaderCore,
    policies: &'a mut Policies,
    scripts: &'a mut Scripts,
    reports: &'a mut SettingsReports,
}

impl Updater<'_> {
    /// Handles Fila's `UpdateQueue`.
    pub(crate) fn on_update_queue(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        (vhost, name): (VhostId, String),
        changes: &QueueChanges,
    ) {
        let index = self.core.find_in(vhost, &name);
        if index.is_some_and(|it| self.core.lookup().check_owner(it, to.conn).is_err()) {
            return cx.answer(to, AdminReply::Updated(Err(UpdateQueueError::Exclusive)));
        }
        if index.is_some()
            && let Err(error) = check_changes(changes, self.core.config())
        {
            return cx.answer(to, AdminReply::Updated(Err(error)));
        }
        let changes = changes.into();
        self.on_change_settings(
            cx,
            to,
            ChangeSettings {
                vhost,
                name,
                changes,
            },
        );
    }

    pub(crate) fn on_change_settings(&mut self, cx: &mut Cx<'_>, to: ReplyTo, it: ChangeSettings) {
        let it = match self.scripts.updates.admit(to, it) {
            Admission::Ready(it) => it,
            Admission::Waiting => return,
            Admission::TooMany => {
                let problem = "too many updates of the queue wait for the check of a script; \
                               try again when they are answered"
                    .to_owned();
                let error = UpdateQueueError::ScriptRefused { problem };
                return cx.answer(to, AdminReply::Updated(Err(error)));
            }
        };
        let scripts = it.changes.values().filtered(Setting::is_script);
        if scripts.iter().next().is_some()
            && let Ok((_, record)) = self.check(&it)
        {
            self.scripts.updates.begin_check(&it);
            return ScriptRuns::new(self.core, self.scripts).check_scripts(
                (record.id, &record.name),
                &scripts,
                to,
                AfterCheck::Update(it),
            );
        }
        self.finish(cx, to, &it);
    }

    /// Handles the updates that have waited for the check of this one.
    pub(crate) fn continue_after(&mut self, cx: &mut Cx<'_>, checked: &ChangeSettings) {
        for (to, next) in self.scripts.updates.end_check(checked) {
            self.on_change_settings(cx, to, next);
        }
    }

    /// Applies changes whose scripts are valid. The queue may have moved while they were checked.
    pub(crate) fn finish(&mut self, cx: &mut Cx<'_>, to: ReplyTo, it: &ChangeSettings) {
        let index = self.core.find_in(it.vhost, &it.name);
        if self.core.lookup().is_elsewhere(index) {
            return give_up(cx, to, tanda_model::Outcome::Elsewhere);
        }
        let checked = self.check(it);
        if let Ok((index, _)) = checked
            && !self.commit_leases(cx, index, &it.changes)
        {
            self.scripts.updates.begin_check(it);
            return self.scripts.updates.committing.push((to, it.clone()));
        }
        let result = checked.map(|(index, record)| self.apply(cx, index, record, &it.changes));
        cx.answer(to, AdminReply::Updated(result));
    }

    /// Logs a slice of leases, and applies the updates that have waited for it.
    pub(crate) fn continue_committing(&mut self, cx: &mut Cx<'_>) {
        LeaseLog::new(self.core).continue_scans(cx);
        for (to, it) in core::mem::take(&mut self.scripts.updates.committing) {
            let index = self.core.find_in(it.vhost, &it.name);
            let source = index.map(|it| self.core.queues().dedup_owner(it));
            if source.is_some_and(|it| self.is_logging_leases(it)) {
                self.scripts.updates.committing.push((to, it));
                continue;
            }
            if let Some(source) = source.filter(|_| self.check(&it).is_err()) {
                for index in self.core.lookup().with_dead_letters(source) {
                    self.core.queue_mut(index).follow_durability();
                }
            }
            self.finish(cx, to, &it);
            self.continue_after(cx, &it);
        }
    }

    /// Returns whether the changes may be logged. The leases go first, because a queue that
    /// restarts as committed has no reclaim grace to protect them.
    fn commit_leases(&mut self, cx: &mut Cx<'_>, source: QueueIndex, changes: &Changes) -> bool {
        let mut changes = changes.0.iter();
        if !changes.any(|it| it.0 == Setting::Durability && it.1 != Some("fast".into())) {
            return true;
        }
        for index in self.core.lookup().with_dead_letters(source) {
            if self.core.queue(index).is_fast() {
                LeaseLog::new(self.core).commit_leases(cx, index);
            }
        }
        !self.is_logging_leases(source)
    }

    fn is_logging_leases(&self, source: QueueIndex) -> bool {
        let scans = &self.core.agenda().policies.lease_scans;
        self.core.lookup().with_dead_letters(source).any(|index| {
            let id = self.core.queue(index).identity().id;
            scans.iter().any(|it| it.queue == id)
        })
    }

    /// In the meta group: copies the settings of the queues that the reporting group still has.
    pub(crate) fn on_report(&mut self, cx: &mut Cx<'_>, report: SettingsReport) -> ReturnKind {
        if !self.reports.accept(&report) {
            return ReturnKind::Busy;
        }
        for (id, definition) in report.queues {
            let placement = self.core.index_of(id).map(|it| self.core.placement(it));
            if placement.is_some_and(|it| it.group(GroupId::META) == report.group) {
                self.on_updated_elsewhere(cx, id, definition);
            }
        }
        ReturnKind::Done
    }

    /// In the meta group: copies the settings that a data group has changed.
    fn on_updated_elsewhere(&mut self, cx: &mut Cx<'_>, id: QueueId, definition: QueueDefinition) {
        if let Some(index) = self.core.index_of(id)
            && !self.core.queue(index).is_listed()
            && *self.core.queue(index).definition() != definition
        {
            let record = QueueRecord {
                definition,
                ..self.core.queues().record(index)
            };
            self.put(cx, record);
        }
    }

    /// The queue whose record holds the settings, and its new record.
    fn check(&self, it: &ChangeSettings) -> Result<(QueueIndex, QueueRecord), UpdateQueueError> {
        let (config, changes) = (self.core.config(), &it.changes);
        let index = self
            .core
            .find_in(it.vhost, &it.name)
            .ok_or(UpdateQueueError::NotFound)?;
        let queue = self.core.queue(index);
        let source = self.core.queues().dedup_owner(index);
        let mut record = self.core.queues().record(source);
        let next = match queue.is_dead_letter() {
            true => record
                .definition
                .with_dead_letter_changes(changes, &config.defaults)
                .map_err(|error| dead_letter_error(error, changes))?,
            false => record.definition.changed(changes, &config.defaults)?,
        };
        let partner = queue.is_dead_letter().then(|| next.of_dead_letter_queue());
        let policy = queue.policy.values();
        let resolver = Resolver::new(partner.as_ref().unwrap_or(&next), policy, &config.defaults);
        let values = changes.values();
        if let Some((setting, _)) = values.iter().find(|it| resolver.is_overridden(it.0)) {
            let applied = queue.applied_policy();
            let name = if resolver.source(setting) == Source::Policy {
                applied.policy
            } else {
                applied.operator_policy
            };
            let (name, key) = (name.unwrap_or_default(), setting.name());
            let problem =
                format!("policy '{name}' overrides the queue; change its key '{key}' instead");
            return Err(SettingError { setting, problem }.into());
        }
        // A new script may release parked messages, so small ones are accepted even when full.
        if script_bytes(&values, config)? > Some(SCRIPT_BYTES_WHEN_FULL)
            && self.core.space().is_full
        {
            return Err(UpdateQueueError::Storage);
        }
        check_settings(self.core, &self.core.throttles, it.vhost, &values)?;
        record.definition = next;
        if changes.0.contains(&(Setting::DedupKey, None)) {
            config.separate_tenants_in(&mut record.definition);
        }
        Ok((source, record))
    }

    fn apply(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        record: QueueRecord,
        changes: &Changes,
    ) {
        self.reports.add(self.core, record.id);
        self.put(cx, record);
        if changes.0.iter().any(|it| it.0.is_script()) {
            ScriptRuns::new(self.core, self.scripts)
                .replace_scripts(index, changes.has(Setting::OnEnqueue));
        }
    }

    fn put(&mut self, cx: &mut Cx<'_>, record: QueueRecord) {
        Reconfigurer::new(self.core, self.policies).put_queue(cx, record);
    }
}

/// The error for a change that an automatic dead-letter queue has refused.
fn dead_letter_error(error: SettingError, changes: &Changes) -> UpdateQueueError {
    let spec = error.setting.spec();
    if !changes.has(error.setting) || !spec.is_source_only || spec.is_fixed {
        return error.into();
    }
    let (setting, problem) = (error.setting.into(), error.problem);
    UpdateQueueError::SourceOnly { setting, problem }
}
