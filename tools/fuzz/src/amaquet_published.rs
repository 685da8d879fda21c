//! Runs commands of the published Amaquet dialect on a real node, beside those of Tanda's dialect
//! on the same keys.
//!
//! The input is a script of `Step`s. Every request must get one response that is valid JSON and no
//! internal error, the node's invariants must hold, and a restart must change no key.

mod broker;

use tanda_model::typed::DataType;
use tanda_session::amaquet::Dialect;

use crate::script::Script;
use broker::Broker;

const STEPS_MAX: usize = 100;
const KEYS: [&str; 2] = ["a", "b"];

/// Arguments and options with which every operation succeeds, except for a decimal's `value`.
const ARGUMENTS: [(&str, &str); 30] = [
    ("value", NESTED),
    ("member", NESTED),
    ("payload", NESTED),
    ("values", r#"[{"type":"null"}]"#),
    ("fields", r#"{"f":{"type":"binary_string","value":"AA=="}}"#),
    ("ids", r#"["1-1"]"#),
    ("id", r#""1-1""#),
    ("field", r#""f""#),
    ("group", r#""g""#),
    ("consumer", r#""c""#),
    ("channel", r#""c""#),
    ("owner", r#""o""#),
    ("token", r#""t""#),
    ("event_type", r#""e""#),
    ("upload_id", r#""u""#),
    ("data", r#""AA==""#),
    ("total_size", "1"),
    ("offset", "0"),
    ("index", "0"),
    ("from", "0"),
    ("delta", "1"),
    ("score", "1"),
    ("priority", "1"),
    ("old", "0"),
    ("new", "1"),
    ("capacity", "2"),
    ("max_messages", "2"),
    ("target", "2"),
    ("available_at_ms", "1"),
    ("expected_version", "1"),
];
const NESTED: &str = r#"{"type":"integer","value":1}"#;

/// Further names that a script may give a value.
#[rustfmt::skip]
const OPTIONAL: [&str; 18] = [
    "ttl_ms", "expires_at_unix_nano", "nx", "xx", "count", "start", "stop", "reverse", "limit",
    "length", "lease_ms", "delta_ms", "cost", "typed", "max_attempts", "timestamp_unix_nano",
    "cursor", "connection_scoped",
];

/// The values of SET, and those that replace an argument.
#[rustfmt::skip]
const VALUES: [&str; 20] = [
    "1", "true", r#""1.50""#, r#""AA==""#, r#""-1h2m""#, r#""2030-01-02T03:04:05.6+07:00""#,
    r#""00112233445566778899aabbccddeeff""#, r#""7""#, "0", "-1", "null", "[]", r#""""#, "1e308",
    "9223372036854775807", "-9223372036854775808", "18446744073709551615",
    r#""18446744073709551615-18446744073709551615""#, r#"{"type":"utf8_string","value":"é"}"#,
    r#"{"type":"json","value":{"b":[1e400],"a":{}}}"#,
];

#[rustfmt::skip]
const COMMANDS: [&str; 19] = [
    "GET", "EXISTS", "TYPE", "TTL", "MEMORY", "EXPIRE", "PERSIST", "KEYS", "SCAN", "INFO", "TYPES",
    "PING", "BLOB_BEGIN", "BLOB_CHUNK", "BLOB_COMMIT", "BLOB_READ", "BLOB_ABORT", "CAS", "DEL",
];

/// Commands of Tanda's dialect, with the arguments other than `key` and `queue`.
const FAMILY_COMMANDS: [&str; 16] = [
    r#""list.push","values":[1]"#,
    r#""list.push","values":[1,2,3],"side":"front""#,
    r#""list.pop","wait_ms":50"#,
    r#""list.trim","start":1,"stop":0"#,
    r#""map.add","field":"f","by":1"#,
    r#""map.remove","field":"f""#,
    r#""set.members""#,
    r#""ranking.add","member":"m","score":1"#,
    r#""counter.add""#,
    r#""value.set","value":1"#,
    r#""lock.acquire","ttl_ms":20,"wait_ms":50"#,
    r#""lock.release","token":1"#,
    r#""key.rename","to":"b""#,
    r#""key.expire","ttl_ms":10"#,
    r#""queue.push","messages":[{"payload":1,"headers":{"x-amaquet-type":"uuid"}}]"#,
    r#""queue.delete""#,
];

/// A script step, selected by a byte modulo the number of steps. A key follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// CREATE or SET: type, value, change.
    Put,
    /// An operation of the type that the key received last: index, change.
    Operate,
    /// Another command: index, change.
    Command,
    /// Two operations in a BATCH.
    Batch,
    /// A command of Tanda's dialect: index.
    Family,
    /// A request with any payload: opcode, length, bytes.
    Frame,
    /// Time passes: hundredths of a second.
    Wait,
    Snapshot,
    /// The published connection closes without reading its last response.
    Reconnect,
    Restart,
}

impl Step {
    pub(crate) const ALL: [Self; 10] = [
        Self::Put,
        Self::Operate,
        Self::Command,
        Self::Batch,
        Self::Family,
        Self::Frame,
        Self::Wait,
        Self::Snapshot,
        Self::Reconnect,
        Self::Restart,
    ];
}

/// Runs one input.
///
/// # Panics
/// If the broker violates an invariant.
pub fn run(input: &[u8]) {
    let (script, mut broker) = (&mut Script::new(input), Broker::new());
    let mut types = KEYS.map(|key| (key, DataType::List));
    for _ in 0..STEPS_MAX {
        let (step, at) = (pick(script, &Step::ALL), script.pick(KEYS.len()));
        let (Some(step), Some((key, data_type))) = (step, types.get_mut(at)) else {
            break;
        };
        let mut send = |request: String| broker.request(Dialect::Published, 1, request.as_bytes());
        match step {
            Step::Put => {
                *data_type = pick(script, DataType::ALL).unwrap_or(*data_type);
                send(put(script, key, *data_type));
            }
            Step::Operate => send(operation(script, key, *data_type)),
            Step::Command => {
                let name = pick(script, &COMMANDS).unwrap_or_default();
                let rest = format!(r#""keys":["{key}"],"type":"json",{}"#, arguments(script));
                send(command(name, key, &rest));
            }
            Step::Batch => {
                let requests = [(); 2]
                    .map(|()| operation(script, key, *data_type))
                    .join(",");
                send(command(
                    "BATCH",
                    key,
                    &format!(r#""requests":[{requests}]"#),
                ));
            }
            Step::Family => {
                let rest = pick(script, &FAMILY_COMMANDS).unwrap_or_default();
                let name = if rest.contains("queue.") {
                    "queue"
                } else {
                    "key"
                };
                let request = format!(r#"{{"{name}":"{key}","command":{rest}}}"#);
                broker.request(Dialect::Tanda, 1, request.as_bytes());
            }
            Step::Frame => broker.request(Dialect::Published, script.byte() % 8, script.short()),
            Step::Wait => broker.wait(10 * u64::from(script.byte())),
            Step::Snapshot => broker.snapshot(),
            Step::Reconnect => broker.abandon(operation(script, key, *data_type).as_bytes()),
            Step::Restart => broker = restart(broker),
        }
        if script.is_empty() {
            break;
        }
    }
    restart(broker);
}

fn restart(mut broker: Broker) -> Broker {
    let read = |broker: &mut Broker| KEYS.map(|key| broker.call(&command("GET", key, r#""":0"#)));
    broker.end_waits();
    // A node starts after the time of its newest record, and a bucket would refill meanwhile.
    broker.pass_newest_record();
    let before = read(&mut broker);
    let mut broker = broker.restart();
    // The subscribers of a channel and the grace of a lease are not stored.
    for (before, after) in before.iter().zip(read(&mut broker)) {
        let is_stored = !before.contains(r#""pubsub""#) && !before.contains("leased_until");
        assert!(!is_stored || *before == after, "{before} became {after}");
    }
    broker
}

fn pick<T: Copy>(script: &mut Script<'_>, all: &[T]) -> Option<T> {
    all.get(script.pick(all.len().max(1))).copied()
}

fn command(name: &str, key: &str, rest: &str) -> String {
    format!(r#"{{"command":"{name}","args":{{"key":"{key}",{rest}}}}}"#)
}

fn put(script: &mut Script<'_>, key: &str, data_type: DataType) -> String {
    let name = if data_type.is_value() {
        "SET"
    } else {
        "CREATE"
    };
    let (value, all) = (pick(script, &VALUES).unwrap_or_default(), arguments(script));
    let rest = format!(
        r#"{all},"type":"{}","value":{value},"options":{{{all}}}"#,
        data_type.name()
    );
    command(name, key, &rest)
}

fn operation(script: &mut Script<'_>, key: &str, data_type: DataType) -> String {
    let name = pick(script, data_type.operation_names()).unwrap_or("LEN");
    let rest = format!(r#""operation":"{name}","args":{{{}}}"#, arguments(script));
    command("OP", key, &rest)
}

/// The usual arguments. A byte other than zero, and the next one, change one of them.
fn arguments(script: &mut Script<'_>) -> String {
    let mut names = ARGUMENTS.iter().map(|it| it.0).chain(OPTIONAL).cycle();
    let changed = usize::from(script.byte()).checked_sub(1);
    let change = changed.and_then(|at| names.nth(at).zip(pick(script, &VALUES)));
    let all = ARGUMENTS.into_iter().chain(change);
    let all: Vec<_> = all
        .map(|(name, value)| format!(r#""{name}":{value}"#))
        .collect();
    all.join(",")
}
