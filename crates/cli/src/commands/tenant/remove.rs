//! `tanda tenant remove`.

use clap::Args;

use serde_json::json;
use tanda_api::{
    job_batch::{JobBatch, JobBatchChange},
    message::Filter,
    removal::{Removal, StartRemoval},
    schedule::SchedulePage,
    tenant::{ForgottenHistory, Tenant, TenantQueue},
};
use tanda_text::grouped;

use super::{
    KeyArg,
    client::TenantClient,
    removal_report::{Removed, Report},
};
use crate::{
    connect::{Target, decode, queue_path, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::json_or_text,
    resources::{job_batches::JobBatches, tasks::Tasks, throttles::limits_path},
    text::{counted, note},
};

/// A job can fail into a queue that a pass has already visited.
const PASSES_MAX: usize = 3;

#[derive(Args, Debug)]
#[command(after_help = "\
Stop the tenant's publishers first. Running jobs are cancelled, and nothing is dead-lettered. After
Ctrl-C, the broker finishes the current queue. The command is safe to repeat.")]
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
        for queue in &tenant.queues {
            if !self.report.errors.contains(&queue.name) {
                let removed = self.report.of(queue);
                removed.schedules = queue.schedules;
                removed.batches = queue.batches;
                removed.messages = queue.messages();
                removed.controls = control_count(queue);
                let result = self.forget_history(queue).await;
                self.report.errors.record(&queue.name, result);
            }
        }
    }

    /// The order matters: a schedule stores new messages, a removal adds to the history, and a
    /// pause must last as long as a message remains.
    async fn remove(&mut self, first: &Tenant) -> Result<(), Failure> {
        self.check_access(first);
        for queue in first.queues.iter().filter(|it| it.schedules > 0) {
            if !self.report.errors.contains(&queue.name) {
                let result = self.delete_schedules(queue).await;
                self.report.errors.record(&queue.name, result);
            }
        }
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
            } else if !self.report.errors.contains(&queue.name) {
                let result = match last.pause {
                    Some(_) => Ok(()),
                    None => self.clear_controls(queue).await,
                };
                let result = result.and(self.forget_history(queue).await);
                self.report.errors.record(&queue.name, result);
            }
        }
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

    async fn delete_schedules(&mut self, queue: &TenantQueue) -> Result<(), Failure> {
        let api = &self.client.api;
        let all = format!("{}/schedules", self.path_of(queue));
        let first = format!("{all}?fairness_key={}", segment(&self.client.key));
        let mut next = Some(first.clone());
        while let Some(path) = next {
            let page: SchedulePage = decode(&api.read(&path).await?)?;
            for it in page.schedules {
                match api.delete(&format!("{all}/{}", segment(&it.name))).await {
                    Ok(_) => self.report.of(queue).schedules += 1,
                    Err(Failure::NotFound(_)) => {}
                    Err(error) => return Err(error),
                }
            }
            next = (page.next_cursor).map(|it| format!("{first}&cursor={}", segment(&it)));
        }
        Ok(())
    }

    async fn remove_all_messages(&mut self) -> Result<(), Failure> {
        for _ in 0..PASSES_MAX {
            let tenant = self.cancel_all_batches().await?;
            let open = self.queues_with(&tenant, TenantQueue::messages);
            if open.is_empty() {
                break;
            }
            // Removing the last job of a closed batch would store its final job.
            for queue in open.into_iter().filter(|it| it.batches == 0) {
                let result = self.remove_messages(queue).await;
                self.report.errors.record(&queue.name, result);
            }
        }
        Ok(())
    }

    /// Returns what remains. A second pass drops the final jobs that newer batches have hidden.
    async fn cancel_all_batches(&mut self) -> Result<Tenant, Failure> {
        for _ in 0..PASSES_MAX {
            let tenant = self.client.in_all_queues().await?;
            let open = self.queues_with(&tenant, |it| it.batches);
            if open.is_empty() {
                return Ok(tenant);
            }
            for queue in open {
                let result = self.cancel_batches(queue).await;
                self.report.errors.record(&queue.name, result);
            }
        }
        self.client.in_all_queues().await
    }

    /// Leaves out the queues that have failed.
    fn queues_with<'t>(
        &self,
        tenant: &'t Tenant,
        count: fn(&TenantQueue) -> u64,
    ) -> Vec<&'t TenantQueue> {
        let is_open = |it: &&TenantQueue| count(it) > 0 && !self.report.errors.contains(&it.name);
        tenant.queues.iter().filter(is_open).collect()
    }

    async fn cancel_batches(&mut self, queue: &TenantQueue) -> Result<(), Failure> {
        let batches = JobBatches {
            api: &self.client.api,
            queue_path: self.path_of(queue),
            fairness_key: Some(&self.client.key),
        };
        let mut all = Vec::new();
        batches.list(None, |it, _| all.push(it)).await?;
        // Otherwise a newer batch of the same name hides a waiting final job.
        if all.iter().any(JobBatch::is_cancellable) {
            all.retain(JobBatch::is_cancellable);
        }
        for before in all {
            match batches.cancel(&before.name).await {
                Ok(Some(JobBatchChange {
                    batch,
                    changed: true,
                })) => {
                    let removed = self.report.of(queue);
                    // One cancellation can end several batches of its name.
                    removed.batches = removed.batches.max(queue.batches);
                    removed.messages += batch.removed.saturating_sub(before.removed);
                }
                Ok(_) | Err(Failure::NotFound(_)) => {}
                Err(Failure::Refused(text)) => self.report.errors.add(&queue.name, text),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// The messages' deduplication keys go with the history.
    async fn remove_messages(&mut self, queue: &TenantQueue) -> Result<(), Failure> {
        let removals = Tasks::new(self.client.api.clone(), &self.path_of(queue), "removal");
        let start = StartRemoval {
            filter: Filter {
                fairness_key: Some(self.client.key.clone()),
                ..Filter::default()
            },
            force: true,
            ..StartRemoval::default()
        };
        // A signal handler would outlast the job, and keep Ctrl-C from ending the command.
        let response = removals.run_until(&start, std::future::pending()).await?;
        self.report.of(queue).messages += decode::<Removal>(&response)?.removed;
        removals.check(decode(&response)?)
    }

    async fn clear_controls(&mut self, queue: &TenantQueue) -> Result<(), Failure> {
        let Some(controls) = &queue.controls else {
            return Ok(());
        };
        let name = (&*self.report.vhost, &*queue.name);
        let key = &self.client.key;
        if controls.has_override() {
            let body = json!({"fairness_key": key, "limit": null, "weight": null});
            self.client.control(name, "limit", &body).await?;
        }
        // A resume also forgets the last error of a key that has not cooled down yet.
        let may_have_error = queue.history.is_none_or(|it| it.counts_failures);
        if queue.may_configure && (controls.is_stopped() || may_have_error) {
            let body = json!({"fairness_key": key});
            self.client.control(name, "resume", &body).await?;
        }
        self.report.of(queue).controls = control_count(queue);
        Ok(())
    }

    /// A queue holds the history and the keys of its automatic dead-letter queue.
    async fn forget_history(&mut self, queue: &TenantQueue) -> Result<(), Failure> {
        let has_none = queue.history.is_some_and(|it| !it.has_records);
        if has_none || queue.automatic_dead_letter_queue || !queue.may_read {
            return Ok(());
        }
        let path = format!(
            "{}/tenants/{}/history?dry_run={}",
            self.path_of(queue),
            segment(&self.client.key),
            self.report.dry_run
        );
        let forgotten: ForgottenHistory = decode(&self.client.api.delete(&path).await?)?;
        self.report.unattributed_keys += forgotten.unattributed_keys;
        let removed = self.report.of(queue);
        removed.keys = forgotten.keys;
        removed.histories = forgotten.histories;
        Ok(())
    }

    fn path_of(&self, queue: &TenantQueue) -> String {
        queue_path(Some(&self.report.vhost), &queue.name)
    }
}

fn control_count(queue: &TenantQueue) -> u64 {
    queue.controls.as_ref().map_or(0, |it| {
        let all = [
            it.pause.is_some(),
            it.cooldown.is_some(),
            it.limit.is_some(),
            it.weight.is_some(),
        ];
        all.into_iter().map(u64::from).sum()
    })
}
