//! An operator that peeks at queues and redrives parts of dead-letter queues through the HTTP API.
//!
//! The invariants on attempts, order and loss show if either changes a message wrongly.

use tanda_model::manage::browse::{
    Filter, OpenRedrive, Page, Peek, RedriveSource, RedriveStep, Reply,
};
use tanda_model::{AdminCall, AdminReply, Reclassify, VhostId, manage};

use super::World;
use crate::failure::{Check, Violation, ensure};
use crate::host::Answer;
use crate::invariants::protocol;

/// One HTTP step in this many begins a peek or a redrive.
const BROWSE_OF: u64 = 6;
const PAGE_MESSAGES: usize = 20;

impl World {
    /// Sometimes sends a peek or opens a redrive. Returns 0 if it sent nothing.
    pub(super) fn browse(&mut self) -> usize {
        let names: Vec<String> = self.history.queues.keys().cloned().collect();
        let name = self.process.pick(&names).cloned();
        let Some(main) = name.filter(|_| self.process.one_in(BROWSE_OF)) else {
            return 0;
        };
        let (vhost, name) = (VhostId::DEFAULT, format!("{main}.dlq"));
        if self.process.one_in(2) {
            let peek = Peek {
                vhost,
                name: if self.process.one_in(3) { name } else { main },
                from: self.process.below(30),
                limit: PAGE_MESSAGES,
                filter: Filter::default(),
                payload_bytes_max: 8,
            };
            return usize::from(self.hosts.operated_mut().send_http(peek.into_request()));
        }
        let is_sent = self
            .hosts
            .operated_mut()
            .send_http(OpenRedrive { vhost, name }.into_request());
        if let Some(facts) = self.history.queues.get_mut(&main) {
            facts.redrives += u32::from(is_sent);
        }
        usize::from(is_sent)
    }

    /// Handles the response to a request of [`Self::browse`]. Returns false for any other.
    pub(super) fn on_browsed(&mut self, answer: &Answer) -> Result<bool, Violation> {
        let Answer::Said(reply) = answer else {
            return Ok(false);
        };
        let AdminReply::Manage(reply) = reply.as_ref() else {
            return Ok(false);
        };
        let manage::Reply::Browse(reply) = reply.as_ref() else {
            return Ok(false);
        };
        match reply {
            Reply::Peek(Ok(page)) => {
                self.history.counts.peeked += page.messages.len() as u64;
                check_page(page)?;
            }
            Reply::OpenRedrive(Ok(source)) => self.redrive_part(*source),
            Reply::RedriveStep(Ok(progress)) => {
                let moved = progress.moved.values().map(|it| it.messages).sum::<u64>();
                self.history.counts.redriven_by_job += moved;
                self.trace.event(self.now, "redriven", moved, &[]);
            }
            // A scratch queue may not exist, and the disk may fail.
            Reply::Peek(Err(_)) | Reply::OpenRedrive(Err(_)) | Reply::RedriveStep(Err(_)) => {}
        }
        Ok(true)
    }

    /// Starts among the newest dead letters, so that some leave the middle of their lanes.
    fn redrive_part(&mut self, source: RedriveSource) {
        let start = source.end.saturating_sub(self.process.between(1, 8));
        let names = self.history.queues.keys();
        let step = RedriveStep {
            queue: source.queue,
            positions: start..source.end,
            filter: Filter::default(),
            to: None,
            count: self.process.between(1, 5),
            permitted: names.map(|name| (name.clone(), true)).collect(),
            reclassify: Reclassify::All,
            dry_run: None,
        };
        self.hosts.operated_mut().send_http(step.into_request());
    }
}

fn check_page(page: &Page) -> Check {
    let positions = page.messages.iter().map(|it| it.position);
    let positions: Vec<_> = positions.chain(page.next).collect();
    let is_page = page.messages.len() <= PAGE_MESSAGES && positions.is_sorted_by(|a, b| a < b);
    ensure(is_page, protocol::NAME, || {
        format!("a peek returned the positions {positions:?}")
    })
}
