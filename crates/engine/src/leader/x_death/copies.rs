//! Bounds the dead letters that one message can cause without consumer involvement.
//!
//! Cycle detection ends each path through the queues, but a fanout over n queues that dead-letter
//! to it has n! paths. Each dead letter therefore carries a copy count and stops multiplying at a
//! limit. A rejection resets the count, since it costs the client a request.

use tanda_model::Content;
use tanda_model::content::claims::PRIORITY;
use tanda_model::content::{bcc, put_attributes};
use tanda_model::dead_letter::cause::StoredCause;
use tanda_model::dead_letter::x_death::authorship::{Authorship, OWN_DEATHS};

/// Maximum number of copies that may be dead-lettered again.
const COPIES_MAX: usize = 10_000;
/// The limit on a route that leads back to a queue in the message's history.
const CYCLE_COPIES_MAX: u16 = 100;
/// Maximum consecutive dead-letterings without a rejection; each one grows the headers.
const DEATHS_MAX: usize = 100;

/// The number of copies of a dead-lettered message. Only copies in queues with a dead-letter
/// exchange count, since the others cannot multiply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Copies(u16);

/// One step of a dead letter through its exchange.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hop {
    /// Target queues that have a dead-letter exchange of their own.
    pub(crate) forwarders: usize,
    /// The route also includes a queue that cycle detection excluded.
    pub(crate) is_cyclic: bool,
    /// Dead-letterings since the last rejection.
    pub(crate) deaths: usize,
}

impl Copies {
    pub(crate) const ONE: Self = Self(1);

    /// The count of a stored message; `None` when the broker has never dead-lettered it.
    pub(super) fn of(content: Content<'_>) -> Option<Self> {
        Some(match *content.attribute(b"")? {
            [_, high, low] => Self(u16::from_be_bytes([high, low])),
            // A dead letter stored without a count may be a part of a runaway cycle.
            _ => Self(CYCLE_COPIES_MAX),
        })
    }

    /// The count after `hop`; `None` when its forwarders must not get the dead letter.
    pub(crate) fn after(self, hop: Hop) -> Option<Self> {
        let copies = usize::from(self.0).saturating_mul(hop.forwarders.max(1));
        let max = match hop.is_cyclic {
            true => usize::from(CYCLE_COPIES_MAX),
            false => COPIES_MAX,
        };
        // The first fanout costs no more than a publish to the same exchange. In a cycle it is
        // limited too, since that publish gives every queue a first fanout of its own.
        let is_first = self == Self::ONE && !hop.is_cyclic;
        let is_bounded = is_first || hop.forwarders <= 1 || copies <= max;
        let is_allowed = hop.forwarders == 0 || (is_bounded && hop.deaths < DEATHS_MAX);
        is_allowed.then(|| Self(u16::try_from(copies).unwrap_or(u16::MAX)))
    }

    /// The attributes that follow a dead letter's content. They also show that the broker wrote
    /// the history in its headers, and consumers never see them.
    pub(crate) fn attributes(
        self,
        cause: Option<&[u8]>,
        priority: u8,
        authorship: Authorship,
        bcc_keys: &[String],
    ) -> Vec<u8> {
        let priority = (priority > 0).then_some((PRIORITY, core::slice::from_ref(&priority)));
        let [high, low] = self.0.to_be_bytes();
        let marker = [(&b""[..], &[b'd', high, low][..])];
        let cause = cause.map(StoredCause::routed).into_iter().flatten();
        let own = authorship.encode();
        let own = own.as_ref().map(|it| (OWN_DEATHS, &it[..]));
        let keys = bcc_keys.iter().map(|it| (bcc::NAME, it.as_bytes()));
        let pairs = marker.into_iter().chain(priority).chain(own).chain(keys);
        let mut out = Vec::new();
        put_attributes(&mut out, pairs.chain(cause));
        out
    }
}

/// Whether these are the attributes of a dead letter: no script can set an empty name.
pub(crate) fn marks_dead_letter(attributes: &[u8]) -> bool {
    matches!(attributes, [_, _, 0, 0, ..])
}

/// Whether these are the attributes of a dead letter that is one of several copies.
pub(crate) fn marks_one_of_several(attributes: &[u8]) -> bool {
    matches!(*attributes, [_, _, 0, 0, 0, 3, b'd', high, low, ..] if high > 0 || low > 1)
}
