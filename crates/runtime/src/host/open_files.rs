//! Divides the process's file descriptors (`RLIMIT_NOFILE`) between the log and connections.
//!
//! The connection limits leave a share to the log. The log may outgrow its share, but stops short
//! of the last descriptors, so that snapshots and a few consumers can still drain it.

use std::{fs::File, io, os::fd::AsRawFd};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::host::platform;

/// The lowest limit with which the broker starts.
const LIMIT_MIN: u64 = 64;
/// Listeners, the runtime, directories, and the shard's files other than segments.
const OTHER_FILES: u64 = 40;
/// A segment is open twice: with and without the page cache.
const FILES_PER_SEGMENT: u64 = 2;
/// Descriptors that the log leaves free. Connections leave a third of them free.
const HEADROOM_MAX: u64 = 24;
const HTTP_CONNECTIONS_MAX: u32 = 256;

/// Maximum concurrent connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionLimits {
    /// Fila, AMQP, FireMQ and Amaquet together.
    pub(crate) messaging: u32,
    pub(crate) http: u32,
}

impl ConnectionLimits {
    /// Lowers `wanted` and the HTTP limit to what `limit` descriptors allow. The log's share is
    /// enough for `segments` segments, but at most a third.
    ///
    /// # Errors
    /// `limit` is too low to run at all.
    pub(crate) fn within(limit: u64, wanted: u32, segments: u64) -> Result<Self, String> {
        if limit < LIMIT_MIN {
            return Err(format!(
                "the process may open only {limit} files, and needs at least {LIMIT_MIN} file \
                 descriptors; raise the limit (ulimit -n, LimitNOFILE)"
            ));
        }
        let shared = limit - OTHER_FILES - headroom(limit);
        let log = segments.saturating_mul(FILES_PER_SEGMENT).min(shared / 3);
        let available = u32::try_from(shared - log).unwrap_or(u32::MAX);
        let http = available
            .saturating_sub(wanted)
            .max(available / 8)
            .clamp(2, HTTP_CONNECTIONS_MAX);
        let messaging = wanted.min(available - http);
        Ok(Self { messaging, http })
    }
}

/// The number of files that the process may open.
pub fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Raises the soft limit to the hard limit.
pub fn raise_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = platform::open_files_ceiling(maximum);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current, maximum }) {
        tracing::debug!(%error, "cannot raise the limit of open files");
    }
}

/// Checks that more than the headroom is free, by duplicating `file` that often.
///
/// # Errors
/// `EMFILE` or `ENFILE`.
pub(crate) fn check_headroom(file: &File) -> io::Result<()> {
    let copies = (0..headroom(limit()) + FILES_PER_SEGMENT).map(|_| file.try_clone());
    copies.collect::<io::Result<Vec<File>>>().map(drop)
}

/// Whether `socket` took one of the last descriptors, which snapshots need. The system always
/// assigns the lowest free number.
pub(crate) fn is_reserved(socket: &impl AsRawFd) -> bool {
    let limit = limit();
    u64::try_from(socket.as_raw_fd()).is_ok_and(|number| number >= limit - headroom(limit) / 3)
}

fn headroom(limit: u64) -> u64 {
    HEADROOM_MAX.min(limit / 8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_lowered_only_as_far_as_the_limit_requires() {
        let within = |limit, wanted, segments| {
            let limits = ConnectionLimits::within(limit, wanted, segments).unwrap();
            (limits.messaging, limits.http)
        };
        assert_eq!(within(u64::MAX, 10_000, u64::MAX), (10_000, 256));
        assert_eq!(within(20_000, 10_000, 4000), (10_000, 256));
        assert_eq!(within(1024, 10_000, 4000), (560, 80));
        assert_eq!(within(1024, 10_000, 50), (753, 107));
        assert_eq!(within(256, 10, 4000), (10, 118));
        assert_eq!(within(64, 10_000, 4000), (9, 2));
        let refused = ConnectionLimits::within(63, 1, 1).unwrap_err();
        assert!(refused.contains("63") && refused.contains("ulimit -n"));
    }
}
