//! Draws the job controls of the settings workload, and records their outcomes.

use tanda_model::manage::browse::{Filter, MessageState, OpenRedrive, Peek, RedriveSource};
use tanda_model::manage::controls::{ControlChange, SetControl};
use tanda_model::manage::messages::{
    Action, ForcedStep, ForgettingPurge, ForgettingStep, OnMessage, RemovalProgress, RemovalStep,
    Selector,
};
use tanda_model::manage::policy::PauseTenant;
use tanda_model::{AdminCall, AdminReply, AdminRequest, MessageId, VhostId};

use super::connection::Pending;
use super::requests::LONG_DELAY_MS;
use crate::clients::Cx;
use crate::failure::{Check, ensure};
use crate::history::GROUP_HEADER;
use crate::history::jobs::{JobHistory, JobRequest, idempotency_key};
use crate::history::settings::tag_of;
use crate::invariants::jobs::lookups;
use crate::invariants::protocol;
use crate::random::Random;
use crate::settings::{CONTROLLED, Listing};

const STATES: [MessageState; 5] = [
    MessageState::Delayed,
    MessageState::Ready,
    MessageState::Leased,
    MessageState::Behind,
    MessageState::Throttled,
];

pub(super) struct JobOperator {
    random: Random,
    /// The messages that were confirmed or delivered, oldest first.
    pub(super) known: Vec<Target>,
}

#[derive(Clone)]
pub(super) struct Target {
    pub(super) queue: String,
    pub(super) id: MessageId,
    pub(super) tag: u64,
}

/// A request, with its entry for the history.
pub(crate) enum Step {
    Call(JobRequest, AdminRequest),
    /// A request to this queue, whose reply goes to [`JobOperator::on_prepared`].
    Prepare(String, AdminRequest),
}

impl Step {
    pub(super) fn record(self, jobs: &mut JobHistory, cx: &mut Cx<'_>) -> (Pending, AdminRequest) {
        match self {
            Self::Prepare(queue, request) => (Pending::Prepare(queue), request),
            Self::Call(entry, request) => {
                let tick = cx.history.tick();
                cx.trace
                    .note(cx.now, || format!("  call {tick}: {entry:?}"));
                jobs.on_sent(tick, cx.now, entry);
                (Pending::Call(tick), request)
            }
        }
    }
}

impl JobOperator {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            random: Random::stream(seed, "jobs"),
            known: Vec::new(),
        }
    }

    pub(super) fn draw(&mut self, queue: String) -> Option<Step> {
        let (random, vhost, name) = (&mut self.random, VhostId::DEFAULT, queue.clone());
        Some(match random.below(10) {
            0..=3 => self.control(queue),
            4 => Step::Prepare(queue, OpenRedrive { vhost, name }.into_request()),
            5..=7 => {
                let filter = Filter {
                    state: random.one_in(2).then_some(MessageState::Delayed),
                    ..Filter::default()
                };
                let peek = Peek {
                    vhost,
                    name,
                    from: 0,
                    limit: 100,
                    filter,
                    payload_bytes_max: 0,
                };
                Step::Prepare(queue, peek.into_request())
            }
            // A request for a recent message races with its delivery or its settlement.
            _ => {
                let age = random.length(self.known.len()) - 1;
                self.on_message(self.known.iter().nth_back(age)?.clone(), false)
            }
        })
    }

    pub(super) fn on_prepared(&mut self, queue: String, reply: AdminReply) -> Option<Step> {
        if let Some(source) = OpenRedrive::from_reply(reply.clone()) {
            return Some(self.removal(queue, source.ok()?));
        }
        let page = Peek::from_reply(reply)?.ok()?;
        let message = self.random.pick(&page.messages)?;
        let (id, tag) = (message.id, tag_of(message)?);
        Some(self.on_message(
            Target { queue, id, tag },
            message.state == MessageState::Delayed,
        ))
    }

    fn control(&mut self, queue: String) -> Step {
        let random = &mut self.random;
        let key = random.pick(&CONTROLLED).copied().flatten();
        let number = u32::try_from(random.below(4)).ok().filter(|it| *it > 0);
        let change = match random.below(if key.is_some() { 8 } else { 5 }) {
            0 | 1 => ControlChange::Pause(random.percent(70).then(|| random.between(1, 8_000))),
            2..=4 => ControlChange::Resume,
            5 | 6 => ControlChange::Limit(number),
            _ => ControlChange::Weight(number),
        };
        match (key, change) {
            (Some(key), ControlChange::Pause(Some(ms)))
                if ms % 2 == 0 && !queue.ends_with(".dlq") =>
            {
                pause_in_vhost(queue, key, ms)
            }
            _ => control(queue, key, change),
        }
    }

    fn on_message(&mut self, target: Target, is_delayed: bool) -> Step {
        let action = match self.random.below(if is_delayed { 16 } else { 6 }) {
            0 => Action::Show {
                payload_bytes_max: 8,
            },
            draw @ 1..=4 if self.random.one_in(3) => Action::CancelAndForget { force: draw > 2 },
            draw @ 1..=4 => Action::Cancel { force: draw > 2 },
            _ => Action::Release,
        };
        let key = idempotency_key(target.tag).filter(|_| self.random.one_in(2));
        on_message(target, key, action)
    }

    fn removal(&mut self, queue: String, source: RedriveSource) -> Step {
        let (random, mut filter) = (&mut self.random, Filter::default());
        while filter == Filter::default() || random.one_in(5) {
            match random.below(4) {
                0 => filter.state = random.pick(&STATES).copied(),
                1 => {
                    filter.fairness_key = random
                        .pick(&CONTROLLED)
                        .copied()
                        .flatten()
                        .map(str::to_owned)
                }
                2 => filter.headers = vec![(GROUP_HEADER.to_owned(), random.below(3).to_string())],
                _ => filter.contains = Some(random.below(10).to_string()),
            }
        }
        let mut step = RemovalStep {
            queue: source.queue,
            positions: source.end.saturating_sub(random.between(1, 80))..source.end,
            filter,
            count: random.length(12) as u64,
            dry_run: random.one_in(5),
        };
        let draw = random.below(12);
        let is_forced = matches!(draw, 4 | 5);
        let request = match draw {
            0 => {
                // The checks treat a purge as a removal that every message matches.
                (step.positions, step.filter) = (0..0, Filter::default());
                (step.count, step.dry_run) = (u32::MAX.into(), false);
                let (vhost, name) = (VhostId::DEFAULT, queue.clone());
                ForgettingPurge { vhost, name }.into_request()
            }
            _ if is_forced => ForcedStep {
                step: step.clone(),
                forgets_keys: draw == 4,
            }
            .into_request(),
            1..=3 => ForgettingStep { step: step.clone() }.into_request(),
            _ => step.clone().into_request(),
        };
        Step::Call(
            JobRequest::Removal {
                queue,
                step,
                is_forced,
                progress: None,
            },
            request,
        )
    }
}

/// The pause also reaches the other families, so it ends by itself, and has a key that gets no
/// other control.
fn pause_in_vhost(queue: String, like: &str, ms: u64) -> Step {
    let key = if like.starts_with("script") {
        "script-1"
    } else {
        "2"
    };
    let request = PauseTenant {
        vhost: VhostId::DEFAULT,
        key: key.to_owned(),
        duration_ms: Some(ms),
    };
    let entry = JobRequest::Control {
        queue,
        key: Some(key.to_owned()),
        change: ControlChange::Pause(Some(ms)),
    };
    Step::Call(entry, request.into_request())
}

fn control(queue: String, key: Option<&str>, change: ControlChange) -> Step {
    let key = key.map(str::to_owned);
    let request = SetControl {
        vhost: VhostId::DEFAULT,
        name: queue.clone(),
        key: key.clone(),
        changes: vec![change],
    };
    Step::Call(
        JobRequest::Control { queue, key, change },
        request.into_request(),
    )
}

fn on_message(Target { queue, id, tag }: Target, key: Option<String>, action: Action) -> Step {
    let selector = key.map_or(Selector::Id(id), Selector::IdempotencyKey);
    let request = OnMessage {
        vhost: VhostId::DEFAULT,
        name: queue.clone(),
        selector,
        action,
    };
    // The checks treat both kinds of cancellation alike.
    let action = match action {
        Action::CancelAndForget { force } => Action::Cancel { force },
        Action::Show { .. } | Action::Cancel { .. } | Action::Release => action,
    };
    Step::Call(
        JobRequest::OnMessage {
            queue,
            tag,
            action,
            found: None,
        },
        request.into_request(),
    )
}

/// Ends the pauses and delays that would outlast the run.
pub(crate) fn unblock(listing: &Listing) -> Vec<Step> {
    let queue = || listing.queue.clone();
    let paused = CONTROLLED.into_iter().filter(|it| {
        listing
            .controls_of(*it)
            .pause
            .is_some_and(|it| it.remaining_ms.is_none())
    });
    let resumes = paused.map(|key| control(queue(), key, ControlChange::Resume));
    let delayed = listing
        .messages
        .iter()
        .filter(|it| it.due_at >= Some(it.id.enqueued_at().after_ms(LONG_DELAY_MS / 2)));
    let releases = delayed.filter_map(|it| {
        let target = Target {
            queue: queue(),
            id: it.id,
            tag: tag_of(it)?,
        };
        Some(on_message(target, None, Action::Release))
    });
    resumes.chain(releases).collect()
}

/// `None` if a removal or a purge has failed.
fn progress_in(reply: AdminReply) -> Option<RemovalProgress> {
    if let Some(purged) = ForgettingPurge::from_reply(reply.clone()) {
        return Some(RemovalProgress {
            removed: purged.ok()?,
            ..RemovalProgress::default()
        });
    }
    RemovalStep::from_reply(reply.clone())
        .or_else(|| ForcedStep::from_reply(reply.clone()))
        .or_else(|| ForgettingStep::from_reply(reply))?
        .ok()
}

/// Confirms the call that was sent at `tick`, or forgets it if it has changed nothing.
pub(super) fn on_reply(
    jobs: &mut JobHistory,
    tick: u64,
    reply: AdminReply,
    cx: &mut Cx<'_>,
) -> Check {
    cx.trace
        .note(cx.now, || format!("  call {tick}: {reply:?}"));
    let Some(mut call) = jobs.calls.remove(&tick) else {
        return Ok(());
    };
    match &mut call.request {
        JobRequest::OnMessage {
            tag, action, found, ..
        } => {
            let Some(Ok(report)) = OnMessage::from_reply(reply) else {
                return Ok(());
            };
            lookups::on_report(*tag, *action, &report)?;
            *found = report.message;
        }
        JobRequest::Removal { progress, .. } => {
            let Some(report) = progress_in(reply) else {
                return Ok(());
            };
            *progress = Some(report);
        }
        JobRequest::Control { .. } | JobRequest::Settle { .. } => {
            let result =
                PauseTenant::from_reply(reply.clone()).or_else(|| SetControl::from_reply(reply));
            ensure(result == Some(Ok(())), protocol::NAME, || {
                format!("{call:?} was answered with {result:?}")
            })?;
        }
    }
    call.confirmed_at = Some(cx.history.tick());
    jobs.calls.insert(tick, call);
    Ok(())
}
