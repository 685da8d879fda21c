//! A script thread: takes jobs, gives each a bounded turn, and returns the results.

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread::JoinHandle,
    time::{Duration, Instant},
};

use tanda_script::{Host, Limits, thread_cpu_time};

use super::{
    JobCallback,
    pace::Spent,
    scheduler::{Next, Scheduler, ScriptThread},
    work::{TurnResult, Work},
};

/// Length of one turn. A call in progress at its end runs to completion.
const TURN: Duration = Duration::from_millis(1);
/// The slow thread rests this many times as long as it worked.
const REST_TIMES: u32 = 3;
/// Scripts and their compiler recurse. Only the part of the stack that is used takes memory.
const STACK_BYTES: usize = 8 << 20;

pub(super) fn start(
    scheduler: Arc<Scheduler>,
    thread: ScriptThread,
    limits: Limits,
    done: JobCallback,
) -> io::Result<JoinHandle<()>> {
    let name = match thread {
        ScriptThread::Quick => "tanda-scripts",
        ScriptThread::Slow => "tanda-slow-scr",
    };
    std::thread::Builder::new()
        .name(name.to_owned())
        .stack_size(STACK_BYTES)
        .spawn(move || run(&scheduler, thread, limits, &done))
}

fn run(scheduler: &Arc<Scheduler>, thread: ScriptThread, limits: Limits, done: &JobCallback) {
    let mut host = Host::new(limits);
    let (mut rest_until, mut bytes) = (None, 0);
    loop {
        let mut work = match scheduler.take(thread, rest_until) {
            Next::Work(work) => work,
            Next::Help => {
                help(scheduler, limits, done);
                continue;
            }
            Next::End => break,
        };
        let (version, started) = (work.version(), thread_cpu_time());
        let ran = turn(&mut work, &mut host, limits);
        let time = thread_cpu_time().saturating_sub(started);
        let before = std::mem::replace(&mut bytes, host.used_bytes());
        scheduler.note_memory(before, bytes);
        if thread == ScriptThread::Slow {
            rest_until = Some(Instant::now() + time * REST_TIMES);
        }
        let unfinished = if work.is_done() {
            let (job, outcome) = work.finish();
            done(job, outcome);
            None
        } else {
            Some(work)
        };
        let spent = Spent {
            time,
            calls: u32::try_from(ran.calls).unwrap_or(u32::MAX),
            timed_out: ran.timed_out,
        };
        if scheduler.finish_turn(version, unfinished, spent) {
            break;
        }
    }
    drop(host);
    scheduler.note_memory(bytes, 0);
}

/// Starts another, detached, quick thread.
fn help(scheduler: &Arc<Scheduler>, limits: Limits, done: &JobCallback) {
    tracing::warn!(
        "a script has been stuck in one statement for over 100 ms; starting another \
         thread for other scripts"
    );
    let started = start(
        Arc::clone(scheduler),
        ScriptThread::Quick,
        limits,
        Arc::clone(done),
    );
    if let Err(error) = started {
        scheduler.lost_helper();
        tracing::error!("cannot start a script thread: {error}");
    }
}

/// A panic loses only the job and the script states. A script must not crash the broker, whatever
/// bug it triggers in the interpreter.
fn turn(work: &mut Work, host: &mut Host, limits: Limits) -> TurnResult {
    let ran = catch_unwind(AssertUnwindSafe(|| work.run(host, TURN)));
    ran.unwrap_or_else(|_| {
        tracing::error!("bug: running a script panicked; its job is abandoned");
        work.give_up("broker bug: running the script panicked");
        *host = Host::new(limits);
        TurnResult {
            calls: 1,
            timed_out: true,
        }
    })
}
