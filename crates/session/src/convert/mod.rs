//! Converts messages between protocols.
//!
//! Conversion happens on delivery and never changes the body.

mod added_headers;
pub(crate) mod to_amaquet;
mod to_amqp;
mod to_fila;
mod to_fire;

#[cfg(test)]
mod dead_letter_tests;
#[cfg(test)]
mod republish_tests;
#[cfg(test)]
mod tests;

pub use added_headers::AddedHeaders;
pub(crate) use to_amqp::{Message, Scratch, keeps_properties, to_amqp};
pub(crate) use to_fila::{fila_parts, keeps_content, to_fila};
pub(crate) use to_fire::{FireForm, FireScratch, fire_form, to_fire};

use tanda_wire::firemq::frame::FrameTooLarge;
use tanda_wire::mapping::MapError;

/// A message exceeds the recipient's frame size or cannot be represented in its protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Oversized;

impl From<MapError> for Oversized {
    fn from(_: MapError) -> Self {
        Self
    }
}

impl From<FrameTooLarge> for Oversized {
    fn from(_: FrameTooLarge) -> Self {
        Self
    }
}
