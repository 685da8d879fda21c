//! The enqueues and settlements of one flush, combined into requests.

use tanda_wire::fila::Opcode;

use super::gather::Gathering;
use super::job::{EnqueueJob, InFlight, SettleJob, SettleKind};

#[derive(Default)]
pub(super) struct Batches {
    sends: Gathering<EnqueueJob>,
    settles: [Gathering<SettleJob>; 3],
}

impl Batches {
    /// Returns a request if one is full.
    pub(super) fn push_enqueue(&mut self, job: EnqueueJob) -> Option<(Opcode, InFlight)> {
        Some((Opcode::Enqueue, InFlight::Enqueue(self.sends.push(job)?)))
    }

    /// Returns a request if one is full.
    pub(super) fn push_settle(&mut self, job: SettleJob) -> Option<(Opcode, InFlight)> {
        let [acks, nacks, extensions] = &mut self.settles;
        let gathering = match job.kind {
            SettleKind::Ack => acks,
            SettleKind::Nack => nacks,
            SettleKind::Extend => extensions,
        };
        let opcode = job.kind.opcode();
        Some((opcode, InFlight::Settle(gathering.push(job)?)))
    }

    /// The requests for the remaining jobs, enqueues first.
    pub(super) fn finish(mut self) -> impl Iterator<Item = (Opcode, InFlight)> {
        let sends = self
            .sends
            .take()
            .map(|jobs| (Opcode::Enqueue, InFlight::Enqueue(jobs)));
        let kinds = [SettleKind::Ack, SettleKind::Nack, SettleKind::Extend];
        let settles = self
            .settles
            .into_iter()
            .zip(kinds)
            .filter_map(|(mut it, kind)| Some((kind.opcode(), InFlight::Settle(it.take()?))));
        sends.into_iter().chain(settles)
    }
}
