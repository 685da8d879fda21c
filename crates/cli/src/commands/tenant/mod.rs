//! `tanda tenant`. The commands that change a tenant call the routes of each of its queues.

mod client;
mod list;
mod pause;
mod queue_removal;
mod removal_report;
mod remove;
mod show;

use clap::{Args, Subcommand};

use crate::{connect::Target, failure::Failure};

#[derive(Debug, Subcommand)]
pub(crate) enum TenantCommand {
    /// List the tenants with the largest backlog, the longest wait or the most failures.
    List(list::ListArgs),
    /// Show a tenant's backlog and why it waits, dead letters, limits, batches and schedules.
    Show(show::ShowArgs),
    /// Stop delivering a tenant's jobs in all queues.
    Pause(pause::PauseArgs),
    /// End a tenant's pauses and cooldowns in all queues.
    Resume(KeyArg),
    /// Remove a tenant's schedules, batches, jobs, deduplication keys, limits and history.
    Remove(remove::RemoveArgs),
}

#[derive(Args, Debug)]
pub(crate) struct KeyArg {
    /// The tenant's name
    #[arg(value_parser = parse_key)]
    key: String,
}

/// An unset shell variable must not select every message without a key.
fn parse_key(text: &str) -> Result<String, &'static str> {
    match text {
        "" => Err(
            "the tenant is empty; for the jobs without a tenant, use a `tanda queue` command \
                   with --tenant ''",
        ),
        key => Ok(key.to_owned()),
    }
}

pub(crate) async fn run(command: TenantCommand, target: Target) -> Result<(), Failure> {
    match command {
        TenantCommand::List(args) => list::run(args, target).await,
        TenantCommand::Show(args) => show::run(args, target).await,
        TenantCommand::Pause(args) => pause::pause(args, target).await,
        TenantCommand::Resume(tenant) => pause::resume(tenant, target).await,
        TenantCommand::Remove(args) => remove::run(args, target).await,
    }
}
