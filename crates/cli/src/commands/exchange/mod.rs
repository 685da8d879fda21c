//! `tanda exchange`: manages exchanges and bindings, and sends and receives messages, over FireMQ.
//! Listings use the HTTP API.

mod connect;
mod list;
mod messages;
mod topology;

use clap::Subcommand;
use tanda_client::fire::{ReplyCode, RequestError};

use crate::{
    args::verb::{Create, Verb},
    connect::Target,
    failure::Failure,
    output::Selection,
};
use connect::{Connection, ConnectionArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum ExchangeCommand {
    /// Create an exchange.
    Create(Create<topology::DeclareArgs>),
    /// List exchanges.
    List(Selection),
    /// Show an exchange.
    Show(list::ShowArgs),
    /// List bindings.
    Bindings(list::BindingsArgs),
    /// Declare an exchange; does nothing if it exists with the same properties.
    Declare(topology::DeclareArgs),
    /// Delete an exchange and its bindings.
    Delete(topology::DeleteArgs),
    /// Bind a queue or another exchange to an exchange.
    Bind(topology::BindArgs),
    /// Remove a binding.
    Unbind(topology::BindArgs),
    /// Send messages to an exchange, from arguments or lines of standard input.
    Send(messages::SendArgs),
    /// Print the messages that an exchange routes from now on, using a temporary queue.
    Listen(messages::ListenArgs),
}

pub(crate) async fn run(command: ExchangeCommand, target: Target) -> Result<(), Failure> {
    match command {
        ExchangeCommand::List(selection) => list::list(selection, target).await,
        ExchangeCommand::Bindings(args) => list::bindings(args, target).await,
        ExchangeCommand::Declare(args) => topology::declare(Verb::Set, args, target).await,
        ExchangeCommand::Create(it) => topology::declare(it.verb(), it.args, target).await,
        ExchangeCommand::Show(args) => list::show(args, target).await,
        ExchangeCommand::Delete(args) => topology::delete(args, target).await,
        ExchangeCommand::Bind(args) => topology::bind(args, target).await,
        ExchangeCommand::Unbind(args) => topology::unbind(args, target).await,
        ExchangeCommand::Send(args) => messages::send(args, target).await,
        ExchangeCommand::Listen(args) => messages::listen(args, target).await,
    }
}

/// Converts a request error to a failure. `action` completes "cannot ...".
fn refused(action: &str, error: &RequestError) -> Failure {
    let text = format!("cannot {action}: {error}");
    if error.code() == Some(ReplyCode::NotFound) {
        Failure::NotFound(text)
    } else {
        Failure::Refused(text)
    }
}
