//! The error of a queue update, and its encoding between nodes.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::settings::QueueDefinition;

/// Why a queue was not changed. Nodes send the last two variants as `InvalidSetting`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum UpdateQueueError {
    /// The queue does not exist.
    NotFound,
    /// Retired.
    ReservedName,
    /// A setting has an invalid value.
    InvalidSetting {
        /// The setting's name.
        setting: String,
        /// What is wrong and what is allowed.
        problem: String,
    },
    /// The engine has no script host.
    ScriptsUnsupported,
    /// A script is invalid.
    ScriptRefused {
        /// The script, the location and the error.
        problem: String,
    },
    /// The disk is full.
    Storage,
    /// The queue is exclusive to another connection.
    #[serde(skip)]
    Exclusive,
    /// The setting cannot be changed on an automatic dead-letter queue.
    #[serde(skip)]
    SourceOnly {
        /// The setting's name.
        setting: String,
        /// What is wrong and what to do. It ends with [`QueueDefinition::SOURCE_ONLY`].
        problem: String,
    },
}

/// The `setting` with which `Exclusive` is sent. It names no real setting.
const EXCLUSIVE_SETTING: &str = "exclusive";

impl UpdateQueueError {
    /// The text of [`Self::Exclusive`].
    pub const EXCLUSIVE: &str = "the queue is exclusive to another connection";
}

impl Serialize for UpdateQueueError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (setting, problem) = match self {
            Self::Exclusive => (EXCLUSIVE_SETTING.to_owned(), Self::EXCLUSIVE.to_owned()),
            Self::SourceOnly { setting, problem } => (setting.clone(), problem.clone()),
            Self::NotFound
            | Self::ReservedName
            | Self::InvalidSetting { .. }
            | Self::ScriptsUnsupported
            | Self::ScriptRefused { .. }
            | Self::Storage => return Self::serialize(self, serializer),
        };
        Self::serialize(&Self::InvalidSetting { setting, problem }, serializer)
    }
}

impl<'de> Deserialize<'de> for UpdateQueueError {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let error = Self::deserialize(deserializer)?;
        let Self::InvalidSetting { setting, problem } = error else {
            return Ok(error);
        };
        Ok(if setting == EXCLUSIVE_SETTING {
            Self::Exclusive
        } else if problem.ends_with(QueueDefinition::SOURCE_ONLY) {
            Self::SourceOnly { setting, problem }
        } else {
            Self::InvalidSetting { setting, problem }
        })
    }
}
