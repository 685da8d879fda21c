//! `tanda repair salvage`.

use std::{path::PathBuf, process::ExitCode};

use clap::Args;

use super::verify::{losses, other_groups};
use crate::{
    failure::Failure,
    output::Output,
    resources::data_dir::{DataDirArgs, failure},
    text::{counted, grouped},
};

#[derive(Args, Debug)]
pub(crate) struct SalvageArgs {
    #[command(flatten)]
    data_dir: DataDirArgs,
    /// New data directory; it must not exist or must be empty
    #[arg(long, value_name = "NEW_DIR")]
    to: PathBuf,
}

pub(super) fn run(args: &SalvageArgs) -> Result<ExitCode, Failure> {
    let dir = args.data_dir.open()?;
    let salvaged = dir.salvage(&args.to).map_err(|error| failure(&error))?;
    let mut out = Output::new();
    let mut line = |text: String| out.line(text);
    line(format!(
        "{} with {} bytes saved in {}",
        counted(salvaged.messages, "job"),
        grouped(salvaged.bytes),
        args.to.display()
    ))?;
    if salvaged.is_whole() && salvaged.absent_queues.is_empty() {
        line("nothing was damaged: the broker can also use the old directory".to_owned())?;
    } else if !salvaged.is_whole() {
        line("lost:".to_owned())?;
        for text in losses(&salvaged) {
            line(format!("  {text}"))?;
        }
        line("acknowledged jobs may reappear".to_owned())?;
        line("lock tokens may be issued again".to_owned())?;
        line("users and API keys, or their deletion, may be lost: check them".to_owned())?;
        line("if API keys were required, start with --auth-enabled true".to_owned())?;
    }
    for text in other_groups(&salvaged) {
        line(text)?;
    }
    if !salvaged.absent_queues.is_empty() {
        line(
            "those queues are empty; copy groups/N from another node, and salvage again".to_owned(),
        )?;
    }
    line("the old directory was not changed".to_owned())?;
    out.flush()?;
    Ok(ExitCode::SUCCESS)
}
