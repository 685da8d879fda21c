//! Why a link failed, and a log that does not repeat it.

use std::{
    collections::HashMap,
    io,
    mem::{self, Discriminant},
    net::SocketAddr,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use super::{codec::Refusal, identity::WrongPeer};

/// One peer's failure of one kind is logged at most this often.
const REPEAT_AFTER: Duration = Duration::from_secs(60);
/// The most lines in that time for each kind of failure.
const PEERS_MAX: usize = 32;

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// No look-up of the name has succeeded yet.
    #[error("the name does not resolve ({0}); check the DNS server and the name's record")]
    Unresolved(String),
    /// No TCP connection came about.
    #[error("{0}")]
    Connect(io::Error),
    /// The peer sent something other than a node's TLS handshake.
    #[error(
        "the peer does not speak the cluster protocol ({0}); only nodes may connect to \
         cluster.listen, and cluster.join and cluster.advertise must name that listener"
    )]
    Foreign(io::Error),
    /// The handshake ended early or timed out.
    #[error(
        "the handshake did not finish ({0}); check that the node runs, and that this is the \
         address of its cluster listener"
    )]
    Unfinished(io::Error),
    #[error("{0}")]
    Refused(#[from] Refusal),
    #[error("at {0}, {1}")]
    WrongPeer(SocketAddr, WrongPeer),
    /// An established connection failed.
    #[error("{0}")]
    Lost(io::Error),
}

impl Failure {
    /// Whether the peer's host, or a proxy before it, closed or refused the connection.
    pub(super) fn is_closure(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, UnexpectedEof};
        matches!(self, Self::Connect(it) | Self::Unfinished(it) | Self::Lost(it)
            if [BrokenPipe, ConnectionRefused, ConnectionReset, UnexpectedEof].contains(&it.kind()))
    }

    pub(super) fn in_handshake(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::InvalidData {
            Self::Foreign(error)
        } else {
            Self::Unfinished(error)
        }
    }
}

/// Limits the log lines about failures: all traffic classes redial several times a second.
#[derive(Debug, Default)]
pub(super) struct FailureLog(Mutex<HashMap<Discriminant<Failure>, Peers>>);

/// When each peer was logged last.
type Peers = Vec<(String, Instant)>;

impl FailureLog {
    /// Whether to log this failure.
    pub(super) fn is_due(&self, peer: &str, failure: &Failure, now: Instant) -> bool {
        let mut kinds = self.0.lock();
        let peers = kinds.entry(mem::discriminant(failure)).or_default();
        peers.retain(|(_, at)| now.duration_since(*at) < REPEAT_AFTER);
        let is_due = peers.len() < PEERS_MAX && peers.iter().all(|(it, _)| it != peer);
        if is_due {
            peers.push((peer.to_owned(), now));
        }
        is_due
    }
}

/// Runs `future`, which fails with `TimedOut` after `limit`.
pub(super) async fn within<T>(
    limit: Duration,
    future: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let outcome = tokio::time::timeout(limit, future).await;
    outcome.unwrap_or_else(|_elapsed| Err(io::ErrorKind::TimedOut.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_logged_once_a_minute_and_one_kind_hides_no_other_kind() {
        let (log, now) = (FailureLog::default(), Instant::now());
        let foreign = Failure::Foreign(io::ErrorKind::InvalidData.into());
        let logged = (0..1000).filter(|it| log.is_due(&it.to_string(), &foreign, now));
        assert_eq!(logged.count(), PEERS_MAX);
        let secret = Failure::Refused(Refusal::Secret);
        assert!(log.is_due("0", &secret, now));
        assert!(!log.is_due("0", &secret, now + REPEAT_AFTER / 2));
        assert!(log.is_due("1", &secret, now));
        assert!(log.is_due("0", &secret, now + REPEAT_AFTER));
    }
}
