//! A cache of Lua states, loaded on demand.
//!
//! - A state is discarded after a call that runs out of time or memory.
//! - A call that runs out of memory in a reused state is retried in a fresh one, so that data
//!   accumulated in a script's locals never fails a message.
//! - The least recently used states are evicted when the total exceeds the memory limit.

use std::{
    cell::RefCell,
    collections::HashMap,
    rc::Rc,
    time::{Duration, Instant},
};

use crate::{
    enqueue::{self, Classification, EnqueueCall},
    error::{CallError, ScriptError},
    failure::{self, Decision, FailureCall},
    hook::{Hook, HookKind},
    limits::{Limits, SOURCE_BYTES_MAX},
    packed::Packed,
    sandbox::{Runtime, RuntimeCell},
};

/// The script of one hook of a queue.
#[derive(Clone, Copy, Debug)]
pub struct Script<'a> {
    /// Identifies the script; unique across sources and queues.
    pub version: u64,
    /// The queue's name, which the script sees.
    pub queue: &'a str,
    /// The Lua source.
    pub source: &'a str,
}

/// A cached, idle Lua state.
#[derive(Debug)]
struct CachedState {
    hook: Hook,
    used_bytes: usize,
    used_at: u64,
}

/// Runs hooks and caches their Lua states. Bound to the thread that created it.
#[derive(Debug)]
pub struct Host {
    limits: Limits,
    runtime: RuntimeCell,
    kept: HashMap<(u64, HookKind), CachedState>,
    kept_bytes: usize,
    /// Turn counter for LRU eviction.
    clock: u64,
    scratch: Scratch,
}

/// Buffers reused across calls.
#[derive(Debug, Default)]
struct Scratch {
    packed: Packed,
    read: Vec<u8>,
}

/// The calls of one turn, and the time that they may take together.
struct Batch<I> {
    calls: I,
    budget: Duration,
}

impl Host {
    /// Creates an empty host.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            runtime: Rc::new(RefCell::new(Runtime::default())),
            kept: HashMap::new(),
            kept_bytes: 0,
            clock: 0,
            scratch: Scratch::default(),
        }
    }

    /// Replaces the configuration that `fila.get` reads.
    pub fn set_runtime(&mut self, runtime: Runtime) {
        self.runtime.replace(runtime);
    }

    /// Checks that a source compiles, loads within the limits and defines its hook. Caches nothing.
    ///
    /// # Errors
    /// Returns the error message, with its line number.
    pub fn check(&self, kind: HookKind, queue: &str, source: &str) -> Result<(), String> {
        let loaded = self.load(kind, queue, source);
        loaded.map(|_| ()).map_err(|broken| {
            let error = self.error_of(broken);
            match error {
                ScriptError::Failed(text) => text,
                ScriptError::TimedOut => format!(
                    "the code outside of {} ran for longer than {:?}",
                    kind.name(),
                    self.limits.time
                ),
            }
        })
    }

    /// Classifies messages in order, appending to `results`. Stops once `budget` is spent, but
    /// handles at least one message.
    pub fn on_enqueue<'a>(
        &mut self,
        script: &Script<'_>,
        calls: impl IntoIterator<Item = EnqueueCall<'a>>,
        budget: Duration,
        results: &mut Vec<Result<Classification, ScriptError>>,
    ) {
        let calls = calls.into_iter();
        let (kind, batch) = (HookKind::OnEnqueue, Batch { calls, budget });
        self.turn(kind, script, batch, results, |hook, scratch, call| {
            enqueue::call(hook, call, &mut scratch.packed, &mut scratch.read)
        });
    }

    /// Like [`Self::on_enqueue`], for failed deliveries. `None` defers to the retry policy.
    pub fn on_failure<'a>(
        &mut self,
        script: &Script<'_>,
        calls: impl IntoIterator<Item = FailureCall<'a>>,
        budget: Duration,
        results: &mut Vec<Result<Option<Decision>, ScriptError>>,
    ) {
        let calls = calls.into_iter();
        let (kind, batch) = (HookKind::OnFailure, Batch { calls, budget });
        self.turn(kind, script, batch, results, |hook, scratch, call| {
            failure::call(hook, call, &mut scratch.packed)
        });
    }

    /// Drops the states of a script that will not be called again.
    pub fn forget(&mut self, version: u64) {
        for kind in [HookKind::OnEnqueue, HookKind::OnFailure] {
            self.take((version, kind));
        }
    }

    /// Memory used by all cached states.
    #[must_use]
    pub const fn used_bytes(&self) -> usize {
        self.kept_bytes
    }

    fn turn<C, T>(
        &mut self,
        kind: HookKind,
        script: &Script<'_>,
        batch: Batch<impl Iterator<Item = C>>,
        results: &mut Vec<Result<T, ScriptError>>,
        call: impl Fn(&mut Hook, &mut Scratch, &C) -> Result<T, CallError>,
    ) {
        let Batch { calls, budget } = batch;
        let started = Instant::now();
        let mut hook = self.take((script.version, kind));
        hook.iter().for_each(Hook::start_turn);
        for item in calls {
            let result = self.call(&mut hook, kind, script, |hook, scratch| {
                call(hook, scratch, &item)
            });
            results.push(result);
            let ended_at = hook.as_ref().map_or_else(Instant::now, Hook::ended_at);
            if ended_at.saturating_duration_since(started) >= budget {
                break;
            }
        }
        if let Some(hook) = hook {
            self.keep((script.version, kind), hook);
        }
    }

    /// Makes one call. Leaves `state` empty if the state must be discarded.
    fn call<T>(
        &mut self,
        state: &mut Option<Hook>,
        kind: HookKind,
        script: &Script<'_>,
        mut call: impl FnMut(&mut Hook, &mut Scratch) -> Result<T, CallError>,
    ) -> Result<T, ScriptError> {
        loop {
            let mut hook = match state.take() {
                Some(hook) => hook,
                None => self
                    .load(kind, script.queue, script.source)
                    .map_err(|broken| self.error_of(broken))?,
            };
            match call(&mut hook, &mut self.scratch) {
                Ok(value) => {
                    *state = Some(hook);
                    return Ok(value);
                }
                Err(CallError::Failed(text)) => {
                    *state = Some(hook);
                    return Err(ScriptError::Failed(text));
                }
                // Earlier calls may have filled the state, so retry in a fresh one.
                Err(CallError::Memory) if hook.calls > 1 => {}
                Err(broken) => return Err(self.error_of(broken)),
            }
        }
    }

    fn error_of(&self, broken: CallError) -> ScriptError {
        match broken {
            CallError::Failed(text) => ScriptError::Failed(text),
            CallError::Time => ScriptError::TimedOut,
            CallError::Memory => ScriptError::Failed(format!(
                "the script needs more memory than its limit of {} bytes",
                self.limits.memory_bytes
            )),
        }
    }

    fn load(&self, kind: HookKind, queue: &str, source: &str) -> Result<Hook, CallError> {
        if source.len() > SOURCE_BYTES_MAX {
            let len = source.len();
            return Err(CallError::Failed(format!(
                "the script has {len} bytes; at most {SOURCE_BYTES_MAX}"
            )));
        }
        Hook::load(kind, queue, source, &self.limits, &self.runtime)
    }

    fn take(&mut self, key: (u64, HookKind)) -> Option<Hook> {
        let kept = self.kept.remove(&key)?;
        self.kept_bytes -= kept.used_bytes;
        Some(kept.hook)
    }

    /// Caches a state, evicting the least recently used ones as needed.
    fn keep(&mut self, key: (u64, HookKind), hook: Hook) {
        let used_bytes = hook.used_bytes();
        while self.kept_bytes + used_bytes > self.limits.states_bytes_max {
            let oldest = self.kept.iter().min_by_key(|(_, kept)| kept.used_at);
            let Some(oldest) = oldest.map(|(key, _)| *key) else {
                break;
            };
            self.take(oldest);
        }
        self.clock += 1;
        let used_at = self.clock;
        self.kept_bytes += used_bytes;
        self.kept.insert(
            key,
            CachedState {
                hook,
                used_bytes,
                used_at,
            },
        );
    }
}
