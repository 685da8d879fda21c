//! The arguments of a `list` command that has none of its own.

use clap::Args;

use crate::{connect::TargetArgs, output::Selection};

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    pub(crate) selection: Selection,
    #[command(flatten)]
    pub(crate) target: TargetArgs,
}
