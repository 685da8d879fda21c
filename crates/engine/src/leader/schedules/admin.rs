//! Answers the requests about schedules.

use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::schedules::{
    ListSchedules, OnSchedule, PAGE_SCHEDULES_MAX, Ran, Refusal, Reply, Request, ScheduleAction,
    ScheduleError, SchedulePage, ScheduleReport, SetOutcome, SetOwnSchedule, SetSchedule,
};
use tanda_model::schedule::{Miss, MissCause, Owner, Progress, SCHEDULES_MAX, ScheduleSpec};
use tanda_model::{Millis, PublishBatch, PublishError, PublishResult, Reasons, ReplyTo};

use super::ScheduleScratch;
use super::message::{Occurrence, OccurrenceWriter, fairness_key_of};
use super::restart::Restart;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::admission::Admitter;
use crate::leader::enqueue::writer::Writer;
use crate::leader::store::ledgers::Ledgers;
use crate::leader::store::schedules::ScheduleLog;
use crate::state::queue::schedules::Schedule;

/// The schedules that one page examines, and the size at which it ends.
const VISITS_MAX: usize = 4096;
const PAGE_BYTES_MAX: usize = 1 << 20;

#[derive(derive_more::Constructor)]
pub(crate) struct ScheduleAdmin<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    scratch: &'a mut ScheduleScratch,
}

impl ScheduleAdmin<'_> {
    pub(crate) fn on_request(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
        let (vhost, queue) = request.queue();
        let index = self
            .core
            .find_in(vhost, queue)
            .ok_or(ScheduleError::QueueNotFound);
        let reply = match request {
            Request::SetSchedule(it) => Reply::SetSchedule(index.and_then(|i| self.set(cx, i, it))),
            Request::SetOwnSchedule(it) => {
                Reply::SetOwnSchedule(index.and_then(|index| self.set_own(cx, index, it)))
            }
            Request::OnSchedule(it) => Reply::OnSchedule(index.and_then(|i| self.act(cx, i, &it))),
            Request::RunSchedule(it) => {
                Reply::RunSchedule(index.and_then(|index| self.run(cx, index, &it.name)))
            }
            Request::ListSchedules(it) => Reply::ListSchedules(index.map(|i| self.list(i, &it))),
        };
        cx.answer(to, reply.into());
    }

    fn set_own(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        SetOwnSchedule { set, former_jobs }: SetOwnSchedule,
    ) -> Result<(SetOutcome, Box<ScheduleReport>), ScheduleError> {
        (set.spec.check(&set.name)).map_err(ScheduleError::Invalid)?;
        if let Ok(old) = self.find(index, &set.name) {
            let queue = self.core.queue(index);
            let [old, new] = [&*old.spec, &*set.spec]
                .map(|it| Owner::of(&it.message, &fairness_key_of(queue, &set.name, it)));
            if !new.may_replace(&old, &former_jobs) {
                return Err(ScheduleError::Taken(old.into()));
            }
        }
        self.set(cx, index, set)
    }

    fn set(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        request: SetSchedule,
    ) -> Result<(SetOutcome, Box<ScheduleReport>), ScheduleError> {
        let (name, mut spec) = (&*request.name, *request.spec);
        spec.message.content_type.take_if(|it| it.is_empty());
        spec.check(name).map_err(ScheduleError::Invalid)?;
        let old = self.find(index, name).ok();
        if let Some(old) = old.as_ref().filter(|it| *it.spec == spec) {
            return Ok((SetOutcome::Unchanged, self.report(name, old).into()));
        }
        self.check_queue(index, name, &spec)?;
        if (old.as_ref()).is_none_or(|it| it.spec.heap_bytes() < spec.heap_bytes()) {
            self.check_room(cx, index, old.is_none())?;
        }
        let times = |it: &ScheduleSpec| (it.rule.clone(), it.spread_ms);
        let progress = match &old {
            Some(it) if times(&it.spec) == times(&spec) => Ok(it.progress),
            Some(it) => self.restart(cx, name).changed(&spec, it),
            None => self.restart(cx, name).after_now(&spec, None),
        };
        let mut progress = progress.map_err(ScheduleError::Invalid)?;
        progress.is_paused |= old.is_none() && request.starts_paused;
        // A decoded request may share a much larger buffer.
        for bytes in [&mut spec.message.headers, &mut spec.message.payload] {
            *bytes = bytes.to_vec().into();
        }
        ScheduleLog(self.core).write(cx, index, name, Some((Arc::new(spec), progress)));
        let outcome = old.map_or(SetOutcome::Created, |_| SetOutcome::Changed);
        Ok((outcome, self.report(name, &self.find(index, name)?).into()))
    }

    fn act(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        OnSchedule { name, action, .. }: &OnSchedule,
    ) -> Result<Box<ScheduleReport>, ScheduleError> {
        let old = self.find(index, name)?;
        let progress = match (action, old.progress.is_paused) {
            (ScheduleAction::Pause, false) => Some(Progress {
                is_paused: true,
                miss: None,
                ..old.progress
            }),
            (ScheduleAction::Resume, true) => Some(Progress {
                is_paused: false,
                ..(self.restart(cx, name).after_now(&old.spec, Some(&old)))
                    .map_err(ScheduleError::Invalid)?
            }),
            (ScheduleAction::Delete, _) => None,
            _ => return Ok(self.report(name, &old).into()),
        };
        let new = progress.map(|it| (Arc::clone(&old.spec), it));
        ScheduleLog(self.core).write(cx, index, name, new);
        Ok((self.report(name, &self.find(index, name).unwrap_or(old))).into())
    }

    fn run(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        name: &str,
    ) -> Result<Ran, ScheduleError> {
        let it = self.find(index, name)?;
        let (spec, at) = (&*it.spec, self.wall(cx));
        let mut writer = OccurrenceWriter::new(self.core, self.inbound, self.scratch);
        let result = writer.store(cx, index, Occurrence { name, spec, at });
        Writer::new(self.core, self.inbound).finish_store(cx);
        if let Err(error) = result {
            Ledgers::new(self.core).on_refused(&[index], 1, error);
        } else if it.progress.miss.is_some() && result.is_ok_and(|ran| !ran.is_duplicate) {
            let miss = None;
            let new = (
                it.spec,
                Progress {
                    miss,
                    ..it.progress
                },
            );
            ScheduleLog(self.core).write(cx, index, name, Some(new));
        }
        result.map_err(|error| ScheduleError::Refused(self.refusal(error)))
    }

    fn list(&mut self, index: QueueIndex, request: &ListSchedules) -> SchedulePage {
        let Some(all) = self.core.queue(index).schedules.as_deref() else {
            return SchedulePage::default();
        };
        let after = request.after.as_deref();
        let mut rest: Box<dyn Iterator<Item = _>> = match request.only_missed {
            true => Box::new(all.missed_after(after)),
            false => Box::new(all.after(after)),
        };
        let limit = request.limit.clamp(1, PAGE_SCHEDULES_MAX) as usize;
        let (mut found, mut bytes, mut last) = (Vec::new(), 0, None);
        for (name, it) in rest.by_ref().take(VISITS_MAX) {
            last = Some(name);
            if (request.fairness_key.as_ref())
                .is_none_or(|key| *key == fairness_key_of(self.core.queue(index), name, &it.spec))
            {
                found.push((Arc::clone(name), it.clone()));
                bytes += it.spec.heap_bytes();
            }
            if found.len() == limit || bytes >= PAGE_BYTES_MAX {
                break;
            }
        }
        let next = rest.next().and(last).map(ToString::to_string);
        let total = all.len() as u64;
        drop(rest);
        let schedules = found.iter().map(|(name, it)| self.report(name, it));
        SchedulePage {
            schedules: schedules.collect(),
            next,
            total,
        }
    }

    fn find(&self, index: QueueIndex, name: &str) -> Result<Schedule, ScheduleError> {
        let all = self.core.queue(index).schedules.as_deref();
        let found = all.and_then(|it| it.get(name)).cloned();
        found.ok_or(ScheduleError::NotFound)
    }

    fn wall(&self, cx: &Cx<'_>) -> Millis {
        self.core.config().wall_offset.to_wall(cx.now)
    }

    fn restart<'a>(&'a mut self, cx: &Cx<'_>, name: &'a str) -> Restart<'a> {
        Restart {
            wall: self.wall(cx),
            scratch: self.scratch,
            name,
        }
    }

    fn check_queue(
        &mut self,
        index: QueueIndex,
        name: &str,
        spec: &ScheduleSpec,
    ) -> Result<(), ScheduleError> {
        let at = Millis(0);
        let lacks_key = OccurrenceWriter::new(self.core, self.inbound, self.scratch)
            .lacks_ordering_key(index, Occurrence { name, spec, at });
        let (queue, limits) = (self.core.queue(index), &self.core.config().limits);
        let (definition, message) = (queue.definition(), &spec.message);
        let problem = if queue.is_dead_letter() {
            "an automatic dead-letter queue cannot have schedules; name its source queue".to_owned()
        } else if !definition.durable || definition.auto_delete {
            "a transient, exclusive or auto-delete queue cannot have schedules; use a durable queue"
                .to_owned()
        } else if message.payload.len() > limits.message_bytes_max as usize {
            let (len, max) = (message.payload.len(), limits.message_bytes_max);
            format!("the payload has {len} bytes, and limits.max_message allows {max}")
        } else if message.weight > limits.weight_max {
            let (weight, max) = (message.weight, limits.weight_max);
            format!("the weight must be 1 to {max}, not {weight}")
        } else if lacks_key {
            "the message lacks the queue's ordering key; add the header or fairness key that \
             ordering-key names"
                .to_owned()
        } else {
            return Ok(());
        };
        Err(ScheduleError::Invalid(problem))
    }

    fn check_room(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        is_new: bool,
    ) -> Result<(), ScheduleError> {
        let (queue, space) = (self.core.queue(index), self.core.space());
        if is_new && (queue.schedules.as_ref()).is_some_and(|it| it.len() >= SCHEDULES_MAX) {
            return Err(ScheduleError::TooMany);
        }
        if space.is_full {
            return Err(ScheduleError::NoRoom(space.shortage.to_owned()));
        }
        self.core
            .lasting(queue.identity().vhost)
            .check_schedules(queue)
            .map_err(ScheduleError::NoRoom)?;
        let mut admitter = Admitter::new(self.core, self.inbound);
        match admitter.check_pressure(cx, &PublishBatch::default(), &[index]) {
            Err(PublishError::Limited(limit)) => {
                Err(ScheduleError::NoRoom(self.core.pressure().describe(limit)))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn report(&mut self, name: &str, it: &Schedule) -> ScheduleReport {
        let retried = it.retry.as_ref().map(|it| Miss {
            at: it.occurrence,
            cause: MissCause::Refused,
        });
        ScheduleReport {
            name: name.to_owned(),
            spec: (*it.spec).clone(),
            progress: Progress {
                miss: retried.or(it.progress.miss),
                ..it.progress
            },
            refusal: it.retry.as_ref().map(|it| self.refusal(it.error)),
        }
    }

    fn refusal(&mut self, error: PublishError) -> Refusal {
        let mut reasons = Reasons::default();
        let admitter = Admitter::new(self.core, self.inbound);
        admitter.add_reason(&mut reasons, PublishResult::Refused(error));
        Refusal { error, reasons }
    }
}
