//! Once all messages are gone, no queue keeps a receipt for a dead letter or a redriven message.
//!
//! Source: `docs/development/adr/0026-letters-and-receipts.md`.

use crate::failure::{Check, ensure};

pub(crate) const NAME: &str = "receipts end with their letters";

/// Several checks at the longest pause.
const WAIT_MS_MAX: u64 = 20_000;

pub(crate) fn while_some_remain(receipts: usize, waited_ms: u64) -> Check {
    ensure(waited_ms < WAIT_MS_MAX, NAME, || {
        format!("{receipts} receipts remain {waited_ms} ms after the queues were drained")
    })
}
