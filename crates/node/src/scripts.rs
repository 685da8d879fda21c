//! Hands jobs to the script host, with message contents read from the log.

use std::collections::BTreeMap;

use bytes::Bytes;
use tanda_model::{CallContent, Lsn, ScriptRun, ScriptTask};
use tanda_wal::Disk;

use crate::fetch::{Claim, Claimant};
use crate::node::Node;

/// Smaller contents are copied, so that a long-running job does not pin a large buffer.
const COPIED_BYTES_MAX: usize = 64 << 10;

/// Script jobs whose contents are being fetched.
#[derive(Default)]
pub(crate) struct HeldScripts {
    waiting: BTreeMap<Claimant, ScriptRun>,
    woken: Vec<ScriptRun>,
}

impl HeldScripts {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.woken.is_empty()
    }

    pub(crate) fn wake(&mut self, claimant: Claimant) {
        self.woken.extend(self.waiting.remove(&claimant));
    }

    pub(crate) fn contents(&mut self) -> impl Iterator<Item = (Lsn, u32)> {
        let jobs = self.waiting.values_mut().chain(&mut self.woken);
        jobs.flat_map(logged_contents)
    }
}

impl<D: Disk> Node<D> {
    /// Appends the pending script jobs to `out`. Each must be completed with a
    /// [`tanda_model::Request::ScriptDone`]. Call it after [`Self::handle`] and [`Self::run`].
    pub fn take_script_jobs(&mut self, out: &mut Vec<ScriptRun>) {
        let mut jobs = core::mem::take(&mut self.held_scripts.woken);
        self.engine.pickup().take_script_runs(&mut jobs);
        if self.failed().is_some() {
            // Their results could not be confirmed.
            return;
        }
        for mut job in jobs {
            let claimant = Claimant {
                queue: job.queue_id,
                conn: None,
                number: job.ticket,
            };
            let (fetcher, log) = (&mut self.store.fetcher, &mut self.store.log);
            if !fetcher.claim(log, claimant, logged_contents(&mut job)) {
                self.held_scripts.waiting.insert(claimant, job);
                continue;
            }
            let claim = fetcher.take_claim(claimant);
            for content in contents_of(&mut job.task) {
                if let CallContent::Log { at, len } = *content {
                    let bytes = self.read_for_script(&claim, at, len);
                    *content = bytes.map_or(CallContent::Unreadable, CallContent::Here);
                }
            }
            out.push(job);
        }
    }

    fn read_for_script(&mut self, claim: &Claim, at: Lsn, len: u32) -> Option<Bytes> {
        let (fetcher, log) = (&mut self.store.fetcher, &mut self.store.log);
        let read = fetcher.read_claimed(log, claim, at, len);
        let chunk = read.map_err(|it| self.counters.on_read_failed(it)).ok()?;
        let content = chunk.content(at, len)?;
        Some(if content.len() <= COPIED_BYTES_MAX {
            Bytes::copy_from_slice(content)
        } else {
            chunk.bytes.slice_ref(content)
        })
    }
}

fn logged_contents(job: &mut ScriptRun) -> impl Iterator<Item = (Lsn, u32)> {
    contents_of(&mut job.task)
        .into_iter()
        .filter_map(|content| {
            let CallContent::Log { at, len } = *content else {
                return None;
            };
            Some((at, len))
        })
}

fn contents_of(task: &mut ScriptTask) -> Vec<&mut CallContent> {
    match task {
        ScriptTask::Check => Vec::new(),
        ScriptTask::Enqueue(calls) => calls.iter_mut().map(|call| &mut call.content).collect(),
        ScriptTask::Failure(calls) => calls.iter_mut().map(|call| &mut call.content).collect(),
    }
}
