//! `tanda amaquet`: runs one Amaquet command, a script, or an interactive shell.

mod arguments;
mod connector;
mod editor;
mod history;
mod once;
mod page;
mod request;
mod shell;
mod suggest;
mod words;

use std::io::{self, IsTerminal};

use clap::Args;

use crate::{connect::Target, failure::Failure};

const AFTER_HELP: &str = "\
Without a command, this starts a shell if standard input is a terminal. Otherwise it runs each \
line of standard input as a command and stops at the first failure. `tanda amaquet help` lists \
the commands, and `tanda amaquet help COMMAND` describes one.

Each result is one line of JSON on standard output; errors go to standard error. SIGINT cancels \
the running command.";

#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct AmaquetArgs {
    /// A command, `subscribe KEY CHANNEL [count=N]`, or `help`
    command: Option<String>,
    /// Arguments as NAME=VALUE; required arguments may be given by position
    #[arg(value_name = "ARGUMENT", allow_negative_numbers = true)]
    arguments: Vec<String>,
    #[command(flatten)]
    connection: connector::ConnectorArgs,
}

pub(crate) async fn run(args: AmaquetArgs, target: Target) -> Result<(), Failure> {
    let connector = args.connection.connector(target)?;
    let Some(command) = args.command else {
        return if io::stdin().is_terminal() {
            shell::run(connector).await
        } else {
            once::script(&connector).await
        };
    };
    let mut words = vec![command];
    words.extend(args.arguments);
    once::command(&connector, &words).await
}
