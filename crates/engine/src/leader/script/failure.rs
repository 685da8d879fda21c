//! Runs `on_failure` to decide what happens after a failed delivery.

use tanda_model::ids::QueueIndex;
use tanda_model::{
    DeadLetterReason, Decision, FailureReason, Millis, QueueId, ScriptFault, ScriptOutcome,
    ScriptTask, SettleError,
};

use super::{ScriptPurpose, ScriptRuns, Scripts};
use crate::leader::classify::{Classifier, Faulted, no_result};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::deferred::DeferredReplies;
use crate::leader::queue::scripts::hooks::{Failing, ScriptCalls};
use crate::leader::settle::outcome::{LeaseOutcomes, SettleScratch};
use crate::leader::store::messages::{Messages, Retry};
use crate::state::queue::entries::{Flags, Location};

/// Handles `on_failure`.
#[derive(derive_more::Constructor)]
pub(crate) struct FailureHook<'a> {
    core: &'a mut LeaderCore,
    scripts: &'a mut Scripts,
    replies: &'a mut DeferredReplies,
}

impl FailureHook<'_> {
    /// Sends the next failures to the host, or applies the retry policy if there is no script.
    pub(super) fn begin_failure(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.core.queue_mut(index);
        let hooks = queue.hooks.as_mut();
        let Some(items) = hooks.and_then(|it| it.begin_failures(&queue.state.entries)) else {
            return;
        };
        if !queue.decides_failures() {
            let undecided = items.iter().map(|_| Ok(None)).collect();
            return self.apply_decisions(cx, index, items, undecided);
        }
        let calls = items
            .iter()
            .map(|it| ScriptCalls(queue).failure_call(it))
            .collect();
        let purpose = ScriptPurpose::Failure(queue.identity().id, items);
        ScriptRuns::new(self.core, self.scripts).send_run_of(
            index,
            ScriptTask::Failure(calls),
            purpose,
        );
    }

    pub(super) fn on_failure_done(
        &mut self,
        cx: &mut Cx<'_>,
        queue: QueueId,
        items: Vec<Failing>,
        outcome: ScriptOutcome,
    ) {
        let Some(index) = self.core.index_of(queue) else {
            return;
        };
        let results = match outcome {
            ScriptOutcome::Failure(results) => results,
            ScriptOutcome::Checked(_) | ScriptOutcome::Enqueue(_) => Vec::new(),
        };
        self.apply_decisions(cx, index, items, results);
    }

    fn apply_decisions(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        items: Vec<Failing>,
        results: Vec<Result<Option<Decision>, ScriptFault>>,
    ) {
        if let Some(hooks) = &mut self.core.queue_mut(index).hooks {
            hooks.end_failures();
        }
        let mut scratch = SettleScratch::default();

        let mut results = results.into_iter();
        let mut deferred_replies = Vec::new();
        for item in items {
            let result = results.next().unwrap_or_else(|| Err(no_result()));
            let decision = result.unwrap_or_else(|fault| {
                Classifier::new(self.core).note_script_error(index, &Faulted::of(fault).error);
                None
            });
            let is_here = self.decide(cx.now, index, &item, decision, &mut scratch);
            deferred_replies.extend(
                item.pending_item
                    .map(|pending_item| (pending_item, is_here)),
            );
        }
        LeaseOutcomes::new(self.core).finish_settle(cx, index, &mut scratch);
        self.core.changing(index).check_overflow_later(index);

        let after = self.core.queue(index).last_lsn;
        for (pending_item, is_here) in deferred_replies {
            let gone = SettleError::MessageNotFound;
            let result = if is_here { Ok(Millis(0)) } else { Err(gone) };
            self.replies.decide_settle(cx, pending_item, result, after);
        }
    }

    /// Applies the decision for one failure. Returns false if the message no longer exists.
    fn decide(
        &mut self,
        now: Millis,
        index: QueueIndex,
        failing: &Failing,
        decision: Option<Decision>,
        scratch: &mut SettleScratch,
    ) -> bool {
        let queue = self.core.queue(index);
        let slot = failing.slot;
        let entry = queue.entries.live(slot);
        let Some(entry) =
            entry.filter(|it| it.id == failing.id && it.location == Location::Deciding)
        else {
            return false;
        };
        let position = (!entry.flags.has(Flags::TRANSIENT)).then_some(entry.position);
        let retry = Retry {
            now,
            delay_ms: failing.retry_after_ms,
            has_own_limit: failing.has_own_limit,
        };
        let due = match decision {
            None => Messages::new(self.core).fail(index, slot, retry),
            Some(Decision::Retry { delay_ms: wanted }) => {
                let delay_ms = retry.delay_ms.or(wanted);
                Some(Messages::new(self.core).retry(index, slot, Retry { delay_ms, ..retry }))
            }
            Some(Decision::DeadLetter) => None,
        };
        let reason = match (decision, failing.reason) {
            (Some(_), _) => DeadLetterReason::OnFailure,
            (None, FailureReason::Nack) => DeadLetterReason::MaxAttempts,
            (None, FailureReason::LeaseExpired) => DeadLetterReason::LeaseExpired,
        };
        match due {
            Some(due) => scratch.push_failed(position, due),
            None => {
                LeaseOutcomes::new(self.core).set_dead(index, slot, reason, &failing.error, scratch)
            }
        }
        true
    }
}
