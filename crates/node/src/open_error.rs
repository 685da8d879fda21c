//! The errors of recovery, with advice for the operator.

use core::fmt;
use std::error::Error;

use tanda_model::Lsn;

/// An error opening a node. No data was discarded; serving from this state would lose messages.
#[derive(Debug)]
pub enum OpenError {
    /// The log is corrupt.
    Corrupt(tanda_wal::OpenError),
    /// A record has a valid checksum, but the engine rejects it.
    Record {
        /// The record's position.
        at: Lsn,
        /// The engine's error.
        problem: String,
    },
    /// The snapshot that the log depends on is unusable.
    Snapshot {
        /// A description of the problem.
        problem: String,
    },
    /// The page file cannot be used.
    Pages {
        /// A description of the problem.
        problem: String,
    },
    /// The delivery journal is unusable.
    Notes {
        /// A description of the problem.
        problem: String,
    },
    /// The directory belongs to a cluster, and the caller is a single node.
    Clustered,
    /// A newer build wrote this log.
    NewerVersion(tanda_wal::OpenError),
    /// The log is locked by another process, a disk call failed, or the settings are wrong.
    Log(tanda_wal::OpenError),
}

impl OpenError {
    /// Whether stored data is corrupt or missing.
    #[must_use]
    pub const fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Corrupt(_) | Self::Snapshot { .. } | Self::Pages { .. }
        )
    }

    /// Advice for the operator.
    #[must_use]
    pub const fn help(&self) -> &'static str {
        match self {
            Self::Corrupt(_) => {
                "copy the data directory first; `tanda repair verify` shows what is damaged \
                 and `tanda repair salvage` saves what can be read"
            }
            Self::Record { .. } => {
                "start the build that wrote this log, or a newer one; if that is this build, the \
                 log is damaged: copy the data directory, then `tanda repair salvage` saves what \
                 can be read"
            }
            Self::Snapshot { .. } | Self::Pages { .. } => {
                "copy the data directory first; `tanda repair` inspects it and saves what can \
                 be read"
            }
            Self::Notes { .. } => {
                "start the build that wrote this directory, or a newer one; or remove \
                 deliveries.notes: no message is lost, but the most recently delivered ones may \
                 not be marked as redelivered"
            }
            Self::Clustered => {
                "pass --cluster-listen and --cluster-secret-file as before; to get a single node \
                 with this data, restore a backup of the cluster"
            }
            Self::NewerVersion(_) => "start the build that wrote this log, or a newer one",
            Self::Log(_) => "correct the cause and start again; nothing was changed",
        }
    }
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Corrupt(e) | Self::NewerVersion(e) | Self::Log(e) => e.fmt(f)?,
            Self::Clustered => f.write_str("it belongs to a cluster")?,
            Self::Record { at, problem } => write!(
                f,
                "the record at log position {:#x} cannot be applied: {problem}",
                at.0
            )?,
            Self::Snapshot { problem } | Self::Pages { problem } | Self::Notes { problem } => {
                f.write_str(problem)?
            }
        }
        write!(f, "; {}", self.help())
    }
}

impl Error for OpenError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match self {
            Self::Corrupt(e) | Self::NewerVersion(e) | Self::Log(e) => e.source(),
            Self::Record { .. }
            | Self::Snapshot { .. }
            | Self::Pages { .. }
            | Self::Clustered
            | Self::Notes { .. } => None,
        }
    }
}
