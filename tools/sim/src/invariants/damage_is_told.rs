//! Disk corruption either fails recovery or affects no needed data. It is never treated as missing
//! data.
//!
//! Source: `docs/development/formats/log.md`, "Errors".

use tanda_model::MessageStatus;
use tanda_node::OpenError;

use crate::failure::{Check, ensure};
use crate::history::History;
use crate::invariants::one_place::must_exist;
use crate::world::Locations;

pub(crate) const NAME: &str = "damage is told";

/// Corruption must not be reported as an I/O error.
pub(crate) fn on_refused(error: &OpenError) -> Check {
    let is_disk = matches!(error, OpenError::Log(tanda_wal::OpenError::Disk(_)));
    ensure(!is_disk, NAME, || {
        format!("corruption was reported as an I/O error: {error}")
    })
}

/// If the node opens despite the damage, no message may be missing.
pub(crate) fn when_opened(
    history: &History,
    locations: &Locations,
    file: &str,
    offset: usize,
) -> Check {
    for (id, [main, dead_letters]) in locations {
        let exists = *main != MessageStatus::Unknown || *dead_letters != MessageStatus::Unknown;
        let message = history.message(*id)?;
        ensure(exists || !must_exist(history, *id), NAME, || {
            format!(
                "a bit of {file} flipped at {offset}; the node started without an error, and \
                 {id:032x} (message {}) is missing",
                message.tag
            )
        })?;
    }
    Ok(())
}
