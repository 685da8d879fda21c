//! Changes the broker to match a document
//! ([ADR 43](../../../../../docs/development/adr/0043-apply.md)).
//!
//! A [`Plan`] reduces the document to the entries that differ from the broker. It tries them on an
//! engine in memory, so that an invalid entry changes nothing.

mod access;
mod catalog;
mod difference;
mod outlook;
mod prune;
mod queues;
mod snapshot;
mod steps;
mod throttles;

use std::sync::Arc;

use sha2::{Digest, Sha256};
use tanda_api::definitions::apply::{ApplyReport, ChangeAction};
use tanda_runtime::{client::ClientError, config::Config};

pub(crate) use self::prune::selection::{Keep, PruneOptions};
use self::{
    access::AccessComparison,
    catalog::CatalogComparison,
    difference::Difference,
    outlook::Outlooks,
    prune::{OnDeleted, Pruning, selection::Selection},
    queues::QueueComparison,
    snapshot::Snapshot,
    steps::Steps,
};
use super::{
    Broker, Definitions, ReadUser,
    dry_run::{self, DryRun},
    queue_warnings,
    target::Target,
};
use crate::blocking;

/// What a client asks for.
pub(crate) struct ApplyRequest {
    pub(crate) definitions: Definitions,
    pub(crate) prune: Option<PruneOptions>,
    /// The client's user name.
    pub(crate) caller: Option<Arc<str>>,
}

/// The checked changes of one request.
pub(crate) struct Plan {
    pub(crate) report: ApplyReport,
    steps: Steps,
    pruning: Option<Pruning>,
}

/// The result of the part of a plan that needs no request to the broker.
struct Compared {
    plan: Plan,
    outlooks: Outlooks,
}

impl Plan {
    /// Changes nothing. The inner error says why the engine in memory failed, which is a bug.
    pub(crate) async fn new(
        mut request: ApplyRequest,
        broker: Broker<'_>,
        config: &Config,
    ) -> Result<Result<Self, String>, ClientError> {
        for user in &mut request.definitions.users {
            let new = broker.prepare(user.value.clone()).await?;
            user.value = ReadUser {
                new,
                password: None,
            };
        }
        let pruned_vhost = request.prune.as_ref().map(|it| it.vhost.id);
        let snapshot = Snapshot::read(broker, config, pruned_vhost).await?;
        let config = config.clone();
        let compared = blocking::run(move || compare(request, &snapshot, &config));
        let Compared { mut plan, outlooks } = match compared.await? {
            Ok(it) => it,
            Err(problem) => return Ok(Err(problem)),
        };
        if !plan.report.refused.is_empty() {
            return Ok(Ok(plan));
        }
        for outlook in outlooks.0.into_values() {
            plan.report
                .losses
                .extend(outlook.losses(broker.client).await?);
        }
        plan.steps.postpone(&mut plan.report.losses);
        if let Some(pruning) = &mut plan.pruning {
            pruning.plan(broker.client, &mut plan.report).await?;
        }
        plan.report.confirmation = confirmation(&plan.report);
        Ok(Ok(plan))
    }

    /// The inner error has the changes that the broker refused although they passed the check.
    pub(crate) async fn execute(
        mut self,
        mut broker: Broker<'_>,
        on_deleted: OnDeleted<'_>,
    ) -> Result<Result<ApplyReport, Vec<String>>, ClientError> {
        let refused = self.steps.execute(&mut broker).await?;
        if !refused.is_empty() {
            return Ok(Err(refused));
        }
        if let Some(pruning) = &mut self.pruning {
            self.report
                .changes
                .retain(|it| it.action != ChangeAction::Delete);
            pruning
                .execute(broker.client, &mut self.report, on_deleted)
                .await?;
        }
        self.report.applied = true;
        Ok(Ok(self.report))
    }
}

/// This blocks.
fn compare(
    request: ApplyRequest,
    snapshot: &Snapshot,
    config: &Config,
) -> Result<Compared, String> {
    let mut file = request.definitions;
    let listed_queues = file.queue_names();
    let mut difference = Difference::new(&std::mem::take(&mut file.report));
    let mut outlooks = Outlooks::default();
    let prune = request.prune.as_ref();
    let selection = prune.map(|options| Selection::new(options, &file, snapshot));

    AccessComparison {
        snapshot,
        difference: &mut difference,
        caller: request.caller.as_deref(),
    }
    .reduce(&mut file);
    let updates = QueueComparison {
        snapshot,
        difference: &mut difference,
        outlooks: &mut outlooks,
        scratch: DryRun::of(config)?,
        defaults: tanda_runtime::settings::defaults(config),
    }
    .reduce(&mut file);
    CatalogComparison {
        snapshot,
        difference: &mut difference,
        outlooks: &mut outlooks,
    }
    .reduce(&mut file);

    let mut report = difference.report;
    let steps = Steps::new(file, updates);
    let mut copy = snapshot.copy(config)?;
    steps.check(&mut copy, &mut report)?;
    let mut pruning = None;
    // An invalid entry would look like an object that the document lacks.
    if report.refused.is_empty() {
        if let Some(selection) = selection {
            pruning = Some(selection.finish(&mut outlooks, &mut copy, &mut report)?);
        }
        report
            .warnings
            .extend(dry_run::finish(queue_warnings::warnings(
                &mut copy,
                listed_queues,
            )));
        for outlook in outlooks.0.values_mut() {
            report
                .warnings
                .extend(outlook.resolve(snapshot.is_replicated)?);
        }
    }
    let plan = Plan {
        report,
        steps,
        pruning,
    };
    Ok(Compared { plan, outlooks })
}

/// Identifies the deletions and the causes of losses, but not the numbers of messages, which change
/// while a user reads the plan.
fn confirmation(report: &ApplyReport) -> Option<String> {
    let deletions = report
        .changes
        .iter()
        .filter(|it| it.action == ChangeAction::Delete);
    let losses = report.losses.iter().filter(|it| it.needs_confirmation());
    let mut all: Vec<_> = deletions.map(|it| it.object.clone()).collect();
    all.extend(losses.map(|it| format!("{:?} {:?} {}", it.vhost, it.queue, it.key)));
    (!all.is_empty()).then(|| data_encoding::HEXLOWER.encode(&Sha256::digest(all.join("\n"))))
}
