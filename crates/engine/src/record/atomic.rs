//! The `Atomic` record, which contains records that take effect together.

use crate::Lsn;

/// The bit of a position that says that it is the distance from the beginning of the `Atomic`
/// record that it is in. The log's own positions, and those of cold segments, never have it.
pub(crate) const RELATIVE: u64 = 1 << 62;

/// Bytes of a record's header, and of the length before each record within.
pub(crate) const HEADER: usize = 26;

pub(crate) const LENGTH: usize = 4;

/// Whether a position is the distance from the beginning of an `Atomic` record.
pub(crate) const fn is_relative(at: Lsn) -> bool {
    at.0 & RELATIVE != 0 && at.0 >> 63 == 0
}

/// The position that a relative one means in an `Atomic` record at `base`.
pub(crate) const fn absolute(at: Lsn, base: Lsn) -> Lsn {
    Lsn(base.0.saturating_add(at.0 & !RELATIVE))
}

/// The records in the rest of an `Atomic` record, each with its offset in it.
pub(crate) fn records_in(
    record: &[u8],
) -> impl Iterator<Item = Result<(usize, &[u8]), crate::ReplayError>> {
    let mut at = HEADER;
    core::iter::from_fn(move || {
        let rest = record.get(at..).filter(|rest| !rest.is_empty())?;
        let next = rest
            .split_first_chunk::<LENGTH>()
            .and_then(|(len, rest)| rest.get(..usize::try_from(u32::from_be_bytes(*len)).ok()?));
        let Some(next) = next else {
            let problem = format!(
                "an atomic record of {} bytes ends within a record at byte {at}",
                record.len()
            );
            at = record.len();
            return Some(Err(crate::ReplayError { problem }));
        };
        let start = at + LENGTH;
        at = start + next.len();
        Some(Ok((start, next)))
    })
}
