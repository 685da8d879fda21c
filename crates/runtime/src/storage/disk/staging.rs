//! Copies large direct writes into one huge page (ADR-0004).
//!
//! The device gets a separate buffer for each small page of a write, and a virtual disk spends more
//! time on those than the copy takes.

use std::{fs::File, io, os::unix::fs::FileExt, sync::LazyLock};

use memmap2::MmapMut;
use parking_lot::Mutex;

use crate::host::platform;

const HUGE_PAGE_BYTES: usize = 2 << 20;
/// A broker that writes no more than this at once never allocates the page.
const UNSTAGED_BYTES_MAX: usize = 64 << 10;

static PAGE: LazyLock<Mutex<Option<(MmapMut, usize)>>> =
    LazyLock::new(|| Mutex::new(platform::map_huge_page(HUGE_PAGE_BYTES)));

/// Like `pwrite`, this may write only the first part of `bytes`.
pub(super) fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<usize> {
    let part = bytes.get(..HUGE_PAGE_BYTES).unwrap_or(bytes);
    // No thread waits for the write of another.
    if part.len() > UNSTAGED_BYTES_MAX
        && let Some((map, start)) = PAGE.try_lock().as_deref_mut().and_then(Option::as_mut)
        && let Some(copy) = map.get_mut(*start..*start + part.len())
    {
        copy.copy_from_slice(part);
        return file.write_at(copy, offset);
    }
    file.write_at(bytes, offset)
}
