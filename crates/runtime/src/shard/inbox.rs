//! The shard thread's inbox: everything that can wake it.
//!
//! ```text
//!  connections ── requests (bounded) ──┐
//!  other threads ─ finished jobs ──────┼──► Inbox ──► shard thread
//!  HTTP API ───── control messages ────┤
//!  shutdown ───── stop ────────────────┘
//! ```
//!
//! It has one mutex, taken once per batch on each side, and one condition variable, signalled only
//! while the thread sleeps. Requests sent quietly do not wake the thread; `gather` does that later.

use std::{
    collections::VecDeque,
    fmt,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    time::Instant,
};

use tanda_model::{ConnId, ConnRequest, KvInput, Request, SubRequest, VhostId, WatchRequest};
use tokio::sync::Notify;

use super::{
    deferred::{Deferred, Size, vhost_of},
    mailbox::{Mailbox, lock},
};

/// Bounds the requests that wait for the shard.
#[derive(Clone, Copy, Debug)]
pub struct InboxLimits {
    /// Maximum requests, including those that the thread has taken but not finished.
    pub(crate) requests_max: usize,
    /// Maximum total size of those requests ([`Request::weight_bytes`]).
    pub(crate) bytes_max: usize,
}

/// Records that wait for the disk take at most 1/N of the memory limit. Nothing else slows a
/// publisher whose confirms wait for no sync.
const BACKLOG_OF_LIMIT: usize = 8;

impl InboxLimits {
    /// The most that may wait for a commit before the thread stops taking requests.
    pub fn backlog_bytes_max(self, memory_limit_bytes: u64) -> usize {
        match usize::try_from(memory_limit_bytes) {
            Ok(0) | Err(_) => self.bytes_max,
            Ok(limit) => self.bytes_max.min(limit / BACKLOG_OF_LIMIT),
        }
    }
}

/// `O` is the outcome of a flush or background job, and `Q` is a control message.
pub(crate) struct Inbox<O, Q> {
    pub(super) limits: InboxLimits,
    state: Mutex<State<O, Q>>,
    wake: Condvar,
    /// Signalled when the thread sleeps, or is about to, while quietly sent requests wait.
    wake_request: Notify,
}

impl<O, Q> fmt::Debug for Inbox<O, Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inbox")
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}

/// The batch that the thread takes from the inbox.
pub(crate) struct Taken<O, Q> {
    /// In arrival order.
    pub(crate) requests: VecDeque<Request>,
    /// New connections, each announced before its first request.
    pub(crate) opened: Vec<(ConnId, Arc<Mailbox>)>,
    pub(crate) controls: Vec<Q>,
    /// Outcomes of jobs on other threads.
    pub(crate) finished: Vec<O>,
    /// The process is shutting down.
    pub(crate) stop: bool,
}

impl<O, Q> Default for Taken<O, Q> {
    fn default() -> Self {
        Self {
            requests: VecDeque::new(),
            opened: Vec::new(),
            controls: Vec::new(),
            finished: Vec::new(),
            stop: false,
        }
    }
}

/// How long to block on an empty inbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    No,
    /// `None` waits indefinitely.
    Until(Option<Instant>),
}

/// What to take from the inbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Want {
    All,
    /// Everything except requests, which stay queued and apply backpressure.
    NoRequests,
}

struct State<O, Q> {
    waiting: Taken<O, Q>,
    /// The requests in `waiting`.
    waiting_load: Load,
    /// The requests that the thread has taken and not finished.
    taken_load: Load,
    /// The part of `taken_load` that counts only against `deferred_vhosts`. Deferred requests can
    /// wait long, and must not keep those of other virtual hosts out meanwhile.
    deferred_load: Load,
    deferred_vhosts: Vec<VhostId>,
    sleep: Sleep,
    /// All waiting requests were sent quietly, and the thread has not been woken for them.
    is_gathering: bool,
}

/// Request counts and sizes. Kinds that must not starve each other are counted separately.
#[derive(Clone, Copy, Debug, Default)]
struct Load {
    /// Requests whose rejection is reported to the client.
    ordinary: usize,
    /// All others.
    bookkeeping: usize,
    small_bytes: usize,
    /// Bytes of large requests; see [`LARGE_SHARE`].
    large_bytes: usize,
}

/// A request is large if it exceeds 1/N of the byte limit.
const LARGE_SHARE: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sleep {
    Awake,
    WakeOnAny,
    IgnoreRequests,
}

impl<O, Q> Inbox<O, Q> {
    pub(crate) fn new(limits: InboxLimits) -> Self {
        Self {
            limits,
            state: Mutex::new(State {
                waiting: Taken::default(),
                waiting_load: Load::default(),
                taken_load: Load::default(),
                deferred_load: Load::default(),
                deferred_vhosts: Vec::new(),
                sleep: Sleep::Awake,
                is_gathering: false,
            }),
            wake: Condvar::new(),
            wake_request: Notify::new(),
        }
    }

    /// What paused connections may hold: a quarter, so that there is room for their consumers.
    pub(super) const fn paused_max(&self) -> Size {
        Size {
            requests: self.limits.requests_max / 4,
            bytes: self.limits.bytes_max / 4,
        }
    }

    /// Registers a connection, before its first request.
    pub(crate) fn open(&self, conn: ConnId, mailbox: Arc<Mailbox>) {
        lock(&self.state).waiting.opened.push((conn, mailbox));
    }

    /// Sends requests in order, leaving the rejected ones in `requests`. After the first rejection
    /// only bookkeeping is accepted, so that no publish overtakes another.
    pub(crate) fn try_send(&self, requests: &mut Vec<Request>) {
        self.try_send_quietly(requests, 1);
    }

    /// Like `try_send`, but the thread keeps sleeping until `enough` requests wait or
    /// [`Self::wake_shard`] is called. If it wakes for another reason, it takes them.
    pub(crate) fn try_send_quietly(&self, requests: &mut Vec<Request>, enough: usize) {
        if requests.is_empty() {
            return;
        }
        let mut refused = Vec::new();
        let mut full = false;
        let mut state = lock(&self.state);
        let is_first = state.waiting.requests.is_empty();
        for request in requests.drain(..) {
            let bytes = request.weight_bytes();
            let admission = admission(&request);
            let fits = match admission {
                RequestClass::Always => true,
                RequestClass::Bookkeeping => state.load().bookkeeping < self.limits.requests_max,
                RequestClass::Ordinary => {
                    !full && state.load_for(&request).has_capacity(bytes, &self.limits)
                }
            };
            if fits {
                state.waiting_load.add(admission, bytes, &self.limits);
                state.waiting.requests.push_back(request);
            } else {
                full |= admission == RequestClass::Ordinary;
                refused.push(request);
            }
        }
        *requests = refused;
        let is_few = (1..enough).contains(&state.waiting.requests.len());
        state.is_gathering = is_few && (is_first || state.is_gathering);
        let sleeps = state.sleep == Sleep::WakeOnAny;
        let requests_wake = sleeps && is_first && state.is_gathering;
        let notify = sleeps && state.has(Want::All);
        self.notify(state, notify);
        if requests_wake {
            self.wake_request.notify_one();
        }
    }

    /// Returns when the thread is idle except for quietly sent requests. The caller must then call
    /// [`Self::wake_shard`] soon. Only one task may wait.
    pub(crate) async fn wake_requested(&self) {
        self.wake_request.notified().await;
    }

    /// The number of quietly sent requests that are waiting.
    pub(crate) fn gathered(&self) -> usize {
        let state = lock(&self.state);
        usize::from(state.is_gathering) * state.waiting.requests.len()
    }

    /// Wakes the thread if quietly sent requests are still waiting.
    pub(crate) fn wake_shard(&self) {
        let mut state = lock(&self.state);
        state.is_gathering = false;
        let notify = state.sleep == Sleep::WakeOnAny && state.has(Want::All);
        self.notify(state, notify);
    }

    pub(crate) fn is_empty(&self) -> bool {
        let state = lock(&self.state);
        !state.has(Want::All) && !state.is_gathering
    }

    /// Sends a control message.
    pub(crate) fn ask(&self, control: Q) {
        let mut state = lock(&self.state);
        state.waiting.controls.push(control);
        let notify = state.sleep != Sleep::Awake;
        self.notify(state, notify);
    }

    /// Reports the outcome of work on another thread.
    pub(crate) fn finished(&self, outcome: O) {
        let mut state = lock(&self.state);
        state.waiting.finished.push(outcome);
        let notify = state.sleep != Sleep::Awake;
        self.notify(state, notify);
    }

    /// Like [`Self::finished`], for an outcome that can wait until the thread's next deadline.
    pub(crate) fn finished_without_waking(&self, outcome: O) {
        lock(&self.state).waiting.finished.push(outcome);
    }

    /// Asks the thread to finish the pending work and exit.
    pub(crate) fn stop(&self) {
        let mut state = lock(&self.state);
        state.waiting.stop = true;
        let notify = state.sleep != Sleep::Awake;
        self.notify(state, notify);
    }

    /// Signals after unlocking, so that the thread does not wake only to block on the mutex.
    fn notify(&self, mut state: MutexGuard<'_, State<O, Q>>, notify: bool) {
        if notify {
            state.sleep = Sleep::Awake;
        }
        drop(state);
        if notify {
            self.wake.notify_one();
        }
    }

    /// Takes what `want` selects, blocking as `wait` allows. When requests are wanted, `taken` must
    /// hold none: taking marks all earlier requests as finished, except those in `deferred`.
    pub(crate) fn take_with_deferred(
        &self,
        taken: &mut Taken<O, Q>,
        deferred: &Deferred,
        want: Want,
        wait: Wait,
    ) {
        let unfinished = self.load_of(deferred);
        let mut state = lock(&self.state);
        if want == Want::All {
            debug_assert!(
                taken.requests.is_empty(),
                "earlier requests are not finished"
            );
            // Update before sleeping, so that finished requests cause no rejections.
            state.taken_load = unfinished;
            state.deferred_load = unfinished.within_half_of(&self.limits);
            state.deferred_vhosts.clear();
            state.deferred_vhosts.extend(deferred.vhosts());
        }
        if let Wait::Until(until) = wait {
            if want == Want::All && state.is_gathering {
                drop(state);
                self.wake_request.notify_one();
                state = lock(&self.state);
            }
            state = self.sleep(state, want, until);
        }
        if want == Want::All {
            state.is_gathering = false;
            std::mem::swap(&mut state.waiting.requests, &mut taken.requests);
            state.taken_load = std::mem::take(&mut state.waiting_load).plus(unfinished);
        }
        let waiting = &mut state.waiting;
        taken.opened.append(&mut waiting.opened);
        taken.controls.append(&mut waiting.controls);
        taken.finished.append(&mut waiting.finished);
        taken.stop |= std::mem::take(&mut waiting.stop);
    }

    fn load_of(&self, deferred: &Deferred) -> Load {
        let mut load = Load::default();
        for request in deferred.requests() {
            load.add(admission(request), request.weight_bytes(), &self.limits);
        }
        for bytes in deferred.split_bytes() {
            load.add(RequestClass::Ordinary, bytes, &self.limits);
        }
        load
    }

    fn sleep<'a>(
        &self,
        mut state: MutexGuard<'a, State<O, Q>>,
        want: Want,
        until: Option<Instant>,
    ) -> MutexGuard<'a, State<O, Q>> {
        while !state.has(want) {
            let left = until.map(|until| until.saturating_duration_since(Instant::now()));
            if left.is_some_and(|left| left.is_zero()) {
                break;
            }
            state.sleep = match want {
                Want::All => Sleep::WakeOnAny,
                Want::NoRequests => Sleep::IgnoreRequests,
            };
            state = match left {
                None => self
                    .wake
                    .wait(state)
                    .unwrap_or_else(PoisonError::into_inner),
                Some(left) => {
                    let woken = self.wake.wait_timeout(state, left);
                    woken.unwrap_or_else(PoisonError::into_inner).0
                }
            };
            state.sleep = Sleep::Awake;
        }
        state
    }
}

impl<O, Q> State<O, Q> {
    const fn load(&self) -> Load {
        self.waiting_load.plus(self.taken_load)
    }

    /// The load that counts against this request.
    fn load_for(&self, request: &Request) -> Load {
        let mut load = self.load();
        if !vhost_of(request).is_some_and(|vhost| self.deferred_vhosts.contains(&vhost)) {
            load.ordinary -= self.deferred_load.ordinary;
            load.small_bytes -= self.deferred_load.small_bytes;
        }
        load
    }

    fn has(&self, want: Want) -> bool {
        let waiting = &self.waiting;
        let requests = !waiting.requests.is_empty() && !self.is_gathering && want == Want::All;
        requests || !waiting.finished.is_empty() || !waiting.controls.is_empty() || waiting.stop
    }
}

impl Load {
    const fn plus(self, other: Self) -> Self {
        Self {
            ordinary: self.ordinary + other.ordinary,
            bookkeeping: self.bookkeeping + other.bookkeeping,
            small_bytes: self.small_bytes + other.small_bytes,
            large_bytes: self.large_bytes + other.large_bytes,
        }
    }

    /// The ordinary requests and small bytes, each capped at half of its limit.
    fn within_half_of(self, limits: &InboxLimits) -> Self {
        Self {
            ordinary: self.ordinary.min(limits.requests_max / 2),
            small_bytes: self.small_bytes.min(limits.bytes_max / 2),
            ..Self::default()
        }
    }

    fn add(&mut self, admission: RequestClass, bytes: usize, limits: &InboxLimits) {
        match admission {
            RequestClass::Ordinary => self.ordinary += 1,
            RequestClass::Always | RequestClass::Bookkeeping => self.bookkeeping += 1,
        }
        if is_large(bytes, limits) {
            self.large_bytes += bytes;
        } else {
            self.small_bytes += bytes;
        }
    }

    /// A large request of any size fits if no other large one is waiting; otherwise small requests
    /// could starve it. Half of the byte limit is reserved for small requests, so that large ones
    /// cannot starve them.
    fn has_capacity(&self, bytes: usize, limits: &InboxLimits) -> bool {
        let all = self.small_bytes.saturating_add(self.large_bytes);
        let in_all = all.saturating_add(bytes) <= limits.bytes_max;
        let in_its_part = if is_large(bytes, limits) {
            self.large_bytes == 0
        } else {
            self.small_bytes.saturating_add(bytes) <= limits.bytes_max / 2
        };
        self.ordinary < limits.requests_max && (in_all || in_its_part)
    }
}

const fn is_large(bytes: usize, limits: &InboxLimits) -> bool {
    bytes > limits.bytes_max / LARGE_SHARE
}

/// How a request is treated when the inbox is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestClass {
    /// Never rejected: there are at most two per connection, and a few per queue.
    Always,
    /// Rarely rejected: the connection merges rejected ones and sends them again.
    Bookkeeping,
    /// Rejected first: the client is told to retry.
    Ordinary,
}

const fn admission(request: &Request) -> RequestClass {
    match request {
        Request::Conn(
            _,
            ConnRequest::Connect(_)
            | ConnRequest::Disconnect
            | ConnRequest::GotUndelivered(_)
            | ConnRequest::Attach(_)
            | ConnRequest::Adopt(_)
            | ConnRequest::Detach,
        )
        | Request::Kv(_, KvInput::Undelivered(..))
        | Request::ScriptDone { .. } => RequestClass::Always,
        Request::Conn(
            _,
            ConnRequest::Drained(_) | ConnRequest::Pool(..) | ConnRequest::CancelWait(_),
        )
        | Request::Sub(_, SubRequest::Grant(_) | SubRequest::Unsubscribe(_))
        | Request::Watch(_, WatchRequest::Stop | WatchRequest::Drained(_)) => {
            RequestClass::Bookkeeping
        }
        Request::Queue(..)
        | Request::Sub(_, SubRequest::Subscribe(_) | SubRequest::Resume(..))
        | Request::Kv(_, KvInput::Command(_))
        | Request::Watch(_, WatchRequest::Start(_))
        | Request::Admin { .. } => RequestClass::Ordinary,
    }
}

#[cfg(test)]
mod tests;
