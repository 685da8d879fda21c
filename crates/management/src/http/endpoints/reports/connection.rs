//! Serves the lines of a connection for watches.

use std::{collections::HashMap, hash::RandomState, io, sync::Arc, time::Duration};

use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tanda_api::report::WatchRequest;
use tanda_model::VhostInfo;
use tanda_runtime::listen::stop_requested;
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader},
    sync::{Semaphore, mpsc},
    task::{AbortHandle, JoinSet},
    time::{MissedTickBehavior, interval, sleep, timeout},
};

use super::handle::Handle;
use super::watch::Watcher;
use crate::http::auth::AuthContext;
use crate::http::cluster::outage::Outage;
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

const WATCHES_MAX: usize = 100_000;
/// Beyond this many on the node, a connection may have only [`WATCHES_MIN`].
const NODE_WATCHES_MAX: usize = 500_000;
const WATCHES_MIN: usize = 100;
/// More than the longest queue name and idempotency key take.
const LINE_BYTES_MAX: u64 = 4096;
const READS_MAX: usize = 256;
const LINES_MAX: usize = 128;
const POLL_SPACING: Duration = Duration::from_millis(5);
const HEARTBEAT: Duration = Duration::from_secs(5);
const LOGIN_CHECK: Duration = Duration::from_secs(1);
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// A permitted upgrade to watches.
#[derive(Clone)]
pub(in crate::http) struct WatchUpgrade {
    pub(super) socket: OnUpgrade,
    pub(super) auth: AuthContext,
    pub(super) vhost: VhostInfo,
}

impl WatchUpgrade {
    pub(in crate::http) async fn serve(self, state: Arc<ApiState>) {
        let Ok(socket) = self.socket.await else {
            return;
        };
        let (input, output) = tokio::io::split(TokioIo::new(socket));
        let ((lines, unsent), mut stop) = (mpsc::channel(LINES_MAX), state.stop.clone());
        let mut polls = interval(POLL_SPACING);
        polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let watcher = Arc::new(Watcher {
            state,
            auth: Mutex::new(self.auth),
            vhost: self.vhost,
            reads: Semaphore::new(READS_MAX),
            polls: polls.into(),
            lines,
            hasher: RandomState::new(),
        });
        let ended = tokio::select! {
            ended = read(&watcher, input) => ended,
            ended = write(unsent, output) => ended,
            () = outlast_login(&watcher) => Ok(()),
            () = stop_requested(&mut stop) => Ok(()),
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "a connection for watches failed");
        }
    }
}

async fn read(watcher: &Arc<Watcher>, input: impl AsyncRead + Unpin) -> io::Result<()> {
    let (mut input, mut line) = (BufReader::new(input), Vec::new());
    let (mut tasks, mut by_id) = (JoinSet::new(), HashMap::<u64, AbortHandle>::new());
    loop {
        let mut rest = (&mut input).take(LINE_BYTES_MAX.saturating_sub(line.len() as u64));
        tokio::select! {
            Some(ended) = tasks.join_next_with_id() => {
                if let Ok((task, id)) = ended
                    && by_id.get(&id).is_some_and(|it| it.id() == task)
                {
                    by_id.remove(&id);
                }
                continue;
            }
            read = rest.read_until(b'\n', &mut line) => read?,
        };
        // The input has ended, or the line is too long.
        if !line.ends_with(b"\n") {
            return Ok(());
        }
        let WatchRequest { id, handle } = serde_json::from_slice(&line)?;
        line.clear();
        by_id.remove(&id).inspect(AbortHandle::abort);
        let Some(handle) = handle else {
            continue;
        };
        let handle = check_room(&watcher.state, by_id.len()).and_then(|()| {
            let (queue, key) = Handle::split(&handle)?;
            Ok(Handle::new(watcher.vhost.id, queue, key))
        });
        // Errors must not pile up for a client that does not read.
        if handle.is_err() {
            watcher.watch(id, handle).await;
            continue;
        }
        let watcher = Arc::clone(watcher);
        let watch = async move { (watcher.watch(id, handle).await, id).1 };
        by_id.insert(id, tasks.spawn(watch));
    }
}

fn check_room(state: &ApiState, watches: usize) -> Result<(), Problem> {
    let (most, owner) = if watches >= WATCHES_MAX {
        (WATCHES_MAX, "connection")
    } else if watches >= WATCHES_MIN && state.report_feeds.subscriptions() >= NODE_WATCHES_MAX {
        (NODE_WATCHES_MAX, "node")
    } else {
        return Ok(());
    };
    let cause = format!("the {owner} has reached its limit of {most} watches");
    Err(Problem::limited(&cause))
}

async fn write(
    mut unsent: mpsc::Receiver<Vec<u8>>,
    mut output: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    loop {
        let mut lines = Vec::new();
        if (timeout(HEARTBEAT, unsent.recv_many(&mut lines, LINES_MAX)).await).is_err() {
            lines.push(vec![b'\n']);
        }
        let send = async {
            output.write_all(&lines.concat()).await?;
            output.flush().await
        };
        timeout(WRITE_TIMEOUT, send).await??;
    }
}

/// Follows changes of permissions. Returns when the login ends, or the node cannot know that.
async fn outlast_login(watcher: &Watcher) {
    let (state, cluster) = (&watcher.state, watcher.state.client.cluster());
    loop {
        sleep(LOGIN_CHECK).await;
        let is_cut_off = (cluster.as_ref()).is_some_and(|it| Outage::of(&it.borrow()).is_some());
        let mut auth = watcher.auth.lock();
        match auth.principal.renew(state).filter(|_| !is_cut_off) {
            Some(principal) => auth.principal = principal,
            None => return,
        }
    }
}
