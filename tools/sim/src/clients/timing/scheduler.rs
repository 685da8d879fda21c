//! Sets, pauses, resumes, runs and deletes schedules, and records the outcomes.

use tanda_model::manage::schedules::{
    OnSchedule, RunSchedule, ScheduleAction, ScheduleError, SetSchedule,
};
use tanda_model::{AdminCall, AdminReply, AdminRequest, VhostId};

use super::draw;
use crate::clients::Cx;
use crate::failure::{Check, ensure};
use crate::history::schedules::{Change, ScheduleHistory, State};
use crate::history::timing::{QUEUE, TimingHistory};
use crate::invariants::protocol;
use crate::invariants::timing::schedules;
use crate::random::Random;

/// A request about a schedule. Only one is in flight at a time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    name: &'static str,
    /// `None` is a manual run.
    change: Option<Change>,
}

impl Call {
    pub(super) fn draw(
        random: &mut Random,
        history: &mut TimingHistory,
        cx: &mut Cx<'_>,
    ) -> (Self, AdminRequest) {
        use ScheduleAction::{Delete, Pause, Resume, Show};
        let own_name = if random.one_in(2) { "first" } else { "second" };
        let it = history.schedules.entry(own_name).or_default();
        let (vhost, queue, name) = (VhostId::DEFAULT, QUEUE.to_owned(), own_name.to_owned());
        let (change, request) = match random
            .pick(&[Delete, Pause, Pause, Resume, Resume, Resume, Show])
        {
            _ if it.specs.is_empty() || random.one_in(3) => {
                let (mut version, starts_paused) = (it.specs.len(), random.one_in(8));
                let mut spec = draw::schedule(random, version);
                match it.specs.last() {
                    Some(last) if random.one_in(4) => (spec, version) = (last.clone(), version - 1),
                    Some(last) if random.one_in(3) => {
                        (spec.rule, spec.spread_ms) = (last.rule.clone(), last.spread_ms)
                    }
                    Some(last) if random.one_in(2) => {
                        spec.rule = last.rule.clone();
                        spec.spread_ms = random.length(60_000) as u64;
                    }
                    _ => {}
                }
                it.specs.resize(version + 1, spec.clone());
                let change = Change::Set(State {
                    version,
                    is_paused: starts_paused,
                });
                let spec = spec.into();
                (
                    Some(change),
                    SetSchedule {
                        vhost,
                        queue,
                        name,
                        spec,
                        starts_paused,
                    }
                    .into_request(),
                )
            }
            Some(&action) if !random.one_in(8) => (
                Some(Change::Act(action)),
                OnSchedule {
                    vhost,
                    queue,
                    name,
                    action,
                }
                .into_request(),
            ),
            _ => (None, RunSchedule { vhost, queue, name }.into_request()),
        };
        cx.trace.note(cx.now, || format!("  {QUEUE}: {request:?}"));
        match change {
            Some(change) => it.on_sent(cx.history.tick(), cx.now, change),
            None => it.unanswered_runs += 1,
        }
        (
            Self {
                name: own_name,
                change,
            },
            request,
        )
    }

    pub(super) fn on_lost(self, history: &mut TimingHistory, cx: &mut Cx<'_>) {
        if let Some(change) = self.change.filter(|_| cx.history.leaders.exist) {
            self.schedule(history)
                .on_lost(cx.history.tick(), cx.now, change);
        }
    }

    pub(super) fn on_reply(
        self,
        reply: &AdminReply,
        history: &mut TimingHistory,
        cx: &mut Cx<'_>,
    ) -> Check {
        cx.trace
            .note(cx.now, || format!("  {QUEUE}: {self:?} gets {reply:?}"));
        let it = self.schedule(history);
        let Some(change) = self.change else {
            let ran = RunSchedule::from_reply(reply.clone()).and_then(Result::ok);
            return schedules::on_run(self.name, it, ran.map(|it| it.id));
        };
        let of_set = || Some(SetSchedule::from_reply(reply.clone())?.map(|it| it.1));
        let state = match OnSchedule::from_reply(reply.clone()).or_else(of_set) {
            Some(Ok(_)) if change == Change::Act(ScheduleAction::Delete) => None,
            Some(Ok(report)) => Some(it.state_in(&report)),
            Some(Err(ScheduleError::NotFound)) => None,
            other => {
                let is_full = matches!(other, Some(Err(ScheduleError::NoRoom(_))));
                return ensure(is_full, protocol::NAME, || {
                    format!("{self:?} gets {reply:?}")
                });
            }
        };
        let possible = it.since(u64::MAX).into_iter().map(|it| change.apply(it));
        schedules::on_state(self.name, state, &possible.collect())?;
        it.push(cx.history.tick(), cx.now, [state].into());
        Ok(())
    }

    fn schedule(self, history: &mut TimingHistory) -> &mut ScheduleHistory {
        history.schedules.entry(self.name).or_default()
    }
}
