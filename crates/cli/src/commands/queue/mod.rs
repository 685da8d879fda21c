//! `tanda queue`.

mod controls;
mod create;
mod dead_letters;
mod declaration;
mod declare;
mod delete;
mod explain;
mod ledger;
mod list;
mod peek;
mod purge;
mod remove;
mod restore;
mod show;
mod update;
mod warnings;

use clap::Subcommand;

use crate::{args::verb::Create, connect::Target, failure::Failure};

#[derive(Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// Create a queue, by default with a dead-letter queue.
    Create(Box<Create<create::CreateArgs>>),
    /// Declare a queue as an AMQP client does, with a type and arguments.
    Declare(declare::DeclareArgs),
    /// Change a queue's settings; options that are not given keep their value.
    Update(Box<update::UpdateArgs>),
    /// List the queues with their counts.
    List(list::ListArgs),
    /// Show a queue's problems, counts, settings and tenants.
    Show(show::ShowArgs),
    /// Show jobs without consuming or changing them.
    Peek(peek::PeekArgs),
    /// Count the dead letters in a queue by reason and error.
    DeadLetters(dead_letters::DeadLettersArgs),
    /// Delete a queue, its dead-letter queue and all their jobs.
    Delete(delete::DeleteArgs),
    /// Remove all waiting jobs from a queue; those in flight are kept.
    Purge(purge::PurgeArgs),
    /// Remove the jobs of one tenant, or those that match a filter; the queue stays.
    Remove(remove::RemoveArgs),
    /// Bring a queue's jobs back from a backup, and change nothing else.
    Restore(restore::RestoreArgs),
    /// Stop the deliveries of a queue or one tenant; publishing continues.
    Pause(controls::PauseArgs),
    /// End the pause of a queue, or the pause and cooldown of one tenant.
    Resume(controls::Subject),
    /// Set one tenant's limit on jobs in flight, or its weight.
    Limit(controls::LimitArgs),
    /// Explain why a queue, or one job, is not being delivered.
    Explain(explain::ExplainArgs),
}

pub(crate) async fn run(command: QueueCommand, target: Target) -> Result<(), Failure> {
    match command {
        QueueCommand::Create(args) => create::run(*args, target).await,
        QueueCommand::Declare(args) => declare::run(args, target).await,
        QueueCommand::Update(args) => update::run(*args, target).await,
        QueueCommand::List(args) => list::run(args, target).await,
        QueueCommand::Show(args) => show::run(args, target).await,
        QueueCommand::Peek(args) => peek::run(args, target).await,
        QueueCommand::DeadLetters(args) => dead_letters::run(args, target).await,
        QueueCommand::Delete(args) => delete::run(args, target).await,
        QueueCommand::Purge(args) => purge::run(args, target).await,
        QueueCommand::Remove(args) => remove::run(args, target).await,
        QueueCommand::Restore(args) => restore::run(args, target).await,
        QueueCommand::Pause(args) => controls::pause(args, target).await,
        QueueCommand::Resume(args) => controls::resume(args, target).await,
        QueueCommand::Limit(args) => controls::limit(args, target).await,
        QueueCommand::Explain(args) => explain::run(args, target).await,
    }
}
