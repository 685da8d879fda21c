//! The Lua scripts of a queue, read from files.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use tanda_api::{
    Field,
    queue::{CheckScripts, ScriptsChecked},
};
use tanda_client::admin::{QueueChanges, QueueSettings, ScriptFailure};
use tanda_client::{ErrorCode, RequestError};

use crate::{failure::Failure, http_client::decode, target::Target};

/// Script options for a new queue.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NewScriptArgs {
    /// Lua file defining on_enqueue, which classifies new messages
    #[arg(long, value_name = "FILE")]
    on_enqueue: Option<PathBuf>,
    /// Lua file defining on_failure, which handles failed deliveries
    #[arg(long, value_name = "FILE")]
    on_failure: Option<PathBuf>,
    /// How to handle a message on which on_enqueue fails. Fixed at creation [default: reject]
    #[arg(long, value_enum)]
    script_failure: Option<OnScriptFailure>,
    /// Failed script runs after which a parked message goes to the dead-letter queue; 0 = never
    #[arg(long, value_name = "N")]
    park_dead_letter_after: Option<u32>,
}

/// Script options for `queue update`.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ScriptChangeArgs {
    /// Lua file defining on_enqueue; parked messages are retried with it
    #[arg(long, value_name = "FILE")]
    on_enqueue: Option<PathBuf>,
    /// Remove the on_enqueue script; parked messages keep the values their senders set
    #[arg(long, conflicts_with = "on_enqueue")]
    remove_on_enqueue: bool,
    /// Lua file defining on_failure
    #[arg(long, value_name = "FILE")]
    on_failure: Option<PathBuf>,
    /// Remove the on_failure script; the retry policy then handles failed deliveries
    #[arg(long, conflicts_with = "on_failure")]
    remove_on_failure: bool,
    /// Failed script runs after which a parked message goes to the dead-letter queue; 0 = never
    #[arg(long, value_name = "N")]
    park_dead_letter_after: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OnScriptFailure {
    /// The sender gets an error and nothing is stored.
    Reject,
    /// The message is stored and waits until the script can classify it.
    Park,
}

impl NewScriptArgs {
    pub(super) fn texts(&self) -> [Option<String>; 2] {
        texts([&self.on_enqueue, &self.on_failure])
    }

    /// Reads the script files into `settings`.
    pub(super) fn apply_to(&self, mut settings: QueueSettings) -> Result<QueueSettings, Failure> {
        if let Some(path) = &self.on_enqueue {
            settings = settings.on_enqueue(read(path)?);
        }
        if let Some(path) = &self.on_failure {
            settings = settings.on_failure(read(path)?);
        }
        if let Some(policy) = self.script_failure {
            settings = settings.script_failure(match policy {
                OnScriptFailure::Reject => ScriptFailure::Reject,
                OnScriptFailure::Park => ScriptFailure::Park,
            });
        }
        if let Some(failures) = self.park_dead_letter_after {
            settings = settings.park_dead_letter_after(failures);
        }
        Ok(settings)
    }
}

impl ScriptChangeArgs {
    pub(super) fn texts(&self) -> [Option<String>; 2] {
        texts([&self.on_enqueue, &self.on_failure])
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Reads the script files into `changes`.
    pub(super) fn apply_to(&self, mut changes: QueueChanges) -> Result<QueueChanges, Failure> {
        if let Some(path) = &self.on_enqueue {
            changes = changes.on_enqueue(read(path)?);
        }
        if self.remove_on_enqueue {
            changes = changes.remove_on_enqueue();
        }
        if let Some(path) = &self.on_failure {
            changes = changes.on_failure(read(path)?);
        }
        if self.remove_on_failure {
            changes = changes.remove_on_failure();
        }
        if let Some(failures) = self.park_dead_letter_after {
            changes = changes.park_dead_letter_after(failures);
        }
        Ok(changes)
    }
}

/// Explains a failed request that sets scripts. Fila reports only that a script is invalid, so this
/// asks the HTTP API, if reachable, for the reason.
pub(super) async fn failed(
    action: String,
    error: &RequestError,
    target: &Target,
    scripts: [Option<String>; 2],
) -> Failure {
    let failure = Failure::request(action, error);
    if error.code() != Some(ErrorCode::LuaCompilationError) {
        return failure;
    }
    let [on_enqueue, on_failure] = scripts.map(|it| it.map_or(Field::Absent, Field::Valid));
    let scripts = CheckScripts {
        on_enqueue,
        on_failure,
    };
    let problem = match target.http() {
        Ok(api) => api.ask("/api/tanda/scripts/check", &scripts).await.ok(),
        Err(_) => None,
    };
    let problem = problem.and_then(|it| decode::<ScriptsChecked>(&it).ok()?.problem);
    match (failure, problem) {
        (Failure::Refused(text), Some(problem)) => Failure::Refused(format!("{text}: {problem}")),
        (failure, _) => failure,
    }
}

/// Reads the given scripts, for [`failed`].
fn texts(paths: [&Option<PathBuf>; 2]) -> [Option<String>; 2] {
    paths.map(|path| path.as_deref().and_then(|path| read(path).ok()))
}

fn read(path: &Path) -> Result<String, Failure> {
    tanda_text::read_file(path)
        .map_err(|error| Failure::io(format!("read the script in {}", path.display()), error))
}
