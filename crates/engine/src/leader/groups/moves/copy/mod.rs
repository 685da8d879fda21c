//! Copies a queue to another group while its source serves it
//! ([ADR 20](../../../../../../../docs/development/adr/0020-copy-before-pause.md)).

mod chunk;
pub(crate) mod pace;
mod reader;
pub(crate) mod source;
pub(crate) mod target;
mod updates;
pub(crate) mod window;

/// One group's work on the messages of moving queues.
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    pub(crate) outgoing: source::OutgoingCopies,
    pub(crate) incoming: target::IncomingCopies,
    pub(crate) discarder: super::discard::Discarder,
}
