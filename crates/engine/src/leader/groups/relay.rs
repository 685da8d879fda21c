//! The meta group routes the messages that leave a queue, and passes them to their targets' groups.

use std::collections::BTreeMap;

use tanda_model::call::{Fate, Return, ReturnKind};

use super::departures::fates;
use crate::{AdminReply, GroupReply, ReplyTo};

#[derive(Debug, Default)]
pub(crate) struct Relays {
    open: BTreeMap<u64, Relay>,
    next: u64,
}

impl Relays {
    pub(crate) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// Starts to wait for this many groups, and returns the number of the relay.
    pub(crate) fn open_relay(
        &mut self,
        reply: ReplyTo,
        fates: Vec<Fate>,
        groups_left: usize,
    ) -> u64 {
        let number = self.next;
        self.next += 1;
        self.open.insert(
            number,
            Relay {
                reply,
                fates,
                groups_left,
            },
        );
        number
    }

    /// Returns the reply once every group has answered.
    #[must_use]
    pub(crate) fn on_arrived(
        &mut self,

        number: u64,
        letters: &[usize],
        result: Option<ReturnKind>,
    ) -> Option<(ReplyTo, AdminReply)> {
        let mut relay = self.open.remove(&number)?;
        for (at, fate) in letters.iter().zip(fates(result)) {
            if let Some(known) = relay.fates.get_mut(*at) {
                *known = fate.max(*known);
            }
        }
        relay.groups_left -= 1;
        if relay.groups_left == 0 {
            return Some((relay.reply, relayed(relay.fates)));
        }
        self.open.insert(number, relay);
        None
    }
}

/// A batch of letters that waits for some groups.
#[derive(Debug)]
struct Relay {
    reply: ReplyTo,
    fates: Vec<Fate>,
    groups_left: usize,
}

pub(crate) fn relayed(fates: Vec<Fate>) -> AdminReply {
    GroupReply::Return(Return(ReturnKind::Relayed(fates))).into()
}
