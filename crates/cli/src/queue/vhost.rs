//! `--vhost` of the commands on queues.

use clap::Args;

#[derive(Args, Debug)]
pub(super) struct VhostArgs {
    /// The queue's virtual host [default: the one that Fila serves, usually /]
    #[arg(long, value_name = "VHOST")]
    vhost: Option<String>,
}

impl VhostArgs {
    /// `None`: the one that Fila serves.
    pub(super) fn name(&self) -> Option<&str> {
        self.vhost.as_deref()
    }
}
