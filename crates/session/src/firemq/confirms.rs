//! Publisher confirms.
//!
//! Rejections are sent immediately. Accepted publishes are confirmed cumulatively, once all earlier
//! ones have a result, so a rejection never follows a confirm that covers it.

use std::collections::VecDeque;

use tanda_wire::firemq::ReplyCode;
use tanda_wire::firemq::publish::Confirm;

use super::outbound::{Outbound, clip};

/// Consecutive publishes that the engine answers together.
#[derive(Clone, Copy, Debug)]
struct PublishRange {
    first: u64,
    last: u64,
    is_answered: bool,
    /// The highest accepted sequence number in the run; 0 = none.
    accepted: u64,
}

#[derive(Debug, Default)]
pub(super) struct Confirms {
    /// The last sequence number assigned.
    last_seq: u64,
    /// Runs in order, starting at the first unanswered one.
    runs: VecDeque<PublishRange>,
    /// The highest accepted number whose predecessors all have a result.
    accepted: u64,
    /// The last number confirmed to the peer.
    sent: u64,
}

/// Why a publish is rejected.
#[derive(Debug)]
pub(super) struct Rejection<'a> {
    pub(super) code: ReplyCode,
    pub(super) text: &'a str,
}

impl Confirms {
    /// The sequence number that the next publish must have.
    pub(super) const fn next(&self) -> u64 {
        self.last_seq.saturating_add(1)
    }

    /// Registers the next publish, extending the run that starts at `run` if possible. Returns its
    /// run's first number.
    pub(super) fn give(&mut self, run: Option<u64>) -> u64 {
        self.last_seq = self.next();
        match (run, self.runs.back_mut()) {
            (Some(first), Some(last)) if last.first == first && !last.is_answered => {
                last.last = self.last_seq;
                first
            }
            _ => {
                self.runs.push_back(PublishRange {
                    first: self.last_seq,
                    last: self.last_seq,
                    is_answered: false,
                    accepted: 0,
                });
                self.last_seq
            }
        }
    }

    /// Records the outcomes of the run that starts at `first`, and sends its rejections.
    /// [`Confirms::say`] confirms the rest.
    pub(super) fn answer<'a>(
        &mut self,
        first: u64,
        outcomes: impl Iterator<Item = Result<(), Rejection<'a>>>,
        outbound: &mut Outbound,
    ) {
        let Ok(at) = self.runs.binary_search_by_key(&first, |run| run.first) else {
            return;
        };
        let Some(run) = self.runs.get_mut(at).filter(|run| !run.is_answered) else {
            return;
        };
        run.is_answered = true;
        for (seq, outcome) in (run.first..=run.last).zip(outcomes) {
            match outcome {
                Ok(()) => run.accepted = seq,
                Err(Rejection { code, text }) => {
                    outbound.frame(&Confirm::rejected(seq, code, clip(text)));
                }
            }
        }
        while let Some(run) = self.runs.front().filter(|run| run.is_answered) {
            self.accepted = self.accepted.max(run.accepted);
            self.runs.pop_front();
        }
    }

    /// Sends a cumulative confirm if there is anything new.
    pub(super) fn say(&mut self, outbound: &mut Outbound) {
        if self.accepted > self.sent {
            self.sent = self.accepted;
            outbound.frame(&Confirm::upto(self.sent));
        }
    }

    /// Memory held for unconfirmed runs.
    pub(super) fn held_bytes(&self) -> usize {
        self.runs.len() * size_of::<PublishRange>()
    }

    /// Panics if the runs are inconsistent.
    pub(super) fn assert_invariants(&self) {
        let mut next = None;
        for run in &self.runs {
            assert!(run.first <= run.last, "{run:?}");
            assert!(next.is_none_or(|next| next == run.first), "{run:?}");
            next = run.last.checked_add(1);
        }
        let end = next.unwrap_or_else(|| self.next());
        assert_eq!(
            end,
            self.next(),
            "the last run ends at the last assigned number"
        );
        assert!(self.sent <= self.accepted, "{} confirmed", self.sent);
        assert!(self.accepted <= self.last_seq, "{} accepted", self.accepted);
    }
}

#[cfg(test)]
mod tests {
    use tanda_wire::firemq::frame::{Split, split_frame};

    use super::*;
    use crate::firemq::outbound::Encoder;

    fn sent(outbound: &mut Outbound) -> Vec<(&'static str, u64)> {
        let bytes = outbound.writing().split();
        outbound.on_written(bytes.len());
        let mut rest = &bytes[..];
        let mut sent = Vec::new();
        while let Ok(Split::Frame(frame)) = split_frame(rest, 4096) {
            let confirm = Confirm::decode(frame.header).unwrap();
            sent.push(if confirm.nack {
                ("nack", confirm.seq)
            } else {
                ("upto", confirm.upto)
            });
            rest = &rest[frame.consumed..];
        }
        sent
    }

    fn give(confirms: &mut Confirms, count: u64) -> u64 {
        let first = confirms.give(None);
        for _ in 1..count {
            assert_eq!(confirms.give(Some(first)), first);
        }
        first
    }

    fn answer(confirms: &mut Confirms, first: u64, accepted: &[bool], out: &mut Outbound) {
        let outcomes = accepted.iter().map(|accepted| {
            accepted.ok_or(Rejection {
                code: ReplyCode::ResourceError,
                text: "full",
            })
        });
        confirms.answer(first, outcomes, out);
        confirms.say(out);
        confirms.assert_invariants();
    }

    #[test]
    fn one_confirm_covers_all_accepted_publishes() {
        let (mut confirms, mut out) = (Confirms::default(), Outbound::new(Encoder));
        let first = give(&mut confirms, 3);
        let second = give(&mut confirms, 1);
        assert_eq!((first, second), (1, 4));
        answer(&mut confirms, first, &[true; 3], &mut out);
        assert_eq!(sent(&mut out), [("upto", 3)]);
        answer(&mut confirms, second, &[true], &mut out);
        assert_eq!(sent(&mut out), [("upto", 4)]);
        // A duplicate answer sends nothing.
        answer(&mut confirms, second, &[true], &mut out);
        assert_eq!(sent(&mut out), []);
    }

    #[test]
    fn an_early_result_waits_for_earlier_publishes() {
        let (mut confirms, mut out) = (Confirms::default(), Outbound::new(Encoder));
        let (first, second) = (give(&mut confirms, 2), give(&mut confirms, 2));
        answer(&mut confirms, second, &[true, false], &mut out);
        assert_eq!(sent(&mut out), [("nack", 4)]);
        answer(&mut confirms, first, &[true; 2], &mut out);
        assert_eq!(sent(&mut out), [("upto", 3)]);
    }

    #[test]
    fn no_cumulative_confirm_is_sent_when_all_are_rejected() {
        let (mut confirms, mut out) = (Confirms::default(), Outbound::new(Encoder));
        let first = give(&mut confirms, 2);
        answer(&mut confirms, first, &[false; 2], &mut out);
        assert_eq!(sent(&mut out), [("nack", 1), ("nack", 2)]);
        let next = give(&mut confirms, 3);
        answer(&mut confirms, next, &[true, false, false], &mut out);
        assert_eq!(sent(&mut out), [("nack", 4), ("nack", 5), ("upto", 3)]);
        assert_eq!(confirms.held_bytes(), 0);
    }
}
