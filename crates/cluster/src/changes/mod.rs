//! The leader's membership changes: operators' commands, admission of nodes, and choice of voters.
//!
//! A change describes a target state, so the next leader can continue it when it is resent.

mod requested;
mod steps;
pub(crate) mod voters;

use std::collections::VecDeque;

use tanda_consensus::TICK_MS;
use tanda_model::{ClusterChange, ClusterChangeError, Millis, ReplyTo};

use self::requested::RequestedSteps;
pub(crate) use self::steps::{Action, LeaderView};
use crate::MemberConfig;
use crate::network::packet::{Applicant, Outbox};

/// A change that has not taken effect after this time is refused.
const CHANGE_MS: u64 = 4_000;
const PENDING_MAX: usize = 16;
/// How long automatic balancing pauses after an operator has moved a data group.
const PINNED_MS: u64 = 60_000;
/// A retiring node stays this long after its last leadership, so that the Fila clients that had
/// followed their queues to it can leave.
const LINGER_MS: u64 = 2_000;

pub(crate) type Answer = (ReplyTo, Result<(), ClusterChangeError>);

#[derive(Default)]
pub(crate) struct Changes {
    /// The operators' unanswered changes, each with its deadline.
    pending: VecDeque<(ReplyTo, ClusterChange, Millis)>,
    applicants: VecDeque<Applicant>,
    pub(crate) answers: Vec<Answer>,
    check_at: Millis,
    pinned_until: Millis,
    linger_until: Millis,
}

impl Changes {
    pub(crate) fn on_change(&mut self, now: Millis, reply: ReplyTo, change: ClusterChange) {
        if let ClusterChange::MoveGroup(..) = change {
            self.pinned_until = now.after_ms(PINNED_MS);
        }
        if self.pending.len() < PENDING_MAX {
            self.pending
                .push_back((reply, change, now.after_ms(CHANGE_MS)));
        } else {
            let problem =
                format!("{PENDING_MAX} changes of the cluster are in progress; try again");
            self.answers
                .push((reply, Err(ClusterChangeError::Refused(problem))));
        }
    }

    pub(crate) fn on_applicant(&mut self, applicant: Applicant) {
        let is_known = self
            .applicants
            .iter()
            .any(|it| it.instance == applicant.instance);
        if !is_known && self.applicants.len() < PENDING_MAX {
            self.applicants.push_back(applicant);
        }
    }

    /// Whether [`Self::next`] may have anything to do.
    pub(crate) fn is_due(&self, now: Millis) -> bool {
        self.check_at <= now || !self.pending.is_empty() || !self.applicants.is_empty()
    }

    /// Answers the changes that have completed or failed, and returns the next step. Call only
    /// while no membership change is uncommitted.
    pub(crate) fn next(
        &mut self,
        cluster: LeaderView<'_>,
        config: &MemberConfig,
        out: &mut Outbox,
    ) -> Option<Action> {
        // Commit new node details first, because the decisions below read versions and zones from
        // the configuration.
        if let Some(configuration) = cluster.with_newest_info(config) {
            return Some(Action::Commit(configuration));
        }
        if let Some(version) = config
            .implied_version
            .filter(|it| *it > cluster.configuration.version)
        {
            return Some(Action::Commit(cluster.configuration.with_version(version)));
        }
        if let Some(configuration) =
            cluster.with_next_plans(config, self.pinned_until <= cluster.now)
        {
            return Some(Action::Commit(configuration));
        }
        let requested = self.requested_steps(cluster);
        while let Some((reply, change, deadline)) = self.pending.front().copied() {
            let result = match requested.step_toward(change) {
                Ok(Some(Action::Wait)) if cluster.now < deadline => break,
                Ok(Some(Action::Wait)) if matches!(change, ClusterChange::Remove(_)) => {
                    Err(ClusterChangeError::Retiring)
                }
                Ok(Some(action)) if cluster.now < deadline => return Some(action),
                Ok(Some(_)) => Err(refused(
                    "the change did not take effect in time; check `tanda cluster status`"
                        .to_owned(),
                )),
                Ok(None) => Ok(()),
                Err(error) => Err(error),
            };
            self.pending.pop_front();
            self.answers.push((reply, result));
        }
        // Dropping an applicant is safe, because it asks again until it is admitted.
        while let Some(applicant) = self.applicants.pop_front() {
            match cluster.admit(&applicant) {
                Ok(Some(configuration)) => return Some(Action::Commit(configuration)),
                Ok(None) => {}
                Err(problem) => out.note(format!(
                    "cannot admit the node at {}: {problem}",
                    applicant.info.address
                )),
            }
        }
        self.check_at = cluster.now.after_ms(TICK_MS);
        cluster
            .toward_plan()
            .or_else(|| requested.retire())
            .or_else(|| {
                let configuration = cluster.without_damaged(out);
                configuration
                    .or_else(|| cluster.with_moved_vote(config))
                    .map(Action::Commit)
            })
    }

    fn requested_steps<'a>(&mut self, view: LeaderView<'a>) -> RequestedSteps<'a> {
        let is_retiring = |id| (view.configuration.nodes.get(&id)).is_some_and(|it| it.is_retiring);
        if (view.groups.iter()).any(|it| it.leader.is_some_and(is_retiring)) {
            self.linger_until = view.now.after_ms(LINGER_MS);
        }
        // The retiring node may have been this group's previous leader.
        let linger_until = self.linger_until.max(view.since.after_ms(LINGER_MS));
        let must_linger = view.now < linger_until;
        RequestedSteps { view, must_linger }
    }
}

const fn refused(problem: String) -> ClusterChangeError {
    ClusterChangeError::Refused(problem)
}
