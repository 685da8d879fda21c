//! `tanda queue`.

mod create;
mod declaration;
mod declare;
mod delete;
mod explain;
mod inspect;
mod list;
pub(crate) mod peek;
mod policies;
mod purge;
mod scripts;
mod update;

use clap::Subcommand;

use crate::{failure::Failure, target::TargetArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// Create a queue and its dead-letter queue.
    Create(Box<create::CreateArgs>),
    /// Declare a queue as an AMQP client does, with a type and arguments.
    Declare(declare::DeclareArgs),
    /// Change a queue's settings; options that are not given keep their value.
    Update(Box<update::UpdateArgs>),
    /// List the queues with their counts.
    List(list::ListArgs),
    /// Show a queue's settings, arguments, policy, counts and fairness keys.
    Inspect(inspect::InspectArgs),
    /// Show messages without consuming or changing them.
    Peek(peek::PeekArgs),
    /// Delete a queue, its dead-letter queue and all their messages.
    Delete(delete::DeleteArgs),
    /// Remove all waiting messages from a queue; leased messages are kept.
    Purge(purge::PurgeArgs),
    /// Explain why a queue, or one message, is not being delivered.
    Explain(explain::ExplainArgs),
}

pub(crate) async fn run(command: QueueCommand, before: TargetArgs) -> Result<(), Failure> {
    match command {
        QueueCommand::Create(args) => create::run(*args, before).await,
        QueueCommand::Declare(args) => declare::run(args, before).await,
        QueueCommand::Update(args) => update::run(*args, before).await,
        QueueCommand::List(args) => list::run(args, before).await,
        QueueCommand::Inspect(args) => inspect::run(args, before).await,
        QueueCommand::Peek(args) => peek::run(args, before).await,
        QueueCommand::Delete(args) => delete::run(args, before).await,
        QueueCommand::Purge(args) => purge::run(args, before).await,
        QueueCommand::Explain(args) => explain::run(args, before).await,
    }
}
