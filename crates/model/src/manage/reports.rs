//! Reads and awaits the reports of a queue, and changes their links
//! ([ADR 53](../../../../docs/development/adr/0053-reports.md)).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::monitor::Slice;
use crate::report::{Link, ReportKey};
use crate::{DepartureReason, MessageId, VhostId};

/// The most keys of one [`ShowReports`].
pub const SHOWN_REPORTS_MAX: u32 = 1024;
/// The longest wait of [`AwaitReports`].
pub const AWAIT_MS: u64 = 4_000;

family! { Reports:
    /// Reads reports in the order of their keys. The reply may cover only the first keys.
    ShowReports {
        /// The queue.
        queue: QueueName,
        /// At most [`SHOWN_REPORTS_MAX`].
        keys: Vec<ReportKey>,
    } -> Result<Vec<Option<Report>>, ReportError>;
    /// Reads the report of a job that the caller holds, without its value.
    ShowLeasedReport {
        /// The job.
        job: LeasedJob,
    } -> Result<Option<Report>, ReportError>;
    /// Waits until a report of the queue has changed, or for [`AWAIT_MS`].
    AwaitReports {
        /// The queue.
        queue: QueueName,
        /// That of the previous reply.
        cursor: Option<FeedCursor>,
    } -> Result<ChangedReports, ReportError>;
    /// Gives a parent its link, unless it has one. Returns the parent's report.
    StoreLink {
        /// The parent.
        job: LeasedJob,
        /// See [`Link::parts_queue`].
        parts_queue: String,
        /// See [`Link::final_queue`].
        final_queue: String,
        /// See [`Link::parts`].
        parts: u32,
    } -> Result<Report, ReportError>;
    /// Makes the parts' queue keep their reports until [`ReleaseLink`].
    PinParts {
        /// The parts' queue.
        queue: QueueName,
        /// The parent's link.
        link: Link,
    } -> Result<(), ReportError>;
    /// Starts the retention of a report with a link, after that of its parts. Returns the next
    /// `from`, until it is done.
    ReleaseLink {
        /// The queue.
        queue: QueueName,
        /// The report.
        key: ReportKey,
        /// See [`Link::parent`].
        parent: MessageId,
        /// The index of the first part to release.
        from: u32,
    } -> Result<Option<u32>, ReportError>;
    /// Records in a parent's report that its continuation was cancelled.
    MarkCancelled {
        /// The queue.
        queue: QueueName,
        /// The report.
        key: ReportKey,
        /// See [`Link::parent`].
        parent: MessageId,
    } -> Result<(), ReportError>;
    /// Lists links that may have ended. Each is listed again after a time that grows with its age.
    TakeDueLinks {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<(QueueName, ReportKey, Link)>>;
}

/// Identifies a queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct QueueName {
    /// The virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub name: String,
}

/// One delivery of a job.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LeasedJob {
    /// Its queue.
    pub queue: QueueName,
    /// The job.
    pub id: MessageId,
    /// [`crate::SettleQueue::delivery`]
    pub delivery: u32,
}

/// What one queue knows about a tracked job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The report's key.
    pub key: ReportKey,
    /// The job.
    pub id: MessageId,
    /// The code of the reason for which it has left its queue.
    pub reason_code: Option<u8>,
    /// The job is in its queue, or in that queue's dead-letter queue.
    pub is_held: bool,
    /// A consumer holds the job.
    pub is_leased: bool,
    /// The report waits for [`ReleaseLink`].
    pub is_pinned: bool,
    /// That of the running attempt.
    pub progress: Option<Bytes>,
    /// The result or the last error.
    pub value: Option<(ValueKind, Bytes)>,
    /// Where the job continues.
    pub link: Option<Box<Link>>,
    /// For [`ReportKey::of_batch`], the first part that has failed or was removed.
    pub failed_part: Option<ReportKey>,
}

/// What the value of a report is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValueKind {
    /// The handler's return value. The broker has not checked that it is JSON.
    Result,
    /// A text that says why there is no result.
    NoResult,
    /// The text of the last failure.
    Error,
}

/// A position in the changes that one leader has listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedCursor {
    /// Differs between the lists of a queue.
    pub feed: (u64, u64),
    /// The number of changes before the position.
    pub offset: u64,
}

/// The reply to [`AwaitReports`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedReports {
    /// The position after these changes.
    pub cursor: FeedCursor,
    /// `None` if any report may have changed. A part's change has the key of its batch.
    pub keys: Option<Vec<ReportKey>>,
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportError {
    /// The queue does not exist.
    QueueNotFound,
    /// The group's cluster version is too low for the request.
    NeedsFinalize,
    /// The delivery has ended.
    LeaseLost,
    /// A value cannot be read from the disk.
    Unreadable,
    /// The request can never succeed; with the text for the client.
    Invalid(String),
    /// The request can succeed later; with the text for the client.
    NoRoom(String),
}

impl Report {
    /// Why the job has left its queue.
    #[must_use]
    pub fn reason(&self) -> Option<DepartureReason> {
        self.reason_code.map(DepartureReason::from_code)
    }
}

impl Request {
    /// The queue that the request is about.
    #[must_use]
    pub const fn queue(&self) -> Option<&QueueName> {
        match self {
            Self::ShowReports(ShowReports { queue, .. })
            | Self::AwaitReports(AwaitReports { queue, .. })
            | Self::PinParts(PinParts { queue, .. })
            | Self::ReleaseLink(ReleaseLink { queue, .. })
            | Self::MarkCancelled(MarkCancelled { queue, .. }) => Some(queue),
            Self::ShowLeasedReport(ShowLeasedReport { job })
            | Self::StoreLink(StoreLink { job, .. }) => Some(&job.queue),
            Self::TakeDueLinks(_) => None,
        }
    }
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match self {
            Self::ShowReports(it) => {
                let values = it.iter().flatten().flatten().flat_map(|it| &it.value);
                values.map(|it| size_of::<Report>() + it.1.len()).sum()
            }
            Self::AwaitReports(it) => {
                let keys = it.iter().flat_map(|it| &it.keys);
                keys.map(|it| size_of_val(it.as_slice())).sum()
            }
            Self::TakeDueLinks(it) => it.part.iter().map(|it| it.2.memory_bytes()).sum(),
            Self::ShowLeasedReport(_)
            | Self::StoreLink(_)
            | Self::PinParts(_)
            | Self::ReleaseLink(_)
            | Self::MarkCancelled(_) => 0,
        }
    }
}
