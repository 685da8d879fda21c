//! The meta group collects the outcomes of a batch of letters from their targets' groups.

use std::collections::BTreeMap;

use tanda_model::cluster::call::{Return, ReturnKind};
use tanda_model::dead_letter::letter::Arrival;
use tanda_model::dead_letter::relay::Outcome;
use tanda_model::{GroupReply, QueueId, ReplyTo};

use crate::leader::context::Cx;

#[derive(Debug, Default)]
pub(crate) struct Relays {
    open: BTreeMap<u64, Relay>,
    next: u64,
}

/// A batch of letters that waits for some groups.
#[derive(Debug)]
struct Relay {
    reply: ReplyTo,
    outcomes: Vec<Outcome>,
    groups_left: usize,
}

/// For each arrival in one group, the index of its letter and its target queues.
#[derive(Debug, Default)]
pub(crate) struct Recipients(Vec<(usize, Vec<QueueId>)>);

impl Relays {
    pub(crate) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// Returns the number of the relay.
    pub(crate) fn open(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        outcomes: Vec<Outcome>,
        groups_left: usize,
    ) -> u64 {
        let relay = Relay {
            reply,
            outcomes,
            groups_left,
        };
        self.next += 1;
        self.wait_or_answer(cx, self.next, relay);
        self.next
    }

    pub(crate) fn on_arrived(
        &mut self,
        cx: &mut Cx<'_>,
        number: u64,
        recipients: &Recipients,
        result: Option<ReturnKind>,
    ) {
        if let Some(mut relay) = self.open.remove(&number) {
            recipients.merge(
                ReturnKind::outcomes(result, recipients.0.len()),
                &mut relay.outcomes,
            );
            relay.groups_left -= 1;
            self.wait_or_answer(cx, number, relay);
        }
    }

    fn wait_or_answer(&mut self, cx: &mut Cx<'_>, number: u64, relay: Relay) {
        if relay.groups_left > 0 {
            self.open.insert(number, relay);
        } else {
            let result = ReturnKind::Outcomes(relay.outcomes);
            cx.answer(relay.reply, GroupReply::Return(Return(result)).into());
        }
    }
}

impl Recipients {
    pub(super) fn push(&mut self, letter: usize, arrival: &Arrival) {
        self.0
            .push((letter, arrival.queues.iter().map(|(id, _)| *id).collect()));
    }

    /// Adds the group's answers to the outcomes. A letter without one waits for its queues there.
    pub(super) fn merge(
        &self,
        answers: impl IntoIterator<Item = Option<Outcome>>,
        outcomes: &mut [Outcome],
    ) {
        for ((letter, queues), answer) in self.0.iter().zip(answers) {
            match (outcomes.get_mut(*letter), answer) {
                (Some(outcome), Some(answer)) => outcome.merge(answer),
                (Some(outcome), None) => queues
                    .iter()
                    .for_each(|id| outcome.merge(Outcome::unanswered(*id))),
                (None, _) => {}
            }
        }
    }
}
