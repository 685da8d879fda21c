//! A running job, and its conversion to and from the types of `tanda-script`.

use std::borrow::Cow;
use std::time::Duration;

use tanda_model::{
    CallContent, Classification, Content, Decision, EnqueueCall, FailureCall, FailureReason, Form,
    ScriptFault, ScriptOutcome, ScriptRun, ScriptTask,
};
use tanda_script::{HookKind, Host, Reason, Script, ScriptError};

type EnqueueResult = Result<Classification, ScriptFault>;
type FailureResult = Result<Option<Decision>, ScriptFault>;

/// A job and its results so far.
#[derive(Debug)]
pub(super) struct Work {
    job: ScriptRun,
    results: Results,
}

#[derive(Debug)]
enum Results {
    Check(Option<Result<(), String>>),
    Enqueue(Vec<EnqueueResult>),
    Failure(Vec<FailureResult>),
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TurnResult {
    /// Number of completed calls.
    pub(super) calls: usize,
    /// Whether any call timed out.
    pub(super) timed_out: bool,
}

impl Work {
    pub(super) fn new(job: ScriptRun) -> Self {
        let results = match &job.task {
            ScriptTask::Check => Results::Check(None),
            ScriptTask::Enqueue(calls) => Results::Enqueue(Vec::with_capacity(calls.len())),
            ScriptTask::Failure(calls) => Results::Failure(Vec::with_capacity(calls.len())),
        };
        Self { job, results }
    }

    pub(super) fn version(&self) -> u64 {
        self.job.scripts.version
    }

    /// Checks load scripts, which takes longer than calling them.
    pub(super) const fn is_check(&self) -> bool {
        matches!(self.job.task, ScriptTask::Check)
    }

    pub(super) const fn is_done(&self) -> bool {
        match (&self.job.task, &self.results) {
            (ScriptTask::Enqueue(calls), Results::Enqueue(results)) => results.len() >= calls.len(),
            (ScriptTask::Failure(calls), Results::Failure(results)) => results.len() >= calls.len(),
            (_, Results::Check(result)) => result.is_some(),
            (_, Results::Enqueue(_) | Results::Failure(_)) => true,
        }
    }

    /// Runs calls until `budget` is used up, and at least one.
    pub(super) fn run(&mut self, host: &mut Host, budget: Duration) -> TurnResult {
        host.set_runtime(self.job.runtime.clone());
        let scripts = &*self.job.scripts;
        let script = |source| Script {
            version: scripts.version,
            queue: &self.job.queue,
            source,
        };
        match (&self.job.task, &mut self.results) {
            (ScriptTask::Enqueue(calls), Results::Enqueue(results)) => {
                let left = calls.get(results.len()..).unwrap_or_default();
                match &scripts.on_enqueue {
                    Some(source) => enqueue(host, &script(source), left, budget, results),
                    None => fill(results, left.len(), || Ok(Classification::default())),
                }
            }
            (ScriptTask::Failure(calls), Results::Failure(results)) => {
                let left = calls.get(results.len()..).unwrap_or_default();
                match &scripts.on_failure {
                    Some(source) => failure(host, &script(source), left, budget, results),
                    None => fill(results, left.len(), || Ok(None)),
                }
            }
            (_, Results::Check(result)) => {
                *result = Some(check(host, &self.job));
                TurnResult {
                    calls: 1,
                    timed_out: false,
                }
            }
            (_, Results::Enqueue(_) | Results::Failure(_)) => TurnResult::default(),
        }
    }

    /// Fails all remaining calls.
    pub(super) fn give_up(&mut self, reason: &str) {
        let fault = || ScriptFault::Failed(reason.to_owned());
        match (&self.job.task, &mut self.results) {
            (ScriptTask::Enqueue(calls), Results::Enqueue(results)) => {
                results.resize_with(calls.len(), || Err(fault()));
            }
            (ScriptTask::Failure(calls), Results::Failure(results)) => {
                results.resize_with(calls.len(), || Err(fault()));
            }
            (_, Results::Check(result)) => *result = Some(Err(reason.to_owned())),
            (_, Results::Enqueue(_) | Results::Failure(_)) => {}
        }
    }

    pub(super) fn finish(self) -> (ScriptRun, ScriptOutcome) {
        let outcome = match self.results {
            Results::Check(result) => ScriptOutcome::Checked(result.unwrap_or(Ok(()))),
            Results::Enqueue(results) => ScriptOutcome::Enqueue(results),
            Results::Failure(results) => ScriptOutcome::Failure(results),
        };
        (self.job, outcome)
    }
}

/// Loads the scripts of a job, and fails if one is invalid.
///
/// # Errors
/// Names the script and the problem.
pub fn check(host: &Host, job: &ScriptRun) -> Result<(), String> {
    let scripts = &job.scripts;
    for (kind, source) in [
        (HookKind::OnEnqueue, &scripts.on_enqueue),
        (HookKind::OnFailure, &scripts.on_failure),
    ] {
        if let Some(source) = source {
            host.check(kind, &job.queue, source)?;
        }
    }
    Ok(())
}

fn enqueue(
    host: &mut Host,
    script: &Script<'_>,
    calls: &[EnqueueCall],
    budget: Duration,
    results: &mut Vec<EnqueueResult>,
) -> TurnResult {
    let contents = readable(calls.iter().map(|call| (call.form, &call.content)));
    if contents.is_empty() && !calls.is_empty() {
        return fill(results, 1, || Err(ScriptFault::Unreadable));
    }
    let mut given = Vec::new();
    let calls = calls.iter().zip(&contents);
    let calls = calls.map(|(call, content)| enqueue_call(call, content));
    host.on_enqueue(script, calls, budget, &mut given);
    collect(results, given, |given| Classification {
        fairness_key: given.fairness_key,
        weight: given.weight,
        attributes: given.attributes,
    })
}

fn failure(
    host: &mut Host,
    script: &Script<'_>,
    calls: &[FailureCall],
    budget: Duration,
    results: &mut Vec<FailureResult>,
) -> TurnResult {
    let contents = readable(calls.iter().map(|call| (call.form, &call.content)));
    if contents.is_empty() && !calls.is_empty() {
        return fill(results, 1, || Err(ScriptFault::Unreadable));
    }
    let mut given = Vec::new();
    let calls = calls.iter().zip(&contents);
    let calls = calls.map(|(call, content)| failure_call(call, content));
    host.on_failure(script, calls, budget, &mut given);
    collect(results, given, |given| {
        given.map(|given| match given {
            tanda_script::Decision::Retry { delay_ms } => Decision::Retry { delay_ms },
            tanda_script::Decision::DeadLetter => Decision::DeadLetter,
        })
    })
}

/// The contents before the first unreadable one, in Fila's layout, which is what scripts read for
/// every protocol.
fn readable<'a>(calls: impl Iterator<Item = (Form, &'a CallContent)>) -> Vec<Cow<'a, [u8]>> {
    calls
        .take_while(|(_, content)| matches!(content, CallContent::Here(_)))
        .map(|(form, content)| Content::new(form, content.bytes()).in_fila_layout())
        .collect()
}

fn enqueue_call<'a>(call: &'a EnqueueCall, content: &'a [u8]) -> tanda_script::EnqueueCall<'a> {
    let payload = Content::new(Form::Fila, content)
        .payload()
        .unwrap_or_default();
    let (key, weight) = call.claims();
    tanda_script::EnqueueCall {
        content,
        payload_bytes: payload.len() as u64,
        fairness_key: (!key.is_empty()).then_some(key.as_bytes()),
        weight,
    }
}

fn failure_call<'a>(call: &'a FailureCall, content: &'a [u8]) -> tanda_script::FailureCall<'a> {
    tanda_script::FailureCall {
        content,
        id: call.id.0,
        attempts: call.attempts,
        redrives: call.redrives,
        reason: match call.reason {
            FailureReason::Nack => Reason::Nack(str::from_utf8(&call.error).unwrap_or_default()),
            FailureReason::LeaseExpired => Reason::LeaseExpired,
        },
    }
}

fn fill<T>(results: &mut Vec<T>, count: usize, result: impl Fn() -> T) -> TurnResult {
    results.extend((0..count).map(|_| result()));
    TurnResult {
        calls: count,
        timed_out: false,
    }
}

fn collect<G, T>(
    results: &mut Vec<Result<T, ScriptFault>>,
    given: Vec<Result<G, ScriptError>>,
    translate: impl Fn(G) -> T,
) -> TurnResult {
    let ran = TurnResult {
        calls: given.len(),
        timed_out: given
            .iter()
            .any(|given| matches!(given, Err(ScriptError::TimedOut))),
    };
    results.extend(given.into_iter().map(|given| match given {
        Ok(value) => Ok(translate(value)),
        Err(ScriptError::Failed(text)) => Err(ScriptFault::Failed(text)),
        Err(ScriptError::TimedOut) => Err(ScriptFault::TimedOut),
    }));
    ran
}
