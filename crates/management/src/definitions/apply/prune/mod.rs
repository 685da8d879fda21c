//! Deletes the objects that a document lacks, each only after the objects that depend on it.

mod needs;
pub(super) mod selection;

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::{discriminant, take},
};

use tanda_api::definitions::apply::{ApplyReport, ChangeAction, ObjectChange};
use tanda_model::{
    BindingSpec, PolicyKind, QueueCounts, VhostId, VhostInfo,
    admin::admin_call,
    manage::{
        policy::{ClearPolicy, SetThrottleOverride, ThrottleOverride},
        schedules::{OnSchedule, ScheduleAction, ScheduleError},
        work::ListFinalJobQueues,
    },
};
use tanda_runtime::client::{ClientError, LocalClient};

use self::needs::Needs;
use super::difference::Label;
use crate::{
    admin::Admin,
    collections::CollectTree,
    definitions::{
        Refusal,
        change::{self, Change},
        refusal::Outcome,
    },
    listing,
};

/// Receives the label of each deleted object at once, because a later request can fail.
pub(crate) type OnDeleted<'a> = &'a (dyn Fn(&str) + Sync);

pub(super) struct Pruning {
    vhost: VhostInfo,
    candidates: Vec<Candidate>,
    needs: Needs,
    /// The bindings and schedules that store messages in each queue.
    inputs: Needs,
}

struct Candidate {
    vhost: VhostId,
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
        let vhost = self.vhost.id;
        for name in client.ask(ListFinalJobQueues { vhost, name: None }).await? {
            let reason = "the final job of a batch needs it";
            self.needs.add(&Label::queue(&name), reason, &[]);
        }
        let queues = listing::queues(client, vhost).await?.into_iter();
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
        let mut waiting = take(&mut self.candidates);
        let mut deleted = BTreeSet::new();
        let mut spared = Vec::new();
        loop {
            let is_needed = |it: &Candidate| self.needs.reason(&it.label, &deleted).is_some();
            let free: Vec<_> = waiting.extract_if(.., |it| !is_needed(it)).collect();
            if free.is_empty() {
                break;
            }
            let obstacles = run.obstacles(&free).await?;
            for (it, obstacle) in free.into_iter().zip(obstacles) {
                if let Some(reason) = obstacle {
                    spared.push((it.label, reason));
                    continue;
                }
                report.changes.push(ObjectChange {
                    action: ChangeAction::Delete,
                    object: it.label.to_string(),
                    vhost: Some(self.vhost.name.clone()),
                    fields: Vec::new(),
                });
                deleted.insert(it.label.clone());
                self.candidates.push(it);
            }
        }
        for Candidate { label, .. } in waiting {
            let reason = self.needs.reason(&label, &deleted);
            spared.extend(reason.map(|it| (label, it.to_owned())));
        }
        for (label, reason) in spared {
            report
                .spared
                .push(match self.inputs.reason(&label, &deleted) {
                    Some(input) => {
                        format!("{label}: {reason}; it still receives jobs from {input}")
                    }
                    None => format!("{label}: {reason}"),
                });
        }
        Ok(())
    }
}

impl Run<'_> {
    /// Deletes the candidates, or predicts that. Returns why each stays, if it does.
    async fn obstacles(&self, all: &[Candidate]) -> Result<Vec<Option<String>>, ClientError> {
        let mut obstacles = Vec::new();
        while let Some(rest @ [first, ..]) = all.get(obstacles.len()..) {
            tokio::task::coop::consume_budget().await;
            match self {
                Self::Plan(counts) => {
                    obstacles.push(first.object.activity(counts).map(str::to_owned));
                }
                Self::Delete(client, on_deleted) => {
                    obstacles.extend(delete_first(client, rest, *on_deleted).await?);
                }
            }
        }
        Ok(obstacles)
    }
}

/// Deletes the first candidates of one kind together, and returns why each stays, if it does.
async fn delete_first(
    client: &LocalClient,
    all: &[Candidate],
    on_deleted: OnDeleted<'_>,
) -> Result<Vec<Option<String>>, ClientError> {
    let (window, _) = all.split_at(change::window_len(all));
    let mut kinds = window.chunk_by(|a, b| discriminant(&a.object) == discriminant(&b.object));
    let window = kinds.next().unwrap_or_default();
    let results = change::run_together(client, window).await;
    let mut obstacles = Vec::new();
    for (it, result) in window.iter().zip(results) {
        obstacles.push(result.map(|outcome| match outcome {
            Err(Refusal::Invalid(reason)) => Some(reason),
            Ok(()) | Err(Refusal::Missing(_)) => {
                on_deleted(&it.label.0);
                None
            }
        }));
    }
    obstacles.into_iter().collect()
}

impl Change for Candidate {
    /// Policies are deleted in the order of their ranks.
    fn subject(&self) -> impl Ord {
        (!matches!(self.object, Object::Policy(..))).then_some(&self.label)
    }

    async fn run(&self, client: &mut impl Admin) -> Result<Outcome, ClientError> {
        let vhost = self.vhost;
        let refusal = match self.object.clone() {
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
        Ok(refusal.map_or(Ok(()), Err))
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
            (messages(own) > 0, "it has jobs"),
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
