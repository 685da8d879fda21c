//! An operator that purges queues through the HTTP API.

use tanda_model::manage::Reply;
use tanda_model::manage::policy::Reply::{ClearPolicy, SetPolicies, SetPolicy};
use tanda_model::manage::quotas::ChangeQuota;
use tanda_model::{AdminCall, AdminReply, AdminRequest, Millis, VhostId};

use crate::failure::{Check, Violation};
use crate::host::Answer;
use crate::invariants::statistics::Counted;
use crate::invariants::{protocol, purge_is_exact};

use super::World;

/// One HTTP step in this many begins a purge.
const PURGE_OF: u64 = 12;

impl World {
    /// Reads the pending response or sends a request. Returns 0 if there was nothing to do.
    pub(super) fn step_http(&mut self) -> Result<usize, Violation> {
        if let Some(answer) = self.hosts.operated_mut().take_http_response() {
            if let Some(check) = self.tenants.on_answer(&answer) {
                return check.map(|()| 1);
            }
            if self.on_browsed(&answer)? {
                return Ok(1);
            }
            if let Answer::Said(reply) = &answer
                && let Some(Ok(_)) = ChangeQuota::from_reply(AdminReply::clone(reply))
            {
                self.quotas.on_confirmed();
                return Ok(1);
            }
            if self.history.leaders.exist && matches!(answer, Answer::Unknown) {
                // The request may still be on its way to the leader.
                self.quotas.on_unknown();
                self.history.on_purge_ended(Millis::NEVER);
            }
            self.history.on_purge_ended(self.now);
            let deleted = deleted(&answer)?;
            self.trace
                .event(self.now, "purged", deleted.unwrap_or(u64::MAX), &[]);
            return Ok(1);
        }
        let host = self.hosts.operated();
        if host.is_http_idle() && !host.is_backing_up() {
            self.hosts.operated_index = self.draw_host();
        }
        if (self.policies.next_request()).is_some_and(|it| self.hosts.operated_mut().send_http(it))
        {
            self.trace.event(self.now, "policy", 0, &[]);
            return Ok(1);
        }
        if self
            .quotas
            .step(|it| self.hosts.operated_mut().send_http(it))
        {
            self.trace.event(self.now, "quota", 0, &[]);
            return Ok(1);
        }
        if let Some(request) = self
            .tenants
            .step(|it| self.hosts.operated_mut().send_http(it))
        {
            if let AdminRequest::CreateBoundApiKey { new, .. } = request {
                self.history.keys.unanswered.insert(new.name.clone());
            }
            self.trace.event(self.now, "tenant", 0, &[]);
            return Ok(1);
        }
        if !self.purges || !self.process.one_in(PURGE_OF) {
            return Ok(self.browse());
        }
        let names: Vec<String> = self.history.queues.keys().cloned().collect();
        let Some(name) = self.process.pick(&names).cloned() else {
            return Ok(0);
        };
        let name = if self.process.one_in(3) {
            format!("{name}.dlq")
        } else {
            name
        };
        if !self.purge(&name) {
            return Ok(0);
        }
        self.trace.event(self.now, "purge", 0, name.as_bytes());
        Ok(1)
    }

    fn purge(&mut self, name: &str) -> bool {
        let request = AdminRequest::PurgeQueue {
            vhost: VhostId::DEFAULT,
            name: name.to_owned(),
        };
        let is_asked = self.hosts.operated_mut().send_http(request);
        if is_asked {
            self.history.on_purge_sent(self.now, name);
        }
        is_asked
    }

    /// Purges an idle queue and checks that exactly its pending messages were deleted.
    pub(super) fn purge_when_idle(&mut self, counted: &mut [(String, Counted)]) -> Check {
        let index = self.process.index(counted.len());
        let Some((name, counted)) = counted.get_mut(index) else {
            return Ok(());
        };
        let name = name.clone();
        // A result that an earlier request has left unread keeps a full read cache for this long.
        self.pass(100)?;
        let pending = self.counters(&name)?.depth;
        // Discard any earlier response.
        drop(self.hosts.operated_mut().take_http_response());
        self.history.on_purge_ended(self.now);
        if !self.purge(&name) {
            return Ok(());
        }
        self.run_until_idle()?;
        self.history.on_purge_ended(self.now);
        let answer = self
            .hosts
            .operated_mut()
            .take_http_response()
            .ok_or_else(|| Violation {
                invariant: protocol::NAME,
                detail: format!("the purge of {name:?} was not answered"),
            })?;
        // A scratch queue may not exist.
        let deleted = deleted(&answer)?.unwrap_or(0);
        counted.depth -= deleted.min(counted.depth);
        purge_is_exact::when_idle(&name, pending, deleted)
    }
}

/// The number of purged messages; `None` if it is unknown, the queue does not exist, or the request
/// was about a policy.
fn deleted(answer: &Answer) -> Result<Option<u64>, Violation> {
    let Answer::Said(reply) = answer else {
        return Ok(None);
    };
    if let AdminReply::Purged(purged) = reply.as_ref() {
        return Ok(purged.ok());
    }
    if let AdminReply::Manage(reply) = reply.as_ref()
        && let Reply::Policy(reply) = &**reply
    {
        // Policies count against the virtual host's part of `memory.limit`.
        let lacks_memory = matches!(reply, SetPolicy(Err(it)) | SetPolicies(Err(it))
            if it.text.starts_with("low on memory"));
        if lacks_memory
            || matches!(
                reply,
                SetPolicy(Ok(_)) | SetPolicies(Ok(_)) | ClearPolicy(_)
            )
        {
            return Ok(None);
        }
    }
    Err(Violation {
        invariant: protocol::NAME,
        detail: format!("an HTTP request was answered with {reply:?}"),
    })
}
