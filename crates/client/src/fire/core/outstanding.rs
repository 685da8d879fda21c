//! Unconfirmed publishes, by sequence number (`confirm`).

use std::collections::VecDeque;

use super::received::Returned;

#[derive(Debug)]
struct Unconfirmed<C> {
    /// `None` once rejected; a later `upto` may still cover it.
    context: Option<C>,
    returned: Option<Box<Returned>>,
}

/// A connection's publishes, starting at the oldest unconfirmed one.
#[derive(Debug)]
pub(super) struct Outstanding<C> {
    /// In sequence order, without gaps.
    entries: VecDeque<Unconfirmed<C>>,
    /// The sequence number of the first entry, or the next one to assign if there is none.
    first_seq: u64,
}

impl<C> Outstanding<C> {
    pub(super) const fn new() -> Self {
        Self {
            entries: VecDeque::new(),
            first_seq: 1,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn next_seq(&self) -> u64 {
        self.first_seq + self.entries.len() as u64
    }

    /// Records the publish with [`next_seq`](Self::next_seq).
    pub(super) fn push(&mut self, context: C) {
        self.entries.push_back(Unconfirmed {
            context: Some(context),
            returned: None,
        });
    }

    /// Stores a returned message until its confirm. Returns `false` for an unknown publish.
    pub(super) fn on_returned(&mut self, seq: u64, returned: Box<Returned>) -> bool {
        let Some(entry) = self.entry(seq) else {
            return false;
        };
        entry.returned = Some(returned);
        true
    }

    /// Takes a rejected publish.
    pub(super) fn reject(&mut self, seq: u64) -> Option<C> {
        let context = self.entry(seq)?.context.take();
        self.drop_settled();
        context
    }

    /// Whether `seq` has been assigned.
    pub(super) fn was_assigned(&self, seq: u64) -> bool {
        seq < self.next_seq()
    }

    /// Takes the oldest publish if its number is at most `seq`, skipping rejected ones.
    pub(super) fn confirm_next(&mut self, seq: u64) -> Option<(C, Option<Box<Returned>>)> {
        while self.first_seq <= seq {
            let entry = self.entries.pop_front()?;
            self.first_seq += 1;
            if let Some(context) = entry.context {
                return Some((context, entry.returned));
            }
        }
        None
    }

    /// The contexts of pending publishes, oldest first.
    pub(super) fn into_contexts(self) -> impl Iterator<Item = C> {
        self.entries.into_iter().filter_map(|entry| entry.context)
    }

    fn entry(&mut self, seq: u64) -> Option<&mut Unconfirmed<C>> {
        let at = seq.checked_sub(self.first_seq)?;
        self.entries.get_mut(usize::try_from(at).ok()?)
    }

    /// Drops rejected publishes at the front, since no `upto` may ever cover them.
    fn drop_settled(&mut self) {
        while self
            .entries
            .front()
            .is_some_and(|entry| entry.context.is_none())
        {
            self.entries.pop_front();
            self.first_seq += 1;
        }
    }
}
