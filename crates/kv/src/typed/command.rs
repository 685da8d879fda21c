//! The commands of the published dialect, as the store executes them.

use serde::{Deserialize, Serialize};
use tanda_base::Millis;

use super::{Argument, Arguments, DataType, is_read};
use crate::datum::Datum;
use crate::op::{KeyScan, texts_bytes};

/// A command. `F` is the caller's [`crate::KeyFilter`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command<F> {
    /// A command on one name.
    Key {
        /// The name of a key, or else of a queue or an exchange.
        key: Box<str>,
        /// What to do with it.
        action: Action,
    },
    /// Deletes keys. Reply: `Deleted`.
    Delete(Vec<Box<str>>),
    /// Lists keys and declared objects. An invalid cursor restarts. Reply: `Scanned`.
    Scan {
        /// The beginning of the names.
        prefix: Box<str>,
        /// The position and the limit.
        scan: KeyScan<F>,
    },
    /// A step of the upload of a blob.
    Upload {
        /// The upload's ID.
        id: Box<str>,
        /// The caller, who must be allowed to write the upload's key.
        caller: F,
        /// Identifies the caller's connection in the whole cluster.
        connection: u128,
        /// The step.
        step: UploadStep,
    },
}

/// What a command does with one name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Reads a key or one of its properties.
    Inspect(Inspection),
    /// Creates or replaces a key. For an object, the reply is `Object`: if that has no ID, the
    /// caller creates it and repeats the command.
    Put {
        /// The new content.
        content: Content,
        /// The new expiry.
        expiry: Expiry,
        /// What the name must refer to now.
        precondition: Precondition,
        /// The caller's rights on the name.
        rights: Rights,
    },
    /// Sets or removes the expiry.
    Expire(Expiry),
    /// Runs an operation of the key's type.
    Operate {
        /// The operation's name, in upper case.
        operation: Box<str>,
        /// Its arguments.
        arguments: Arguments,
        /// The caller's rights on the name.
        rights: Rights,
        /// How long the operation may wait.
        wait_ms: u64,
    },
    /// Records the lease of a message of a reliable queue, so that any client can settle it.
    Claim(Claim),
    /// Removes a claim whose lease has ended, unless the message has been claimed again.
    EndClaim(Claim),
}

/// A read of a whole key or of one of its properties.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the variants are the commands of these names")]
pub enum Inspection {
    Get,
    Exists,
    Type,
    Ttl,
    Memory,
    BlobRead { offset: u64, length: u64 },
}

/// The content of a new key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Content {
    /// A value.
    Value(Datum),
    /// What CREATE builds from these options.
    New(DataType, Arguments),
}

/// When a key expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiry {
    /// The key does not expire.
    Never,
    /// This many milliseconds from now.
    After(u64),
    /// At this time. A past time deletes the key.
    At(Millis),
}

/// The conditions of a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Precondition {
    /// The key must not exist.
    pub if_absent: bool,
    /// The key must exist.
    pub if_present: bool,
    /// The key must have this version.
    pub if_version: Option<u64>,
}

/// A permission on a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the variants are the grants of these names")]
pub enum Right {
    Consume,
    Produce,
    Admin,
}

/// A caller's permissions on a name. Which one a command needs may depend on the key's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are the grants of these names")]
pub struct Rights {
    pub consume: bool,
    pub produce: bool,
    pub admin: bool,
}

/// A leased message of a reliable queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The ID that its producer chose.
    pub id: Box<str>,
    /// The broker's ID.
    pub message: u128,
    /// When the lease ends.
    pub until: Millis,
}

/// A step of an upload.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum UploadStep {
    /// Starts the upload.
    Begin {
        /// The key that the blob will have.
        key: Box<str>,
        /// The blob's size.
        total_bytes: u64,
        /// The key's expiry, counted from now.
        expiry: Expiry,
        /// Checked when the upload is committed.
        precondition: Precondition,
        /// Only the same connection may continue.
        is_scoped: bool,
    },
    /// Adds the bytes at this offset.
    Chunk(u64, Datum),
    /// Stores the blob.
    Commit,
    /// Drops the upload.
    Abort,
    /// Drops the upload if it is scoped to the connection, which has closed.
    Disconnect,
}

/// A queue or an exchange in which a command continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// Its type.
    pub data_type: DataType,
    /// Its ID; 0 if it must be created.
    pub id: u64,
    /// What the store adds for this command.
    pub detail: Detail,
}

/// The result of the store's part of a command on an [`Object`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Detail {
    /// The store has nothing to add.
    None,
    /// This command was the first to mark the object.
    Marked,
    /// The sequence number for a new delayed message.
    Sequence(u64),
    /// The preferred or oldest claim with the ID in a settlement.
    Claim(Claim),
    /// The search for a claim has reached its limit. Repeating the command continues it.
    Unfinished,
}

impl Claim {
    pub(super) const PREFERRED: &str = "preferred_message";

    /// Lets a settlement choose this message among those with its ID. The choice is an argument, so
    /// that a leader of an earlier release ignores it.
    pub fn prefer(arguments: &mut Arguments, message: u128) {
        let message = Argument::Text(format!("{message:032x}").into());
        arguments.0.push((Self::PREFERRED.into(), message));
    }
}

impl Object {
    /// The version of every object. Other protocols change one without the store.
    pub const VERSION: u64 = 1;
}

impl Rights {
    /// Whether `right` is one of them.
    #[must_use]
    pub const fn has(self, right: Right) -> bool {
        match right {
            Right::Consume => self.consume,
            Right::Produce => self.produce,
            Right::Admin => self.admin,
        }
    }

    pub(super) fn require(self, right: Right, key: &str) -> Result<(), crate::KvError> {
        match self.has(right) {
            true => Ok(()),
            false => Err(crate::KvError::Forbidden(right, key.into())),
        }
    }
}

impl<F> Command<F> {
    /// Whether the command changes nothing.
    #[must_use]
    pub fn is_read(&self) -> bool {
        match self {
            Self::Key { action, .. } => match action {
                Action::Inspect(_) => true,
                Action::Operate { operation, .. } => is_read(operation),
                Action::Put { .. } | Action::Expire(_) | Action::Claim(_) | Action::EndClaim(_) => {
                    false
                }
            },
            Self::Scan { .. } => true,
            Self::Delete(_) | Self::Upload { .. } => false,
        }
    }

    /// Whether the command may wait.
    #[must_use]
    pub const fn may_wait(&self) -> bool {
        let Self::Key { action, .. } = self else {
            return false;
        };
        matches!(action, Action::Operate { wait_ms: 1.., .. })
    }

    /// How long the command may wait.
    pub const fn wait_ms_mut(&mut self) -> Option<&mut u64> {
        if let Self::Key { action, .. } = self
            && let Action::Operate { wait_ms, .. } = action
        {
            return Some(wait_ms);
        }
        None
    }

    /// The name, if the command has exactly one.
    #[must_use]
    pub fn key(&self) -> Option<&str> {
        match self {
            Self::Key { key, .. } => Some(key),
            Self::Delete(_) | Self::Scan { .. } | Self::Upload { .. } => None,
        }
    }

    pub(crate) fn weight_bytes(&self) -> usize {
        let payload = match self {
            Self::Key { key, action } => key.len() + action.weight_bytes(),
            Self::Delete(keys) => texts_bytes(keys),
            Self::Upload {
                step: UploadStep::Chunk(_, data),
                ..
            } => data.memory_bytes(),
            Self::Scan { .. } | Self::Upload { .. } => 0,
        };
        size_of::<Self>() + payload
    }
}

impl Action {
    fn weight_bytes(&self) -> usize {
        match self {
            Self::Put { content, .. } => match content {
                Content::Value(datum) => datum.memory_bytes(),
                Content::New(_, options) => options.memory_bytes(),
            },
            Self::Operate { arguments, .. } => arguments.memory_bytes(),
            Self::Claim(claim) | Self::EndClaim(claim) => claim.id.len(),
            Self::Inspect(_) | Self::Expire(_) => 0,
        }
    }
}
