//! A fake script host without Lua. A script is a word or two, and message headers determine its
//! result.
//!
//! `on_enqueue` fails or times out if the header `fails` or `hangs` equals the script's text.
//! Otherwise it returns `tenant` as the fairness key, `w` as the weight, and `@name` as an
//! attribute. The script `config K` also returns the attribute `config` with `fila.get("K")`.
//!
//! `on_failure`: `retry`, `retry 500`, `dlq`, `nil`, `hang`; any other text fails.
//!
//! A script containing `syntax` does not compile.

use tanda_model::{
    CallContent, Classification, Content, Decision, EnqueueCall, Lsn, Output, Request, ScriptFault,
    ScriptOutcome, ScriptRun, ScriptTask,
};

use super::late_reads::Data;
use super::{Harness, MemJournal};

impl Harness {
    /// Takes the pending runs, with their contents loaded.
    pub(crate) fn script_runs(&mut self) -> Vec<ScriptRun> {
        let mut runs = Vec::new();
        self.engine.pickup().take_script_runs(&mut runs);
        for run in &mut runs {
            let contents: Vec<&mut CallContent> = match &mut run.task {
                ScriptTask::Check => Vec::new(),
                ScriptTask::Enqueue(calls) => calls.iter_mut().map(|it| &mut it.content).collect(),
                ScriptTask::Failure(calls) => calls.iter_mut().map(|it| &mut it.content).collect(),
            };
            for content in contents {
                if let CallContent::Log { at, len } = *content {
                    self.journal.reads.delivered.insert(Data::Content(at));
                    *content = match self.journal.content(at, len) {
                        Some(bytes) => CallContent::Here(bytes.into()),
                        None => CallContent::Unreadable,
                    };
                }
            }
        }
        runs
    }

    /// Takes the only pending run.
    pub(crate) fn script_run(&mut self) -> ScriptRun {
        let runs = self.script_runs();
        let [run] = <[ScriptRun; 1]>::try_from(runs).expect("one run");
        run
    }

    /// Executes a run, reports its outcome and returns the engine's outputs.
    pub(crate) fn finish(&mut self, run: ScriptRun) -> Vec<Output> {
        let outcome = execute(&run);
        self.finish_with(run, outcome)
    }

    pub(crate) fn finish_with(&mut self, run: ScriptRun, outcome: ScriptOutcome) -> Vec<Output> {
        let run = Box::new(run);
        self.handle(Request::ScriptDone { run, outcome })
    }

    /// Runs scripts and engine passes until idle.
    pub(crate) fn run_scripts(&mut self) -> Vec<Output> {
        let mut out = self.run();
        loop {
            let runs = if self.has_host {
                self.script_runs()
            } else {
                Vec::new()
            };
            if runs.is_empty() {
                return out;
            }
            for run in runs {
                out.extend(self.finish(run));
            }
            out.extend(self.run());
        }
    }
}

impl MemJournal {
    pub(crate) fn content(&self, at: Lsn, len: u32) -> Option<Vec<u8>> {
        let at = self.copies.get(&at).copied().unwrap_or(at);
        let next = self.records.partition_point(|(start, _)| *start <= at);
        let (start, record) = self.records.get(next.checked_sub(1)?)?;
        let from = usize::try_from(at.0 - start.0).unwrap();
        let to = from + usize::try_from(len).unwrap();
        record.get(from..to).map(<[u8]>::to_vec)
    }
}

pub(crate) fn execute(run: &ScriptRun) -> ScriptOutcome {
    let scripts = &run.scripts;
    match &run.task {
        ScriptTask::Check => {
            let all = [&scripts.on_enqueue, &scripts.on_failure];
            let bad = all.into_iter().flatten().find(|it| it.contains("syntax"));
            ScriptOutcome::Checked(match bad {
                Some(text) => Err(format!("line 1: {text}")),
                None => Ok(()),
            })
        }
        ScriptTask::Enqueue(calls) => {
            let script = scripts.on_enqueue.as_deref().expect("an on_enqueue script");
            let results = calls.iter().map(|call| on_enqueue(run, script, call));
            ScriptOutcome::Enqueue(results.collect())
        }
        ScriptTask::Failure(calls) => {
            let script = scripts.on_failure.as_deref().expect("an on_failure script");
            let results = calls.iter().map(|_| on_failure(script));
            ScriptOutcome::Failure(results.collect())
        }
    }
}

fn on_enqueue(
    run: &ScriptRun,
    script: &str,
    call: &EnqueueCall,
) -> Result<Classification, ScriptFault> {
    let CallContent::Here(bytes) = &call.content else {
        return Err(ScriptFault::Unreadable);
    };
    let content = Content::new(call.form, bytes);
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let header = |name: &str| content.header(name.as_bytes()).map(|it| text(&it));
    let names = |name: &str| header(name).is_some_and(|all| all.split(' ').any(|it| it == script));
    if names("fails") {
        return Err(ScriptFault::Failed(format!("{script} failed")));
    }
    if names("hangs") {
        return Err(ScriptFault::TimedOut);
    }
    let attributes = content.headers().filter_map(|(name, value)| {
        let name = name.strip_prefix(b"@")?;
        Some((text(name), text(&value)))
    });
    let mut attributes: Vec<_> = attributes.collect();
    if let Some(key) = script.strip_prefix("config ")
        && let Some(value) = run.runtime.get(key)
    {
        attributes.push(("config".to_owned(), value.clone()));
    }
    if script == "builds on claims" {
        let (key, weight) = call.claims();
        return Ok(Classification {
            fairness_key: Some(format!("t:{key}")),
            weight: Some(2 * weight),
            attributes,
        });
    }
    Ok(Classification {
        fairness_key: header("tenant"),
        weight: header("w").map(|weight| weight.parse().unwrap()),
        attributes,
    })
}

fn on_failure(script: &str) -> Result<Option<Decision>, ScriptFault> {
    if let Some(delay) = script.strip_prefix("retry ") {
        let delay_ms = Some(delay.parse().unwrap());
        return Ok(Some(Decision::Retry { delay_ms }));
    }
    match script {
        "retry" => Ok(Some(Decision::Retry { delay_ms: None })),
        "dlq" => Ok(Some(Decision::DeadLetter)),
        "nil" => Ok(None),
        "hang" => Err(ScriptFault::TimedOut),
        other => Err(ScriptFault::Failed(format!("{other} failed"))),
    }
}
