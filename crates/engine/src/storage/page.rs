//! The page format (docs/development/formats/pages.md): the header of all pages, and the entries of
//! lane pages.
//!
//! The page file adds a checksum; this module checks only that a page is the expected one.

use tanda_model::{Lsn, MessageId, QueueId};

const MAGIC: [u8; 4] = *b"TDPG";
pub(crate) const HEAD: usize = 24;
const ENTRY: usize = 52;

/// What fits into one block of the page file.
const BLOCK_BYTES: usize = 4088;

/// The maximum size of a page, if lane pages have `messages` entries.
#[must_use]
pub const fn page_bytes(messages: u32) -> usize {
    let bytes = HEAD + messages as usize * ENTRY;
    if bytes > BLOCK_BYTES {
        bytes
    } else {
        BLOCK_BYTES
    }
}

/// What the messages of a page wait for. All but `Lane` are *mixed pages*, whose messages may
/// belong to any lanes of the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum PageKind {
    /// Consecutive ready messages of one lane.
    Lane = 0,
    Ready = 1,
    Delayed = 2,
    /// Messages behind the heads of their ordering groups.
    Behind = 3,
}

impl PageKind {
    pub(crate) const fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            0 => Self::Lane,
            1 => Self::Ready,
            2 => Self::Delayed,
            3 => Self::Behind,
            _ => return None,
        })
    }
}

/// A page header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PageHead {
    pub(crate) kind: PageKind,
    pub(crate) id: u64,
    pub(crate) queue: QueueId,
    pub(crate) count: u32,
}

/// One message in a page.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PagedMessage {
    pub(crate) position: u64,
    pub(crate) id: MessageId,
    pub(crate) at: Lsn,
    pub(crate) len: u32,
    pub(crate) weight: u32,
    pub(crate) deliveries: u32,
    pub(crate) failures: u32,
    pub(crate) redrives: u16,
    pub(crate) flags: u8,
}

/// Starts a page in `out`, replacing its contents; `count` messages must follow.
pub(crate) fn begin_page(out: &mut Vec<u8>, head: PageHead) {
    out.clear();
    out.extend_from_slice(&MAGIC);
    let version = if head.kind == PageKind::Lane { 1 } else { 2 };
    out.extend_from_slice(&[0, version, head.kind as u8, 0]);
    out.extend_from_slice(&head.id.to_be_bytes());
    out.extend_from_slice(&head.queue.0.to_be_bytes());
    out.extend_from_slice(&head.count.to_be_bytes());
}

/// Appends one message to a page.
pub(crate) fn put_paged(out: &mut Vec<u8>, it: &PagedMessage) {
    let mut bytes = [0; ENTRY];
    let mut rest = bytes.as_mut_slice();
    put(&mut rest, it.position.to_be_bytes());
    put(&mut rest, it.id.to_bytes());
    put(&mut rest, it.at.0.to_be_bytes());
    put(&mut rest, it.len.to_be_bytes());
    put(&mut rest, it.weight.to_be_bytes());
    put(&mut rest, it.deliveries.to_be_bytes());
    put(&mut rest, it.failures.to_be_bytes());
    put(&mut rest, it.redrives.to_be_bytes());
    put(&mut rest, [it.flags]);
    out.extend_from_slice(&bytes);
}

/// Writes the next `N` bytes. The fields always fit the entry.
fn put<const N: usize>(rest: &mut &mut [u8], field: [u8; N]) {
    if let Some((to, after)) = core::mem::take(rest).split_first_chunk_mut() {
        *to = field;
        *rest = after;
    }
}

/// What follows the header; `None` if the header is not `head`.
pub(crate) fn page_body(page: &[u8], head: PageHead) -> Option<&[u8]> {
    let mut expected = Vec::with_capacity(HEAD);
    begin_page(&mut expected, head);
    page.strip_prefix(expected.as_slice())
}

/// Decodes a lane page; `None` if it does not match `head` or is truncated.
pub(crate) fn read_page(page: &[u8], head: PageHead) -> Option<impl Iterator<Item = PagedMessage>> {
    let entries = page_body(page, head)?.get(..(head.count as usize).checked_mul(ENTRY)?)?;
    Some(entries.as_chunks::<ENTRY>().0.iter().map(paged_message))
}

fn paged_message(bytes: &[u8; ENTRY]) -> PagedMessage {
    let mut rest = bytes.as_slice();
    PagedMessage {
        position: u64::from_be_bytes(field(&mut rest)),
        id: MessageId::from_bytes(field(&mut rest)),
        at: Lsn(u64::from_be_bytes(field(&mut rest))),
        len: u32::from_be_bytes(field(&mut rest)),
        weight: u32::from_be_bytes(field(&mut rest)),
        deliveries: u32::from_be_bytes(field(&mut rest)),
        failures: u32::from_be_bytes(field(&mut rest)),
        redrives: u16::from_be_bytes(field(&mut rest)),
        flags: u8::from_be_bytes(field(&mut rest)),
    }
}

/// Reads the next `N` bytes. The fields always fit the entry.
fn field<const N: usize>(rest: &mut &[u8]) -> [u8; N] {
    let (field, after) = rest.split_first_chunk().unwrap_or((&[0; N], &[]));
    *rest = after;
    *field
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_reads_back_and_another_does_not() {
        let head = PageHead {
            kind: PageKind::Lane,
            id: 77,
            queue: QueueId(3),
            count: 2,
        };
        let messages = [1, 2].map(|n| PagedMessage {
            position: n << 40,
            id: MessageId(u128::from(n) << 100 | 5),
            at: Lsn(u64::MAX - n),
            len: 0x0102_0304,
            weight: 9,
            deliveries: 8,
            failures: 7,
            redrives: 0x0506,
            flags: 3,
        });
        let mut page = Vec::new();
        begin_page(&mut page, head);
        for message in &messages {
            put_paged(&mut page, message);
        }
        assert_eq!(page.len(), HEAD + 2 * ENTRY);
        let read: Vec<_> = read_page(&page, head).unwrap().collect();
        assert_eq!(read, messages);
        for other in [
            PageHead { id: 78, ..head },
            PageHead {
                queue: QueueId(4),
                ..head
            },
            PageHead { count: 1, ..head },
        ] {
            assert!(read_page(&page, other).is_none(), "{other:?}");
        }
        page.truncate(page.len() - 1);
        assert!(read_page(&page, head).is_none());
    }
}
