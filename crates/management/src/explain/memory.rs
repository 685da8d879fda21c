//! Findings about the memory of a queue, and the sentences for a restricted user of memory.

use tanda_api::explain::{Finding, ObjectKind, Severity};
use tanda_model::{MemoryUser, QueueMemory, Restriction, Size};
use tanda_text::{counted, grouped};

use super::{
    Draft, Facts,
    text::{Commands, quoted},
};

/// The deduplication keys of an empty queue are reported from this size on.
const NOTABLE_BYTES: u64 = 1 << 20;

const KEYS_ADVICE: &str = "Shorten the queue's deduplication window, or raise memory.limit.";
const BATCHES_ADVICE: &str = "Close each batch after its last job, lower batch-retention, or \
                              raise memory.limit.";
/// The least memory of a batch. The engine counts it as that of messages.
const BATCH_BYTES: u64 = 300;
const KEYS_END: &str = "A deduplication key expires one dedup-window after its job has left the \
                        queue. A purge does not remove it.";

pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    let restriction = facts.details().restriction.as_ref();
    let finding = restriction.map(|it| restricted(facts, it));
    finding.or_else(|| only_keys(facts)).into_iter().collect()
}

/// What is restricted, its memory, and the effect.
pub(crate) fn cause(restriction: &Restriction) -> String {
    let vhost = quoted(&restriction.vhost);
    let (user, effect) = match &restriction.user {
        MemoryUser::Queue(name) => (
            format!("Queue {} in virtual host {vhost}", quoted(name)),
            "Its publishers are blocked or refused, and other queues keep working.",
        ),
        MemoryUser::Keyspace => (
            format!("The key-value data of virtual host {vhost}"),
            "Commands that add data are refused, and queues keep working.",
        ),
        MemoryUser::Vhost => (
            format!("Virtual host {vhost}"),
            "Its publishers are blocked or refused, and other virtual hosts keep working.",
        ),
    };
    let (used, limit) = (Size(restriction.bytes), Size(restriction.limit_bytes));
    format!("{user} uses {used} of memory.limit ({limit}), more than its share. {effect}")
}

/// What to do, without knowing what the memory holds.
pub(crate) fn advice(restriction: &Restriction, is_default_vhost: bool) -> String {
    let commands = Commands {
        vhost: &restriction.vhost,
        is_default_vhost,
    };
    match &restriction.user {
        MemoryUser::Queue(name) => format!(
            "{} shows what uses the memory, and what to do.",
            commands.queue("queue explain", &[name], "")
        ),
        MemoryUser::Keyspace => {
            "Delete keys or give them a time to live, or raise `memory.limit`.".to_owned()
        }
        MemoryUser::Vhost => format!(
            "Add consumers to the longest queues in {}, or raise `memory.limit`.",
            commands.queue("queue list", &[], "")
        ),
    }
}

fn restricted(facts: &Facts<'_>, restriction: &Restriction) -> Finding {
    let (mut cause, memory) = (cause(restriction), facts.details().memory);
    let mut parts = parts(memory);
    parts.sort_by_key(|it| core::cmp::Reverse(it.bytes));
    let [largest, ..] = &parts;
    let is_own = matches!(&restriction.user, MemoryUser::Queue(it) if **it == *facts.queue.name);
    let mut advice = largest.advice.to_owned();
    let mut ends = "Publishing resumes when the memory has fallen below the share.".to_owned();
    if !is_own {
        advice = self::advice(restriction, facts.is_default_vhost);
    } else if let Some(open) = dominant_batches(facts) {
        cause.push_str(&format!(
            " Most of that is for {} open batches.",
            grouped(open)
        ));
        BATCHES_ADVICE.clone_into(&mut advice);
    } else if let Some(keys) = keys_of_empty_queue(facts) {
        cause.push_str(&format!(" {keys}"));
        ends.push_str(&format!(" {KEYS_END}"));
    } else {
        let notable = parts.iter().filter(|it| it.bytes > largest.bytes / 100);
        let notable: Vec<_> = notable
            .map(|it| format!("{} {}", it.name, Size(it.bytes)))
            .collect();
        cause.push_str(&format!(" The memory holds: {}.", notable.join(", ")));
    }
    let draft = Draft::new("memory_restricted", Severity::Critical, cause).advice(advice);
    match &restriction.user {
        MemoryUser::Queue(name) => draft.object(ObjectKind::Queue, name).ends(ends),
        MemoryUser::Keyspace | MemoryUser::Vhost => draft.ends(ends),
    }
}

/// The number of open batches, if they take most of the queue's memory.
fn dominant_batches(facts: &Facts<'_>) -> Option<u64> {
    let total: u64 = parts(facts.details().memory)
        .iter()
        .map(|it| it.bytes)
        .sum();
    Some(facts.job_batches?.counts.open).filter(|it| it * BATCH_BYTES > total / 2)
}

fn only_keys(facts: &Facts<'_>) -> Option<Finding> {
    let is_notable = facts.details().memory.dedup_keys >= NOTABLE_BYTES;
    let cause = keys_of_empty_queue(facts).filter(|_| is_notable)?;
    let draft = Draft::new("dedup_keys", Severity::Info, cause);
    Some(
        draft
            .object(ObjectKind::Queue, &facts.queue.name)
            .ends(KEYS_END),
    )
}

/// The sentence for a queue that has no messages, and whose memory is mostly deduplication keys.
fn keys_of_empty_queue(facts: &Facts<'_>) -> Option<String> {
    let (counts, memory) = (&facts.queue.counts, facts.details().memory);
    let is_empty = counts.depth + counts.in_flight + counts.dead_lettering == 0;
    (is_empty && memory.dedup_keys > memory.dead_letters).then(|| {
        let keys = counted(counts.remembered_keys, "deduplication key");
        format!(
            "The queue holds no jobs, only {keys} ({}).",
            Size(memory.dedup_keys)
        )
    })
}

struct MemoryCategory {
    name: &'static str,
    bytes: u64,
    advice: &'static str,
}

fn parts(memory: QueueMemory) -> [MemoryCategory; 5] {
    [
        (
            "jobs",
            memory.messages,
            "Start more consumers, or raise memory.limit.",
        ),
        ("deduplication keys", memory.dedup_keys, KEYS_ADVICE),
        (
            "throttled jobs",
            memory.throttled,
            "Raise the throttle's limit, or raise memory.limit.",
        ),
        (
            "jobs in flight",
            memory.unacknowledged,
            "Check that the consumers acknowledge their jobs, and set a prefetch limit.",
        ),
        (
            "the dead-letter queue",
            memory.dead_letters,
            "Consume or redrive the dead letters, or raise memory.limit.",
        ),
    ]
    .map(|(name, bytes, advice)| MemoryCategory {
        name,
        bytes,
        advice,
    })
}
