//! `tanda repair`: inspects and salvages the data directory of a stopped broker.

mod salvage;
mod show;
mod verify;

use std::{env, path::PathBuf, process::ExitCode};

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tanda_server::{
    Inspection, RepairError,
    salvage::{AbsentQueue, Fault},
};

use crate::{connect::credentials::UnusedKeyArgs, failure::Failure};

const DATA_DIR_ENV: &str = "TANDA_DATA_DIR";
const DATA_DIR_DEFAULT: &str = "tanda-data";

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

#[derive(Args, Debug)]
pub(crate) struct DataDirArgs {
    /// The data directory [env: TANDA_DATA_DIR] [default: tanda-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    _key: UnusedKeyArgs,
}

impl DataDirArgs {
    pub(crate) fn path(&self) -> PathBuf {
        let set = || env::var_os(DATA_DIR_ENV).filter(|it| !it.is_empty());
        let path = self.data_dir.clone().or_else(|| set().map(PathBuf::from));
        path.unwrap_or_else(|| PathBuf::from(DATA_DIR_DEFAULT))
    }

    pub(crate) fn open(&self) -> Result<Inspection, Failure> {
        Inspection::open(&self.path()).map_err(|error| failure(&error))
    }
}

fn failure(error: &RepairError) -> Failure {
    Failure::Refused(error.to_string())
}

/// Names a queue whose messages are missing.
pub(crate) fn absent_text(queue: &AbsentQueue) -> String {
    let AbsentQueue { vhost, name, group } = queue;
    format!("queue {name} in virtual host {vhost} (group {group})")
}

pub(crate) fn absent_json(queues: &[AbsentQueue]) -> Value {
    let describe =
        |it: &AbsentQueue| json!({ "vhost": it.vhost, "name": it.name, "group": it.group.0 });
    queues.iter().map(describe).collect()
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
