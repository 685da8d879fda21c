//! Prints the messages that a change of policies would remove.

use tanda_api::policy::PolicyDryRun;
use tanda_text::counted;

use crate::{failure::Failure, output::Output};

pub(crate) fn print(out: &mut Output, found: &PolicyDryRun) -> Result<(), Failure> {
    for loss in &found.losses {
        out.line(&loss.description)?;
    }
    if found.hidden_queues > 0 {
        let queues = counted(found.hidden_queues, "queue");
        out.line(format_args!(
            "{queues} that you may not see could lose messages"
        ))?;
    } else if found.losses.is_empty() {
        out.line("no queue would lose messages")?;
    }
    Ok(())
}
