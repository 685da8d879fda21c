//! Deletes the objects that a document lacks, each only after the objects that depend on it.

mod needs;
pub(super) mod selection;

use std::collections::{BTreeMap, BTreeSet};

use tanda_api::definitions::apply::{ApplyReport, ChangeAction, ObjectChange};
use tanda_model::{
    BindingSpec, PolicyKind, QueueCounts, VhostInfo,
    admin::admin_call,
    manage::{
        policy::{ClearPolicy, SetThrottleOverride, ThrottleOverride},
        schedules::{OnSchedule, ScheduleAction, ScheduleError},
    },
};
use tanda_runtime::client::{ClientError, LocalClient};

use self::needs::Needs;
use super::difference::Label;
use crate::{collections::CollectTree, definitions::Refusal, listing};

/// Receives the label of each deleted object at once, because a later request can fail.
pub(crate) type OnDeleted<'a> = &'a (dyn Fn(&str) + Sync);

pub(super) struct Pruning {
    vhost: VhostInfo,
    candidates: Vec<Candidate>,
    needs: Needs,
}

struct Candidate {
    label: Label,
    object: Object,
}

#[derive(Clone)]
enum Object {
    Schedule { queue: String, name: String },
    Binding(BindingSpec),
    Override(ThrottleOverride),
    Policy(PolicyKind, String),
    Queue { name: String, is_paired: bool },
    Exchange(String),
}

/// Decides about a candidate that nothing needs.
enum Run<'a> {
    Plan(BTreeMap<String, QueueCounts>),
    Delete(&'a LocalClient, OnDeleted<'a>),
}

impl Pruning {
    /// Reports the deletions, and forgets the other candidates, which the client does not confirm.
    pub(super) async fn plan(
        &mut self,
        client: &LocalClient,
        report: &mut ApplyReport,
    ) -> Result<(), ClientError> {
        let queues = listing::queues(client, self.vhost.id).await?.into_iter();
        let counts = queues.map(|it| (it.name, it.counts)).collect_tree();
        self.run(Run::Plan(counts), report).await
    }

    pub(super) async fn execute(
        &mut self,
        client: &LocalClient,
        report: &mut ApplyReport,
        on_deleted: OnDeleted<'_>,
    ) -> Result<(), ClientError> {
        self.run(Run::Delete(client, on_deleted), report).await
    }

    async fn run(&mut self, run: Run<'_>, report: &mut ApplyReport) -> Result<(), ClientError> {
        let mut waiting = std::mem::take(&mut self.candidates);
        let mut deleted = BTreeSet::new();
        let mut has_progress = true;
        while std::mem::take(&mut has_progress) {
            for it in std::mem::take(&mut waiting) {
                tokio::task::coop::consume_budget().await;
                if self.needs.reason(&it.label, &deleted).is_some() {
                    waiting.push(it);
                    continue;
                }
                let obstacle = match &run {
                    Run::Plan(counts) => it.object.activity(counts).map(str::to_owned),
                    Run::Delete(client, _) => self.delete(client, it.object.clone()).await?,
                };
                if let Some(reason) = obstacle {
                    report.spared.push(format!("{}: {reason}", it.label));
                    continue;
                }
                if let Run::Delete(_, on_deleted) = &run {
                    on_deleted(&it.label.0);
                }
                report.changes.push(ObjectChange {
                    action: ChangeAction::Delete,
                    object: it.label.to_string(),
                    vhost: Some(self.vhost.name.clone()),
                    fields: Vec::new(),
                });
                deleted.insert(it.label.clone());
                self.candidates.push(it);
                has_progress = true;
            }
        }
        for Candidate { label, .. } in waiting {
            report.spared.extend(
                self.needs
                    .reason(&label, &deleted)
                    .map(|it| format!("{label}: {it}")),
            );
        }
        Ok(())
    }

    /// Returns why the object stays, if it does.
    async fn delete(
        &self,
        client: &LocalClient,
        object: Object,
    ) -> Result<Option<String>, ClientError> {
        let vhost = self.vhost.id;
        let refusal = match object {
            Object::Schedule { queue, name } => {
                let action = ScheduleAction::Delete;
                let error = client
                    .ask(OnSchedule {
                        vhost,
                        queue,
                        name,
                        action,
                    })
                    .await?
                    .err();
                error
                    .filter(|it| *it != ScheduleError::NotFound)
                    .map(Refusal::from)
            }
            Object::Binding(spec) => client
                .ask(admin_call::Unbind { spec })
                .await?
                .err()
                .map(Refusal::from),
            Object::Override(mut entry) => {
                entry.limits.clear();
                let request = SetThrottleOverride { vhost, entry };
                client.ask(request).await?.err().map(Refusal::from)
            }
            Object::Policy(kind, name) => {
                client.ask(ClearPolicy { vhost, kind, name }).await?;
                None
            }
            Object::Queue { name, .. } => {
                let request = admin_call::RemoveIdleQueue { vhost, name };
                client.ask(request).await?.err().map(Refusal::from)
            }
            Object::Exchange(name) => {
                let request = admin_call::DeleteExchange {
                    vhost,
                    name,
                    if_unused: true,
                };
                client.ask(request).await?.err().map(Refusal::from)
            }
        };
        Ok(match refusal {
            Some(Refusal::Invalid(reason)) => Some(reason),
            Some(Refusal::Missing(_)) | None => None,
        })
    }
}

impl Object {
    /// Why the engine would now refuse to delete a queue.
    fn activity(&self, counts: &BTreeMap<String, QueueCounts>) -> Option<&'static str> {
        let Self::Queue { name, is_paired } = self else {
            return None;
        };
        let own = counts.get(name)?;
        let partner = counts
            .get(&format!("{name}.dlq"))
            .filter(|_| *is_paired)
            .copied()
            .unwrap_or_default();
        let messages = |it: &QueueCounts| {
            it.depth + it.in_flight + it.dead_lettering + it.dead_letters_waiting
        };
        let reasons = [
            (messages(own) > 0, "it has messages"),
            (messages(&partner) > 0, "it has dead letters"),
            (own.active_consumers > 0, "it has consumers"),
            (
                partner.active_consumers > 0,
                "its dead-letter queue has consumers",
            ),
        ];
        reasons
            .into_iter()
            .find_map(|(holds, reason)| holds.then_some(reason))
    }
}
