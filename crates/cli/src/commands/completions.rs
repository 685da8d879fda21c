//! `tanda completions`.

use clap::Args;
use clap_complete::Shell;

use crate::{failure::Failure, output::Output};

const AFTER_HELP: &str = "\
Examples:
  source <(tanda completions bash)
  tanda completions fish > ~/.config/fish/completions/tanda.fish";

#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct CompletionsArgs {
    /// The shell that reads the script.
    shell: Shell,
}

pub(crate) fn run(args: &CompletionsArgs, mut command: clap::Command) -> Result<(), Failure> {
    // The generator panics if a write fails, as it does on a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, "tanda", &mut script);
    let mut out = Output::new();
    out.payload(script.trim_ascii_end())?;
    out.flush()
}
