//! `tanda repair`: inspects and salvages the data directory of a stopped broker.

mod salvage;
mod show;
mod verify;

use std::process::ExitCode;

use clap::Subcommand;
use serde_json::{Value, json};
use tanda_runtime::recovery::repair::Fault;

/// Works on the data directory of a stopped broker and never modifies it.
#[derive(Subcommand, Debug)]
pub(crate) enum RepairCommand {
    /// Show the files of a data directory and their contents.
    Show(show::ShowArgs),
    /// Read all data, verify every checksum, and run the broker's recovery in memory.
    Verify(verify::VerifyArgs),
    /// Copy all readable data into a new data directory.
    Salvage(salvage::SalvageArgs),
}

fn fault_json(fault: &Fault) -> Value {
    json!({
        "file": fault.file,
        "offset": fault.offset,
        "bytes": fault.bytes,
        "detail": fault.detail,
    })
}

pub(crate) fn run(command: &RepairCommand, json: bool) -> ExitCode {
    let outcome = match command {
        RepairCommand::Show(args) => show::run(args, json),
        RepairCommand::Verify(args) => verify::run(args, json),
        RepairCommand::Salvage(args) => salvage::run(args),
    };
    outcome.unwrap_or_else(|failure| failure.report())
}
