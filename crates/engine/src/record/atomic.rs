//! The `Atomic` record, which contains records that take effect together.

use tanda_model::Lsn;

/// Marks a position as an offset within an `Atomic` record. Never set in log or cold segment
/// positions.
pub(crate) const RELATIVE: u64 = 1 << 62;

/// Sizes of a record header and of the length prefix of a nested record.
pub(crate) const HEADER: usize = 26;

pub(crate) const LENGTH: usize = 4;

/// Whether a position is an offset within an `Atomic` record.
pub(crate) const fn is_relative(at: Lsn) -> bool {
    at.0 & RELATIVE != 0 && at.0 >> 63 == 0
}

/// Resolves a relative position in the `Atomic` record at `base`.
pub(crate) const fn absolute(at: Lsn, base: Lsn) -> Lsn {
    Lsn(base.0.saturating_add(at.0 & !RELATIVE))
}

/// Iterates over the records nested in an `Atomic` record, with their offsets.
pub(crate) fn records_in(
    record: &[u8],
) -> impl Iterator<Item = Result<(usize, &[u8]), tanda_model::ReplayError>> {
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
            return Some(Err(tanda_model::ReplayError { problem }));
        };
        let start = at + LENGTH;
        at = start + next.len();
        Some(Ok((start, next)))
    })
}
