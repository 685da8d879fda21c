//! Moves a long run of throttled messages from their lane to wait lists in the background. The lane
//! is blocked meanwhile, so that the other lanes wait neither for that work nor for its reads.

use tanda_model::ids::QueueIndex;

use super::above_limit::AboveLimit;
use super::admit::{Admission, CONTENT_READS_MAX, ThrottleGate};
use super::job_gate::JobGate;
use super::wanted::Scratch;
use crate::leader::context::Cx;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::lanes::oldest::Subset;
use crate::leader::queue::lanes::picks::Taken;

/// The messages of one lane's turn, and the turns of one pass.
const TURN_MESSAGES: usize = 64;
const PASS_TURNS: usize = 16;

#[derive(derive_more::Constructor)]
pub(crate) struct Sorter<'a> {
    gate: ThrottleGate<'a>,
    index: QueueIndex,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    Done,
    More,
    OutOfReads,
}

impl Sorter<'_> {
    pub(crate) fn run(&mut self, cx: &mut Cx<'_>, reads: &mut PageReads) {
        let scratch = &mut Scratch {
            reads: CONTENT_READS_MAX,
            ..Scratch::default()
        };
        for _ in 0..PASS_TURNS {
            let Some(&lane) = self.gate.store.queue(self.index).throttled.sorting.front() else {
                break;
            };
            let turn = self.sort_lane(cx, lane, reads, scratch);
            let sorting = &mut self.gate.store.queue_mut(self.index).throttled.sorting;
            match turn {
                Turn::Done => _ = sorting.pop_front(),
                Turn::More => sorting.rotate_left(1),
                Turn::OutOfReads => break,
            }
        }
        AboveLimit::dead_letter(self.gate.store, cx, self.index, scratch);
    }

    fn sort_lane(
        &mut self,
        cx: &mut Cx<'_>,
        lane: u32,
        reads: &mut PageReads,
        scratch: &mut Scratch,
    ) -> Turn {
        let index = self.index;
        for moved in 0..TURN_MESSAGES {
            let queue = self.gate.store.queue(index);
            let Some(it) = queue.lanes.lane(lane).filter(|it| it.is_throttled()) else {
                return Turn::Done;
            };
            let is_fetched = match queue.lanes.head_of(&queue.entries, lane) {
                Taken::Message(slot) => {
                    scratch.clear();
                    let mut gate = JobGate::new(self.gate.reborrow(), index, cx.now);
                    let admission = gate.check(cx, Some(slot), lane, reads.waiter, scratch);
                    match admission {
                        None => return Turn::Done,
                        Some(Admission::Go) => return self.release(lane),
                        Some(admission) => admission == Admission::Again,
                    }
                }
                Taken::InPage(_) if !it.is_stalled() => {
                    self.gate
                        .store
                        .pager(index)
                        .load_next(cx, lane, Subset::All, reads)
                }
                Taken::InPage(_) | Taken::Nothing => return self.release(lane),
            };
            if !is_fetched {
                return if moved == 0 {
                    Turn::OutOfReads
                } else {
                    Turn::More
                };
            }
        }
        Turn::More
    }

    fn release(&mut self, lane: u32) -> Turn {
        self.gate.store.queue_mut(self.index).lanes.unblock(lane);
        Turn::Done
    }
}
