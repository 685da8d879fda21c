//! The records of job batches, and the field by which a new message joins one (ADR 45).

use std::sync::Arc;

use bytes::Bytes;
use siphasher::sip::SipHasher13;
use tanda_model::manage::job_batches::{FinalJob, JobBatchState, JobCounts};
use tanda_model::{Millis, QueueId, ReplayError};

use super::ledger::decode_count;
use super::reader::Reader;
use super::{Kind, begin, put_len, put_long, put_positions, put_short, put_varint};

const SET: u8 = 1;
const FORGOTTEN: u8 = 2;
const REPLACED: u8 = 3;

const HAS_FINAL_JOB: u8 = 1;
const IS_STORED: u8 = 2;
const IS_DROPPED: u8 = 4;
const IS_OBSOLETE: u8 = 8;
const IS_STRICT: u8 = 16;
const HAS_REPLACED: u8 = 32;

/// Identifies a batch in its queue. It is the position of the batch's first job, so it is never
/// reused, and no job of the batch has a lower position.
pub(crate) type JobBatchNumber = u64;

/// How a new message joins a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Joining<'a> {
    /// It creates a batch with this name and its own fairness key.
    New(&'a str),
    Existing(JobBatchNumber),
    /// It takes the place of a failed job.
    Redriven(JobBatchNumber),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JobBatchRecord {
    Set(JobBatchNumber, JobBatch),
    Forgotten(Vec<JobBatchNumber>),
    /// Debounce has replaced this many of the batch's removed jobs.
    Replaced(JobBatchNumber, u64),
}

/// The replicated state of one batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JobBatch {
    pub(crate) key: Arc<str>,
    pub(crate) name: Arc<str>,
    pub(crate) state: JobBatchState,
    pub(crate) jobs: JobCounts,
    /// The removed jobs that debounce has replaced.
    pub(crate) replaced: u64,
    /// The final job runs only if all jobs have completed or were replaced.
    pub(crate) is_strict: bool,
    /// No job of the batch has a higher position.
    pub(crate) last_position: u64,
    pub(crate) created_at: Millis,
    /// When a job last left, or the batch ended. The retention counts from here.
    pub(crate) active_at: Millis,
    /// Once `fate` is set, only the job's queue is kept, and a hash of a stored job's payload.
    pub(crate) then: Option<Arc<FinalJob>>,
    pub(crate) fate: Option<Fate>,
    /// The batch has no retention, because a newer one has its name or its tenant was removed.
    pub(crate) is_obsolete: bool,
}

/// What became of a final job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Stored,
    Dropped,
}

impl<'a> Joining<'a> {
    pub(super) fn encode(self, out: &mut Vec<u8>) {
        match self {
            Self::New(name) => {
                out.push(1);
                put_short(out, name.as_bytes());
            }
            Self::Existing(number) => {
                out.push(2);
                put_varint(out, number);
            }
            Self::Redriven(number) => {
                out.push(3);
                put_varint(out, number);
            }
        }
    }

    pub(super) fn decode(reader: &mut Reader<'a>) -> Result<Self, ReplayError> {
        match reader.u8()? {
            1 => reader.short().map(Self::New),
            2 => reader.varint().map(Self::Existing),
            3 => reader.varint().map(Self::Redriven),
            other => Err(reader.problem(&format!("batch membership {other} is unknown"))),
        }
    }
}

impl JobBatchRecord {
    pub(crate) fn to_bytes(&self, queue: QueueId, now: Millis) -> Vec<u8> {
        let mut out = Vec::new();
        begin(&mut out, Kind::JobBatch, queue, now);
        match self {
            Self::Set(number, batch) => {
                out.push(SET);
                put_varint(&mut out, *number);
                batch.encode(&mut out);
            }
            Self::Forgotten(numbers) => {
                out.push(FORGOTTEN);
                put_positions(&mut out, numbers);
            }
            Self::Replaced(number, count) => {
                out.push(REPLACED);
                put_varint(&mut out, *number);
                put_varint(&mut out, *count);
            }
        }
        out
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        match reader.u8()? {
            SET => Ok(Self::Set(reader.varint()?, JobBatch::decode(reader)?)),
            FORGOTTEN => reader.positions().map(Self::Forgotten),
            REPLACED => Ok(Self::Replaced(reader.varint()?, decode_count(reader)?)),
            other => Err(reader.problem(&format!("job batch subtype {other} is unknown"))),
        }
    }
}

impl JobBatch {
    /// An open batch without jobs.
    pub(crate) fn new(key: &str, name: &str, now: Millis) -> Self {
        Self {
            key: key.into(),
            name: name.into(),
            state: JobBatchState::Open,
            jobs: JobCounts::default(),
            replaced: 0,
            is_strict: false,
            last_position: 0,
            created_at: now,
            active_at: now,
            then: None,
            fate: None,
            is_obsolete: false,
        }
    }

    /// The state that the counts give a closed batch.
    pub(crate) const fn state_by_counts(&self) -> JobBatchState {
        let has_lost_jobs = self.jobs.failed > 0 || self.jobs.removed > self.replaced;
        match self.jobs.pending {
            0 if self.is_strict && has_lost_jobs => JobBatchState::Failed,
            0 => JobBatchState::Finished,
            _ => JobBatchState::Closed,
        }
    }

    /// Whether a new job of this name joins the batch, instead of starting another.
    pub(crate) const fn takes_jobs(&self) -> bool {
        match self.state {
            JobBatchState::Open | JobBatchState::Closed | JobBatchState::Blocked => true,
            // The leader is about to log that a redrive has reopened the batch.
            JobBatchState::Failed => self.jobs.pending > 0,
            JobBatchState::Finished | JobBatchState::Cancelled => false,
        }
    }

    /// Whether a job or the final job can still come from the batch.
    pub(crate) fn is_cancellable(&self) -> bool {
        !self.state.has_ended() || self.waiting_job().is_some()
    }

    /// The final job, if it must be sent.
    pub(crate) fn waiting_job(&self) -> Option<&FinalJob> {
        let is_waiting = self.state == JobBatchState::Finished && self.fate.is_none();
        self.then.as_deref().filter(|_| is_waiting)
    }

    /// Whether only reports still need the batch.
    pub(crate) fn is_settled(&self) -> bool {
        self.state.has_ended() && self.jobs.pending == 0 && self.waiting_job().is_none()
    }

    /// Frees the content of the final job, if there is one.
    pub(crate) fn end_final_job(&mut self, fate: Fate) {
        if let Some(job) = &mut self.then {
            self.fate = Some(fate);
            *job = Arc::new(FinalJob {
                queue: job.queue.clone(),
                payload: match fate {
                    Fate::Stored => hash_of(job).to_vec().into(),
                    Fate::Dropped => Bytes::new(),
                },
                ..FinalJob::default()
            });
        }
    }

    /// Whether the final job has this queue and payload. Release 0.1.4 kept no hash.
    pub(crate) fn has_final_job(&self, other: &FinalJob) -> bool {
        self.then.as_ref().is_some_and(|it| {
            it.queue == other.queue
                && match self.fate {
                    None => it.payload == other.payload,
                    Some(_) => it.payload.is_empty() || *it.payload == hash_of(other),
                }
        })
    }

    /// The queue of a final job that is planned or waits.
    pub(crate) fn needed_queue(&self) -> Option<&str> {
        let job = self.then.as_ref().filter(|_| self.fate.is_none())?;
        Some(&job.queue)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(
            (u8::from(self.then.is_some()) * HAS_FINAL_JOB)
                | (u8::from(self.fate == Some(Fate::Stored)) * IS_STORED)
                | (u8::from(self.fate == Some(Fate::Dropped)) * IS_DROPPED)
                | (u8::from(self.is_obsolete) * IS_OBSOLETE)
                | (u8::from(self.is_strict) * IS_STRICT)
                | (u8::from(self.replaced > 0) * HAS_REPLACED),
        );
        out.push(match self.state {
            JobBatchState::Open => 1,
            JobBatchState::Closed => 2,
            JobBatchState::Finished => 3,
            JobBatchState::Cancelled => 4,
            JobBatchState::Blocked => 5,
            JobBatchState::Failed => 6,
        });
        put_short(out, self.key.as_bytes());
        put_short(out, self.name.as_bytes());
        let jobs = self.jobs;
        for count in [jobs.pending, jobs.completed, jobs.failed, jobs.removed] {
            put_varint(out, count);
        }
        if self.replaced > 0 {
            put_varint(out, self.replaced);
        }
        put_varint(out, self.last_position);
        out.extend(self.created_at.0.to_be_bytes());
        out.extend(self.active_at.0.to_be_bytes());
        if let Some(job) = &self.then {
            put_short(out, job.queue.as_bytes());
            put_short(
                out,
                job.content_type.as_deref().unwrap_or_default().as_bytes(),
            );
            put_len(out, job.headers.len());
            for (name, value) in &job.headers {
                put_short(out, name.as_bytes());
                put_short(out, value.as_bytes());
            }
            put_long(out, &job.payload);
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let flags = reader.u8()?;
        Ok(Self {
            is_obsolete: flags & IS_OBSOLETE != 0,
            is_strict: flags & IS_STRICT != 0,
            fate: match flags & !(HAS_FINAL_JOB | IS_OBSOLETE | IS_STRICT | HAS_REPLACED) {
                0 => None,
                IS_STORED => Some(Fate::Stored),
                IS_DROPPED => Some(Fate::Dropped),
                _ => return Err(reader.problem(&format!("job batch flags {flags} are unknown"))),
            },
            state: match reader.u8()? {
                1 => JobBatchState::Open,
                2 => JobBatchState::Closed,
                3 => JobBatchState::Finished,
                4 => JobBatchState::Cancelled,
                5 => JobBatchState::Blocked,
                6 => JobBatchState::Failed,
                other => return Err(reader.problem(&format!("batch state {other} is unknown"))),
            },
            key: reader.short()?.into(),
            name: reader.short()?.into(),
            jobs: JobCounts {
                pending: decode_count(reader)?,
                completed: decode_count(reader)?,
                failed: decode_count(reader)?,
                removed: decode_count(reader)?,
            },
            replaced: match flags & HAS_REPLACED {
                0 => 0,
                _ => decode_count(reader)?,
            },
            last_position: reader.varint()?,
            created_at: reader.millis()?,
            active_at: reader.millis()?,
            then: (flags & HAS_FINAL_JOB != 0)
                .then(|| decode_final_job(reader))
                .transpose()?,
        })
    }
}

fn hash_of(job: &FinalJob) -> [u8; 8] {
    SipHasher13::new().hash(&job.payload).to_be_bytes()
}

fn decode_final_job(reader: &mut Reader<'_>) -> Result<Arc<FinalJob>, ReplayError> {
    Ok(Arc::new(FinalJob {
        queue: reader.short()?.to_owned(),
        content_type: Some(reader.short()?.to_owned()).filter(|it| !it.is_empty()),
        headers: (0..reader.u32()?)
            .map(|_| Ok((reader.short()?.to_owned(), reader.short()?.to_owned())))
            .collect::<Result<_, ReplayError>>()?,
        payload: Bytes::copy_from_slice(reader.long_bytes()?),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::reader::Header;

    fn read(bytes: &[u8]) -> Result<JobBatchRecord, ReplayError> {
        let reader = &mut Reader::new(bytes);
        assert_eq!(Header::decode(reader)?.kind, Kind::JobBatch);
        JobBatchRecord::decode(reader)
    }

    #[test]
    fn records_round_trip_and_truncated_ones_are_errors() {
        let job = FinalJob {
            queue: "done".to_owned(),
            headers: vec![("task".to_owned(), "assemble".to_owned())],
            content_type: Some("text/plain".to_owned()),
            payload: "final".into(),
        };
        let fates = [
            None,
            None,
            Some(Fate::Stored),
            Some(Fate::Dropped),
            None,
            None,
        ];
        let batches = JobBatchState::ALL
            .into_iter()
            .chain([JobBatchState::Blocked])
            .zip(fates)
            .map(|(state, fate)| JobBatch {
                state,
                fate,
                jobs: JobCounts {
                    pending: 1,
                    completed: 300,
                    failed: 3,
                    removed: 4,
                },
                replaced: u64::from(fate.is_some()) * 300,
                is_strict: state != JobBatchState::Closed,
                last_position: 1 << 40,
                active_at: Millis(8),
                then: (state != JobBatchState::Open).then(|| job.clone().into()),
                is_obsolete: state.has_ended(),
                ..JobBatch::new("acme", "doc", Millis(7))
            });
        let forgotten = JobBatchRecord::Forgotten(vec![1, 2, 900]);
        for record in batches
            .map(|it| JobBatchRecord::Set(500, it))
            .chain([forgotten, JobBatchRecord::Replaced(500, 2)])
        {
            let bytes = record.to_bytes(QueueId(3), Millis(9));
            assert_eq!(read(&bytes), Ok(record));
            for cut in 0..bytes.len() {
                assert!(read(&bytes[..cut]).is_err(), "cut at {cut}");
            }
        }
    }

    #[test]
    fn an_unknown_subtype_flag_or_state_is_an_error() {
        let record = JobBatchRecord::Set(1, JobBatch::new("", "doc", Millis(7)));
        for (offset, field) in [(26, "subtype"), (28, "flags"), (29, "state")] {
            let mut bytes = record.to_bytes(QueueId(3), Millis(9));
            bytes[offset] = 64;
            assert!(read(&bytes).unwrap_err().problem.contains(field));
        }
    }

    #[test]
    fn each_membership_has_its_documented_bytes() {
        for (joining, bytes) in [
            (Joining::New("a"), &[1, 0, 1, b'a'][..]),
            (Joining::Existing(5), &[2, 5]),
            (Joining::Redriven(6), &[3, 6]),
        ] {
            let mut out = Vec::new();
            joining.encode(&mut out);
            assert_eq!(out, bytes);
            assert_eq!(Joining::decode(&mut Reader::new(bytes)), Ok(joining));
        }
    }
}
