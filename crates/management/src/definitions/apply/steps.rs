//! The creations and updates of a plan, in an order that gives dead letters their route first.

use std::{collections::BTreeSet, mem::take};

use tanda_api::{definitions::apply::ApplyReport, policy::Loss};
use tanda_model::{admin::admin_call, manage::settings::ChangeSettings, settings::Changes};
use tanda_runtime::client::ClientError;

use super::difference::Label;
use crate::{
    admin::Admin,
    collections::CollectTree,
    definitions::{
        Broker, Definitions, Refusal,
        change::{self, Change},
        dry_run::{self, DryRun},
        load,
        refusal::Outcome,
        target::unanswered,
    },
};

pub(super) struct Steps {
    /// All entries but policies and schedules.
    first: Definitions,
    updates: Vec<QueueUpdate>,
    /// The updates that lose messages, whose order matters.
    postponed: Vec<QueueUpdate>,
    last: Definitions,
}

#[derive(Clone)]
pub(super) struct QueueUpdate {
    pub(super) vhost: String,
    pub(super) name: String,
    pub(super) changes: Changes,
}

impl Steps {
    pub(super) fn new(mut first: Definitions, updates: Vec<QueueUpdate>) -> Self {
        let last = Definitions {
            policies: take(&mut first.policies),
            schedules: take(&mut first.schedules),
            origin: first.origin,
            ..Definitions::default()
        };
        // An import withdraws access after an invalid entry. Here nothing is applied then.
        drop(take(&mut first.failed));
        Self {
            first,
            updates,
            postponed: Vec::new(),
            last,
        }
    }

    /// Applies every step to a copy of the broker, and reports all refusals. This blocks.
    pub(super) fn check(&self, copy: &mut DryRun, report: &mut ApplyReport) -> Result<(), String> {
        let first = copy.load(self.first.clone()).map_err(unanswered)?;
        report.refused.extend(first.refused.lines());
        for update in &self.updates {
            let outcome = dry_run::finish(update.run(copy)).map_err(unanswered)?;
            report.refused.extend(update.refusal(outcome));
        }
        let last = copy.load(self.last.clone()).map_err(unanswered)?;
        report.refused.extend(last.refused.lines());
        report.skipped.extend(last.skipped.lines());
        Ok(())
    }

    /// Updates the queues that lose messages last, when their targets have their new limits.
    /// One of them can be the target of another, so an immediate loss before their last update
    /// counts as discarded.
    pub(super) fn postpone(&mut self, losses: &mut [Loss]) {
        let losing: BTreeSet<_> = losses
            .iter()
            .map(|it| (it.vhost.clone(), it.queue.clone()))
            .collect_tree();
        let is_losing = |it: &QueueUpdate| losing.contains(&(it.vhost.clone(), it.name.clone()));
        (self.postponed, self.updates) = take(&mut self.updates).into_iter().partition(is_losing);
        for loss in losses
            .iter_mut()
            .filter(|it| it.immediate && it.discarded == 0)
        {
            let updates = self.postponed.iter().filter(|it| it.vhost == loss.vhost);
            if updates
                .skip_while(|it| it.name != loss.queue)
                .nth(1)
                .is_some()
            {
                loss.discarded = loss.messages;
                loss.description.push_str(
                    "; they may be discarded if they reach a queue that is updated later",
                );
            }
        }
    }

    /// Stops at the first step with refusals, on which later steps may depend, and returns them.
    pub(super) async fn execute(self, broker: &mut Broker<'_>) -> Result<Vec<String>, ClientError> {
        let refused = load(self.first, *broker).await?.refused.lines();
        if !refused.is_empty() {
            return Ok(refused);
        }
        let outcomes = change::run_all(broker, &self.updates).await?;
        let outcomes = self.updates.iter().zip(outcomes);
        let refused: Vec<_> = outcomes.filter_map(|it| it.0.refusal(it.1)).collect();
        if !refused.is_empty() {
            return Ok(refused);
        }
        for update in self.postponed {
            if let Some(refusal) = update.refusal(update.run(broker).await?) {
                return Ok(vec![refusal]);
            }
        }
        Ok(load(self.last, *broker).await?.refused.lines())
    }
}

impl QueueUpdate {
    fn refusal(&self, outcome: Outcome) -> Option<String> {
        let (Refusal::Missing(reason) | Refusal::Invalid(reason)) = outcome.err()?;
        let entry = Label::queue(&self.name).in_vhost(&self.vhost);
        Some(format!("{entry}: {reason}"))
    }
}

impl Change for QueueUpdate {
    fn subject(&self) -> impl Ord {
        (&self.vhost, change::queue_subject(&self.name))
    }

    async fn run(&self, target: &mut impl Admin) -> Result<Outcome, ClientError> {
        let Self {
            vhost,
            name,
            changes,
        } = self.clone();
        if let Err(error) = target.check_settings(changes.0.iter().map(|it| it.0)) {
            return Ok(Err(error.into()));
        }
        Ok(
            match target.ask(admin_call::OpenVhost { name: vhost }).await? {
                Ok(vhost) => target
                    .ask(ChangeSettings {
                        vhost,
                        name,
                        changes,
                    })
                    .await?
                    .map_err(Refusal::from),
                Err(error) => Err(error.into()),
            },
        )
    }
}
