//! A fake script host. It returns results after a random delay and in any order, and fails at
//! seeded rates.

use tanda_cluster::Member;
use tanda_model::{
    CallContent, Classification, Content, Decision, FailureCall, Form, Millis, Request,
    ScriptFault, ScriptOutcome, ScriptRun, ScriptTask,
};

use super::Host;
use super::Process;
use crate::Canary;
use crate::history::TAG_HEADER;
use crate::invariants::scripted;
use crate::random::Random;
use tanda_model::GroupId;

pub(crate) struct Scripts {
    random: Random,
    /// Percentages of calls that fail or time out.
    fails: u64,
    times_out: u64,
    takes_ms_max: u64,
    /// Scripts succeed without delay.
    is_reliable: bool,
    /// Identifies the engine that the jobs belong to.
    engine_epoch: u64,
    /// Pending jobs with their completion times.
    jobs: Vec<(Millis, ScriptRun)>,
    /// Decisions about failed messages that were sent to the engine.
    pub(super) decided: Vec<(FailureCall, Decision)>,
}

impl Scripts {
    pub(crate) fn new(seed: u64) -> Self {
        let mut random = Random::stream(seed, "scripts");
        Self {
            fails: random.below(30),
            times_out: random.below(30),
            takes_ms_max: *random.pick(&[1, 50, 3_000]).unwrap_or(&1),
            is_reliable: false,
            engine_epoch: 0,
            jobs: Vec::new(),
            decided: Vec::new(),
            random,
        }
    }

    pub(crate) fn disable_faults(&mut self) {
        self.is_reliable = true;
        for (due, _) in &mut self.jobs {
            *due = Millis(0);
        }
    }

    /// Drops all jobs after a crash.
    pub(super) fn lose(&mut self) {
        self.jobs.clear();
        self.decided.clear();
    }

    /// Drops the jobs of an engine that has ended. Returns whether it has.
    pub(super) fn follow_engine(&mut self, epoch: u64) -> bool {
        let has_ended = core::mem::replace(&mut self.engine_epoch, epoch) != epoch;
        if has_ended {
            self.lose();
        }
        has_ended
    }

    pub(crate) fn take_jobs(&mut self, process: &mut Process, now: Millis) {
        let mut jobs = Vec::new();
        process.take_script_jobs(&mut jobs);
        for job in jobs {
            let takes_ms = if self.is_reliable {
                0
            } else {
                self.random.below(self.takes_ms_max)
            };
            self.jobs.push((now.after_ms(takes_ms), job));
        }
    }

    /// The result of one completed job.
    pub(crate) fn finish(&mut self, canary: Canary, now: Millis) -> Option<Request> {
        let jobs = self.jobs.iter().enumerate();
        let done: Vec<usize> = jobs.filter(|(_, it)| it.0 <= now).map(|(n, _)| n).collect();
        let (_, job) = self.jobs.swap_remove(*self.random.pick(&done)?);
        let outcome = self.run(canary, &job.task);
        let job = Box::new(job);
        Some(Request::ScriptDone { run: job, outcome })
    }

    /// A host for another engine, with the same rates.
    pub(super) fn fork(&self, seed: u64) -> Self {
        Self {
            random: Random::stream(seed, "scripts"),
            jobs: Vec::new(),
            decided: Vec::new(),
            ..*self
        }
    }

    fn fault(&mut self) -> Option<ScriptFault> {
        if self.is_reliable {
            return None;
        }
        let draw = self.random.below(100);
        if draw < self.fails {
            return Some(ScriptFault::Failed("not today".to_owned()));
        }
        (draw < self.fails + self.times_out).then_some(ScriptFault::TimedOut)
    }

    fn run(&mut self, canary: Canary, task: &ScriptTask) -> ScriptOutcome {
        match task {
            ScriptTask::Check => ScriptOutcome::Checked(Ok(())),
            ScriptTask::Enqueue(calls) => {
                let results = calls.iter().map(|call| {
                    self.fault()
                        .map_or_else(|| classify(canary, call.form, &call.content), Err)
                });
                ScriptOutcome::Enqueue(results.collect())
            }
            ScriptTask::Failure(calls) => {
                let results = calls.iter().map(|call| self.decide(canary, call));
                ScriptOutcome::Failure(results.collect())
            }
        }
    }

    fn decide(
        &mut self,
        canary: Canary,
        call: &FailureCall,
    ) -> Result<Option<Decision>, ScriptFault> {
        if let Some(fault) = self.fault() {
            return Err(fault);
        }
        let decision = match self.random.below(4) {
            0 => return Ok(None),
            1 => Decision::DeadLetter,
            2 => Decision::Retry { delay_ms: None },
            _ => Decision::Retry {
                delay_ms: Some(self.random.below(2_000)),
            },
        };
        self.decided.push((call.clone(), decision));
        if canary == Canary::ForgottenDecisions {
            return Ok(Some(Decision::Retry { delay_ms: Some(0) }));
        }
        Ok(Some(decision))
    }
}

fn classify(
    canary: Canary,
    form: Form,
    content: &CallContent,
) -> Result<Classification, ScriptFault> {
    if *content == CallContent::Unreadable {
        return Err(ScriptFault::Unreadable);
    }
    if canary == Canary::IgnoredScripts {
        return Ok(Classification::default());
    }
    let tag = Content::new(form, content.bytes()).header(TAG_HEADER.as_bytes());
    let tag = tag.and_then(|tag| str::from_utf8(&tag).ok()?.parse::<usize>().ok());
    let Some(tag) = tag else {
        return Err(ScriptFault::Failed("no tag".to_owned()));
    };
    let (fairness_key, weight) = scripted::classified(tag);
    Ok(Classification {
        fairness_key: Some(fairness_key),
        weight: Some(weight),
        attributes: vec![("tag".to_owned(), tag.to_string())],
    })
}

impl Host {
    /// Drops the script jobs of an engine that has ended.
    pub(super) fn follow_engine(&mut self) {
        let epoch = self.member().map_or(0, Member::engine_epoch);
        if self.scripts.follow_engine(epoch) {
            self.channel
                .retain(|it| !matches!(it, Request::ScriptDone { .. }));
        }
    }

    /// Collects new script jobs from the node.
    pub(super) fn take_script_jobs(&mut self, now: Millis) {
        self.follow_engine();
        if let Some(process) = &mut self.process {
            self.scripts.take_jobs(process, now);
        }
    }

    /// Returns one completed job to a group's engine, and the decisions in it; `None` if there was
    /// no such job.
    pub(crate) fn finish_script(
        &mut self,
        group: GroupId,
        now: Millis,
    ) -> Option<Vec<(FailureCall, Decision)>> {
        if let Some(replica) = self.replicas.get_mut(&group) {
            return replica.finish_script(now);
        }
        // A script result always fits, as in `server`.
        self.channel
            .push_back(self.scripts.finish(self.canary, self.clock.local(now))?);
        Some(core::mem::take(&mut self.scripts.decided))
    }
}
