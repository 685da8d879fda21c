//! The data types and commands of the published Amaquet dialect.
//!
//! Each [`DataType`] is one of the store's seven kinds plus a `Declaration`, so that logging,
//! snapshots and memory accounting need no code per type. The session parses a [`Command`] and
//! writes the resulting [`Document`] as JSON.
//!
//! Three types are the broker's own queues and exchanges, called *objects* here. The store only
//! resolves their names, and keeps a hidden *marker* key for what an object does not record itself.

mod arguments;
mod command;
mod data_type;
pub mod declaration;
mod document;
mod keys;
pub(crate) mod operations;
mod target;
pub mod text;
mod uploads;

use tanda_base::{ReplyTo, VhostId};

pub use arguments::{Argument, Arguments, TEXT_BYTES_MAX};
pub use command::{
    Action, Claim, Command, Content, Detail, Expiry, Inspection, Object, Precondition, Right,
    Rights, UploadStep,
};
pub use data_type::{DataType, is_read};
pub(crate) use declaration::{Declaration, Lease, Namespace, State};
pub use document::{Document, Token};

use crate::commands::ReplyBudget;
use crate::keyspace::{Keyspace, Step};
use crate::op::{KeyFilter, KvError, KvReply};

/// The broker's queues and topic exchanges.
pub trait Objects {
    /// The type and ID of the queue, or else the topic exchange, with this name. Every queue is
    /// reported as a reliable queue.
    fn find(&self, vhost: VhostId, name: &str) -> Option<(DataType, u64)>;

    /// The channels of an exchange with the number of their subscriptions.
    fn channels(&self, exchange: u64) -> Vec<(&str, u64)>;

    /// How many messages an exchange has received, and how many events it has delivered and
    /// dropped.
    fn totals(&self, exchange: u64) -> [u64; 3];
}

/// The result of a command; `None` if it waits.
type Done = Result<Option<KvReply>, KvError>;

pub(crate) fn execute<F: KeyFilter>(
    space: &mut Keyspace,
    step: &mut Step<'_>,
    reply: ReplyTo,
    command: Command<F>,
    budget: ReplyBudget,
) -> Done {
    let mut keys = keys::Keys {
        space,
        step,
        budget,
    };
    match command {
        Command::Key { key, action } => keys.run(&key, action, reply),
        Command::Delete(names) => Ok(Some(keys.delete(names))),
        Command::Scan { prefix, scan } => keys.scan(&prefix, scan).map(Some),
        Command::Upload {
            id,
            caller,
            connection,
            step,
        } => uploads::Uploads {
            keys,
            id: &id,
            caller: &caller,
            connection,
        }
        .run(step),
    }
}

fn done(result: impl Into<Document>) -> Done {
    Ok(Some(KvReply::Document(result.into())))
}

fn invalid<T>(problem: impl Into<String>) -> Result<T, KvError> {
    Err(KvError::Invalid(problem.into()))
}
