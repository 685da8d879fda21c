//! Returns script results to the engine, and replaces scripts at the end of a run.

use tanda_model::{AdminReply, AdminRequest, QueueChanges, UpdateQueueError, VhostId};

use crate::clients::SCRIPT;
use crate::failure::{Check, Violation, ensure};
use crate::host::Answer;
use crate::invariants::scripted::Decided;
use crate::invariants::{protocol, recovers};

use super::World;

impl World {
    /// Returns one job to each engine of a host, and records the decisions.
    pub(super) fn finish_script(&mut self, host: usize) -> usize {
        let mut count = 0;
        for group in self.hosts[host].groups() {
            let Some(decisions) = self.hosts[host].finish_script(group, self.now) else {
                continue;
            };
            count += 1;
            // A deposed leader commits nothing.
            let is_leader = !self.history.leaders.exist || self.leader_of(group) == Some(host);
            for (call, decision) in decisions.into_iter().filter(|_| is_leader) {
                let decided = Decided::new(self.now, &call, decision);
                self.trace
                    .note(self.now, || format!("  {:032x}: {decided:?}", call.id.0));
                self.history.decided.insert(call.id.0, decided);
            }
        }
        count
    }

    /// Replaces every `on_enqueue` script so that parked messages are classified again.
    pub(super) fn renew_scripts(&mut self) -> Check {
        // Discard any earlier response.
        drop(self.hosts.operated_mut().take_http_response());
        self.history.on_purge_ended(self.now);
        let queues = self.history.queues.iter();
        let scripted = queues.filter(|(_, facts)| facts.draw.script.classifies);
        let names: Vec<String> = scripted.map(|(name, _)| name.clone()).collect();
        for name in names {
            let until = self.now.after_ms(RENEW_MS_MAX);
            while !self.renew(&name)? {
                ensure(self.now < until, recovers::NAME, || {
                    format!(
                        "the script of {name:?} cannot be replaced, because the disk or \
                         memory is full"
                    )
                })?;
                self.wait()?;
                self.run_until_idle()?;
            }
        }
        Ok(())
    }

    /// Returns `false` while the broker is full.
    fn renew(&mut self, name: &str) -> Result<bool, Violation> {
        let changes = QueueChanges {
            on_enqueue: Some(Some(format!("{SCRIPT} now"))),
            ..QueueChanges::default()
        };
        let request = AdminRequest::UpdateQueue {
            vhost: VhostId::DEFAULT,
            name: name.to_owned(),
            changes: Box::new(changes),
        };
        ensure(
            self.hosts.operated_mut().send_http(request),
            protocol::NAME,
            || "an administrative request is already pending".to_owned(),
        )?;
        self.run_until_idle()?;
        let said = match self.hosts.operated_mut().take_http_response() {
            Some(Answer::Said(reply)) => Some(*reply),
            Some(Answer::Unknown) | None => None,
        };
        match said {
            Some(AdminReply::Updated(Ok(()) | Err(UpdateQueueError::NotFound))) => Ok(true),
            Some(AdminReply::Updated(Err(UpdateQueueError::Storage))) => Ok(false),
            other => Err(Violation {
                invariant: protocol::NAME,
                detail: format!("an update of a script was answered with {other:?}"),
            }),
        }
    }
}

/// Simulated time limit for the broker to accept a settings change.
const RENEW_MS_MAX: u64 = 60_000;
