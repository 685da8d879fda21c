//! `tanda tenant remove`.

use clap::Args;
use futures_util::{StreamExt, stream};
use serde_json::json;
use tanda_api::tenant::{Tenant, TenantQueue};
use tanda_text::grouped;

use super::{
    KeyArg,
    client::TenantClient,
    queue_removal::{QueueRemoval, control_count},
    removal_report::{Removed, Report},
};
use crate::{
    connect::Target,
    failure::Failure,
    input::ConfirmArgs,
    output::json_or_text,
    resources::throttles::limits_path,
    text::{counted, note},
};

/// A job can fail into a queue that a pass has already visited.
const PASSES_MAX: usize = 3;
/// Their changes share syncs. A node runs up to 32 removals for one tenant.
const QUEUES_AT_ONCE: usize = 16;

#[derive(Args, Debug)]
#[command(after_help = "\
Stop the tenant's publishers first. Running jobs are cancelled, and nothing is dead-lettered. After
Ctrl-C, the broker finishes the current queues. The command is safe to repeat.")]
pub(crate) struct RemoveArgs {
    /// Show what would be removed, and remove nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    tenant: KeyArg,
}

pub(super) async fn run(args: RemoveArgs, mut target: Target) -> Result<(), Failure> {
    let client = TenantClient::new(args.tenant, &mut target)?;
    let tenant = match args.dry_run {
        true => client.with_history().await?,
        false => client.in_all_queues().await?,
    };
    let mut remover = Remover {
        client: &client,
        report: Report {
            vhost: tenant.vhost.clone(),
            key: tenant.key.clone(),
            dry_run: args.dry_run,
            ..Report::default()
        },
    };
    let result = if args.dry_run {
        remover.count(&tenant).await;
        Ok(())
    } else {
        let tenant = confirm_latest(args.confirm, &client, tenant).await?;
        remover.remove(&tenant).await
    };
    let mut report = remover.report;
    report.queues.retain(|_, it| *it != Removed::default());
    json_or_text(target.json, &json!(report), |out| report.print(out))?;
    if report.unattributed_keys > 0 {
        let keys = counted(report.unattributed_keys, "deduplication key");
        note(format_args!(
            "the queues have {keys} from an earlier release, whose tenants are unknown; each stays \
             until its dedup-window ends"
        ));
    }
    let checked = report.errors.check();
    result.and(checked)
}

/// Asks again if the tenant has gained jobs while the question was open.
async fn confirm_latest(
    args: ConfirmArgs,
    client: &TenantClient,
    mut shown: Tenant,
) -> Result<Tenant, Failure> {
    let jobs = |it: &Tenant| it.queues.iter().map(TenantQueue::messages).sum::<u64>();
    loop {
        confirm(args, &shown)?;
        if args.is_given() {
            return Ok(shown);
        }
        let latest = client.in_all_queues().await?;
        if jobs(&latest) <= jobs(&shown) {
            return Ok(latest);
        }
        note("more jobs have arrived, so nothing was removed; stop the tenant's publishers");
        shown = latest;
    }
}

fn confirm(confirm: ConfirmArgs, tenant: &Tenant) -> Result<(), Failure> {
    let sum = |count: fn(&TenantQueue) -> u64| tenant.queues.iter().map(count).sum();
    let action = format!(
        "remove tenant {:?} from virtual host {:?}",
        tenant.key, tenant.vhost
    );
    let messages = counted(sum(TenantQueue::messages), "job");
    let schedules = counted(sum(|it| it.schedules), "schedule");
    let batches = match sum(|it| it.batches) {
        0 => String::new(),
        1 => ", 1 batch".to_owned(),
        count => format!(", {} batches", grouped(count)),
    };
    let question =
        format!("Permanently {action}, where it now has {messages}{batches} and {schedules}?");
    confirm.ask(&action, &question)
}

/// Whether a job of the tenant may still run.
fn has_work(tenant: &Tenant) -> bool {
    !tenant.unavailable_queues.is_empty()
        || (tenant.queues.iter()).any(|it| it.messages() + it.schedules + it.batches > 0)
}

struct Remover<'a> {
    client: &'a TenantClient,
    report: Report,
}

impl Remover<'_> {
    async fn count(&mut self, tenant: &Tenant) {
        self.check_access(tenant);
        self.report.ends_pause = tenant.pause.is_some();
        self.report
            .throttle_limits
            .clone_from(&tenant.throttle_limits);
        self.in_each(tenant, |_| true, async |it| it.count().await)
            .await;
    }

    /// The order matters: a schedule stores new messages, a removal adds to the history, and a
    /// pause must last as long as a message remains.
    async fn remove(&mut self, first: &Tenant) -> Result<(), Failure> {
        self.check_access(first);
        self.in_each(
            first,
            |it| it.schedules > 0,
            async |it| it.delete_schedules().await,
        )
        .await;
        self.remove_all_messages().await?;
        let mut last = self.client.with_history().await?;
        // That pause hides those of single queues, and refuses their end.
        if last.pause.is_some() && !has_work(&last) {
            self.client.end_pause(&last).await?;
            self.report.ends_pause = true;
            last = self.client.with_history().await?;
        }
        self.check_access(&last);
        for queue in &last.queues {
            if queue.messages() + queue.schedules > 0 {
                let error = format!(
                    "the tenant still has {} and {}; stop its publishers, and see `tanda tenant \
                     show`",
                    counted(queue.messages(), "job"),
                    counted(queue.schedules, "schedule"),
                );
                self.report.errors.add(&queue.name, error);
            } else if queue.batches > 0 {
                let error = "the tenant still has a batch in progress; stop its publishers, and \
                             see `tanda batch list`";
                self.report.errors.add(&queue.name, error);
            }
        }
        let forget = async |it: &mut QueueRemoval<'_>| {
            let result = match last.pause {
                Some(_) => Ok(()),
                None => it.clear_controls().await,
            };
            result.and(it.forget_history(false).await)
        };
        self.in_each(&last, |_| true, forget).await;
        self.clear_overrides(&last).await
    }

    /// A lowered limit must last as long as a message may remain.
    async fn clear_overrides(&mut self, tenant: &Tenant) -> Result<(), Failure> {
        if has_work(tenant) {
            return Ok(());
        }
        for it in &tenant.throttle_limits {
            let path = limits_path(&it.throttle, Some(&tenant.vhost));
            let body = json!({"bucket": it.bucket, "limits": []});
            self.client.api.put(&path, &body).await?;
            self.report.throttle_limits.push(it.clone());
        }
        self.client.warn_of_overrides(&tenant.vhost).await;
        Ok(())
    }

    /// Excludes the queues in which the removal could not finish, or could not know that it has.
    fn check_access(&mut self, tenant: &Tenant) {
        self.report.errors.add_unavailable(tenant);
        for it in &tenant.queues {
            let has_no_controls = it.controls.is_some() && control_count(it) == 0;
            let has_no_history = it.automatic_dead_letter_queue && it.messages() == 0;
            let error = if !(it.may_read || has_no_history) {
                "skipped, because removing jobs, keys and history needs the read permission"
            } else if !(it.may_configure || has_no_controls && it.schedules == 0) {
                "skipped, because removing schedules, pauses and limits needs the configure \
                 permission"
            } else {
                continue;
            };
            self.report.errors.add(&it.name, error);
        }
    }

    async fn remove_all_messages(&mut self) -> Result<(), Failure> {
        for _ in 0..PASSES_MAX {
            let tenant = self.cancel_all_batches().await?;
            let errors = &self.report.errors;
            if (tenant.queues.iter()).all(|it| it.messages() == 0 || errors.contains(&it.name)) {
                break;
            }
            // Removing the last job of a closed batch would store its final job.
            let is_wanted = |it: &TenantQueue| it.messages() > 0 && it.batches == 0;
            self.in_each(&tenant, is_wanted, async |it| it.remove_messages().await)
                .await;
        }
        Ok(())
    }

    /// Returns what remains. A second pass drops the final jobs that newer batches have hidden.
    async fn cancel_all_batches(&mut self) -> Result<Tenant, Failure> {
        for _ in 0..PASSES_MAX {
            let tenant = self.client.in_all_queues().await?;
            let cancel = async |it: &mut QueueRemoval<'_>| it.cancel_batches().await;
            if self.in_each(&tenant, |it| it.batches > 0, cancel).await == 0 {
                return Ok(tenant);
            }
        }
        self.client.in_all_queues().await
    }

    /// Runs a step in the wanted queues that have not failed, and returns their number.
    async fn in_each(
        &mut self,
        tenant: &Tenant,
        is_wanted: fn(&TenantQueue) -> bool,
        step: impl AsyncFn(&mut QueueRemoval<'_>) -> Result<(), Failure>,
    ) -> usize {
        let Self { client, report } = self;
        let queues = tenant.queues.iter();
        let queues = queues.filter(|it| is_wanted(it) && !report.errors.contains(&it.name));
        let removals = Vec::from_iter(queues.map(|queue| QueueRemoval {
            client,
            vhost: &tenant.vhost,
            queue,
            removed: report.queues.get(&queue.name).copied().unwrap_or_default(),
            unattributed_keys: 0,
        }));
        let count = removals.len();
        let steps = stream::iter(removals).map(async |mut it| (step(&mut it).await, it));
        let mut steps = steps.buffer_unordered(QUEUES_AT_ONCE);
        while let Some((result, it)) = steps.next().await {
            report.queues.insert(it.queue.name.clone(), it.removed);
            report.unattributed_keys += it.unattributed_keys;
            report.errors.record(&it.queue.name, result);
        }
        count
    }
}
