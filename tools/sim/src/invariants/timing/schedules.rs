//! A schedule has the state that was confirmed last. It stores each occurrence at most once, never
//! early, and nothing while it is paused or deleted. A healed broker stores the latest occurrence.

use core::str::FromStr;

use tanda_model::manage::schedules::ScheduleReport;
use tanda_model::schedule::{CLOCK_STEP_MS_MAX, Calendar, NAME_HEADER, TIME_HEADER};
use tanda_model::{Content, MessageId, Millis};

use crate::clients::Cx;
use crate::coverage::Skippable;
use crate::failure::{Check, Violation, ensure};
use crate::history::History;
use crate::history::schedules::{Occurrence, ScheduleHistory, State, States};
use crate::history::timing::TimingHistory;

pub(crate) const NAME: &str = "an occurrence is stored once and on time";

/// Checks a reported state.
pub(crate) fn on_state(name: &str, state: Option<State>, possible: &States) -> Check {
    ensure(
        possible.contains(&state),
        crate::invariants::settings_last::NAME,
        || format!("the schedule {name:?} is {state:?}; possible: {possible:?}"),
    )
}

/// The reports must show what was confirmed by the tick `since`.
pub(crate) fn when_listed(history: &TimingHistory, since: u64, all: &[ScheduleReport]) -> Check {
    history.schedules.iter().try_for_each(|(name, it)| {
        let report = all.iter().find(|it| it.name == *name);
        on_state(
            name,
            report.map(|report| it.state_in(report)),
            &it.since(since),
        )
    })
}

/// Checks and records a delivered message that the client has not published.
pub(crate) fn on_message(
    cx: &mut Cx<'_>,
    history: &mut TimingHistory,
    id: MessageId,
    content: Content<'_>,
) -> Check {
    let read = || {
        let name: String = parse(&content.header(NAME_HEADER.as_bytes())?)?;
        let at = Millis(parse(&content.header(TIME_HEADER.as_bytes())?)?);
        let version = parse(content.payload().ok()?)?;
        history
            .schedules
            .keys()
            .find(|it| **it == name)
            .map(|name| (*name, Occurrence { version, at }))
    };
    let (name, new) = read().ok_or_else(|| Violation {
        invariant: NAME,
        detail: format!("no schedule has the message {id:?}"),
    })?;
    let it = history.schedules.entry(name).or_default();
    if it.stored.insert(id, new).is_some() || it.runs.contains(&id) {
        return Ok(());
    }
    cx.trace
        .note(cx.now, || format!("  {name}: {id:?} is {new:?}"));
    // A spread only delays an occurrence, so another spread must not repeat it.
    let undelayed = |of: &Occurrence| Some(of.at.0 - it.specs.get(of.version)?.delay_ms(name));
    let has_other_delay = |old: &Occurrence| {
        let versions = old.version.min(new.version)..=old.version.max(new.version);
        let specs = it.specs.get(versions).unwrap_or_default();
        specs
            .iter()
            .any(|it| Some(new.at.0 - it.delay_ms(name)) != undelayed(&new))
    };
    let twins = it.stored.iter().filter(|(other, old)| {
        **other != id
            && undelayed(old) == undelayed(&new)
            && !it.runs.contains(other)
            && !may_repeat(cx.history, it, [**other, id], has_other_delay(old))
    });
    let twin = twins
        .map(|(other, _)| ([*other, id], "was stored twice"))
        .next();
    let problem = problem(cx.history, (name, it), id, new).map(|it| ([id, id], it));
    it.unexplained.extend(problem.or(twin));
    are_explained(name, it)
}

/// Records the reply to a manual run, with its message unless it was refused.
pub(crate) fn on_run(name: &str, it: &mut ScheduleHistory, id: Option<MessageId>) -> Check {
    it.unanswered_runs -= 1;
    it.runs.extend(id);
    it.unexplained
        .retain(|(ids, _)| id.is_none_or(|id| !ids.contains(&id)));
    are_explained(name, it)
}

/// The queue is empty, and no occurrence waits for a retry. No request is in flight since `healed`.
pub(crate) fn when_drained(
    run: &History,
    history: &TimingHistory,
    [healed, now]: [Millis; 2],
    report: &ScheduleReport,
) -> Check {
    let (spec, errors) = (&report.spec, run.wall_errors.within(now..=now));
    let (Some(it), Ok(mut calendar), false) = (
        history.schedules.get(&*report.name),
        Calendar::new(&spec.rule),
        report.progress.is_paused,
    ) else {
        return Ok(());
    };
    let latest = calendar
        .around(now.after_ms(*errors.start()), spec.delay_ms(&report.name))
        .start;
    // A request makes a schedule count from then, and so may a clock that was set back.
    let clock_set = run.wall_errors.changes.last().map(|it| it.0);
    let since = it.settled_at(healed).max(clock_set.unwrap_or_default());
    // An occurrence before the last change may have had a shorter delay.
    let has_longer_delay = it
        .specs
        .iter()
        .any(|it| it.delay_ms(&report.name) < spec.delay_ms(&report.name));
    // A new schedule starts with the first occurrence whose time before the delay is still ahead.
    let awaits_delay = has_longer_delay || report.progress.last.is_none();
    let since = since.after_ms(spec.delay_ms(&report.name) * u64::from(awaits_delay));
    let may_be_missing = latest <= since.after_ms(*errors.end())
        || latest.until(now.after_ms(*errors.end())) > spec.catch_up_ms;
    if run.checks.skips(Skippable::TIMING_LATEST, may_be_missing) {
        return Ok(());
    }
    let recent = latest..=now.after_ms(*errors.end());
    let is_stored = it
        .stored
        .iter()
        .any(|(id, stored)| recent.contains(&stored.at) && !it.runs.contains(id));
    ensure(is_stored, NAME, || {
        format!("at {now:?}, {report:?} has not stored {latest:?}")
    })
}

/// Why no occurrence explains a message.
fn problem(
    run: &History,
    (name, it): (&str, &ScheduleHistory),
    id: MessageId,
    Occurrence { version, at }: Occurrence,
) -> Option<&'static str> {
    let spec = it.specs.get(version);
    if spec.and_then(|it| it.times_after(name, Millis(at.0 - 1)).next()) != Some(at) {
        return Some("has a time that its rule lacks");
    }
    let stored = id.enqueued_at();
    // The ID does not tell the run's time if its leader's clock was behind.
    let is_unclear = run.leaders.lags.iter().any(|it| it.contains(&stored));
    let is_paused = false;
    if run.checks.skips(Skippable::TIMING_OCCURRENCES, is_unclear) {
        None
    } else if at > stored.after_ms(*run.wall_errors.within(stored..=stored).end()) {
        Some("is early")
    } else if !it
        .within(&(stored..=stored))
        .contains(&Some(State { version, is_paused }))
    {
        Some("follows a pause, a change or a deletion")
    } else {
        None
    }
}

/// A deletion drops the schedule's cursor, and a clock that is set far back resets it.
fn may_repeat(
    run: &History,
    it: &ScheduleHistory,
    ids: [MessageId; 2],
    has_other_delay: bool,
) -> bool {
    let [a, b] = ids.map(|it| it.enqueued_at());
    let span = a.min(b)..=a.max(b);
    let (may_be_deleted, errors) = (
        it.within(&span).contains(&None),
        run.wall_errors.within(span),
    );
    let step_ms = errors.end() - errors.start();
    step_ms > CLOCK_STEP_MS_MAX || (step_ms > 0 || has_other_delay) && may_be_deleted
}

fn are_explained(name: &str, it: &ScheduleHistory) -> Check {
    ensure(it.unexplained.len() <= it.unanswered_runs, NAME, || {
        let all = it
            .unexplained
            .iter()
            .map(|(ids, problem)| (ids, it.stored.get(&ids[1]), problem));
        format!(
            "{name:?} has {} unanswered runs, and {:?}",
            it.unanswered_runs,
            Vec::from_iter(all)
        )
    })
}

fn parse<T: FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}
