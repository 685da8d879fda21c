//! Parses and authorizes a command, and starts its first step.

use std::sync::Arc;

use tanda_model::admin::admin_call::CountVhost;
use tanda_model::typed::text::excerpt;
use tanda_model::typed::{
    Action, Argument, Arguments, Claim, Content, DataType, Document, Expiry, Inspection,
    Precondition, Right, is_read,
};
use tanda_model::{Datum, Grant, KeyScan, KvReply, Millis, Permission, object};
use tanda_wire::amaquet::{Json, PROTOCOL_VERSION};

use super::flow::{
    Command, StepContext, StepResult, ask_admin, ask_keys, done, finish, unexpected,
};
use super::refusal::Refusal;
use super::values::{self, Fields};
use super::{objects, queue_reads, queues, uploads};

/// The maximum requests of a BATCH.
pub(super) const REQUESTS_MAX: usize = 1_024;
const KEY_BYTES_MAX: usize = 4_096;
/// The maximum names that DEL takes, and that KEYS and SCAN return.
const NAMES_MAX: usize = 10_000;
const BLOB_READ_BYTES_MAX: u64 = 32 << 20;

/// The operations that may return a whole collection, or that peek into a queue.
const LARGE_READS: [&str; 10] = [
    "ENTRIES",
    "GET",
    "GROUP_READ",
    "KEYS",
    "MEMBERS",
    "PENDING",
    "POP_READY",
    "RANGE",
    "READ",
    "VALUES",
];

/// The operations that may wait.
const WAITS: [&str; 3] = ["ACQUIRE", "DEQUEUE", "WAIT"];

/// A request whose command is known by name.
pub(super) struct Parsed<'a> {
    /// In upper case.
    command: String,
    pub(super) fields: Fields<'a>,
    /// The fields that are no payloads.
    pub(super) arguments: Arguments,
}

impl<'a> Parsed<'a> {
    pub(super) fn of(payload: &'a [u8]) -> Result<Self, Refusal> {
        let json = Json::parse_with_any_numbers(payload);
        let json = json.map_err(|error| Refusal::error(format!("invalid JSON: {error}")))?;
        let request = Fields::of(Some(json), "a request")?;
        let command = request.raw("command").and_then(Json::as_str);
        let command = command.ok_or_else(|| Refusal::error("command must be a string"))?;
        let fields = request.within("args")?;
        Ok(Self {
            command: command.to_ascii_uppercase(),
            arguments: fields.arguments(&["value", "data"]),
            fields,
        })
    }

    pub(super) fn is_batch(&self) -> bool {
        self.command == "BATCH"
    }

    pub(super) fn is_large_read(&self) -> bool {
        let operation = self.arguments.text("operation").unwrap_or_default();
        matches!(
            &*self.command,
            "BATCH" | "BLOB_READ" | "GET" | "KEYS" | "SCAN"
        ) || LARGE_READS
            .iter()
            .any(|it| it.eq_ignore_ascii_case(operation))
    }

    /// The key on which the request may wait.
    pub(super) fn awaited_key(&self) -> Option<Box<str>> {
        let operation = self.arguments.text("operation").ok()?;
        let may_wait = WAITS.iter().any(|it| it.eq_ignore_ascii_case(operation));
        self.name("key").ok().filter(|_| may_wait)
    }

    pub(super) fn start(&self, run: &mut StepContext<'_>) -> StepResult {
        run.caller()?;
        match &*self.command {
            "PING" => done("PONG"),
            "TYPES" => done(Document::array(
                DataType::ALL.iter().map(|it| it.name().into()),
            )),
            "INFO" => info(run),
            "GET" => self.inspect(run, Inspection::Get),
            "EXISTS" => self.inspect(run, Inspection::Exists),
            "TYPE" => self.inspect(run, Inspection::Type),
            "TTL" => self.inspect(run, Inspection::Ttl),
            "MEMORY" => self.inspect(run, Inspection::Memory),
            "BLOB_READ" => self.inspect(run, self.blob_range()?),
            "SET" => self.set(run, self.precondition()),
            "CAS" => self.set(run, self.expected_version()?),
            "CREATE" => self.create(run),
            "DEL" => self.delete(run),
            "EXPIRE" if self.expiry() == Expiry::Never => Err(Refusal::error(
                "the argument ttl_ms or expires_at_unix_nano must be positive",
            )),
            "EXPIRE" => self.expire(run, self.expiry()),
            "PERSIST" => self.expire(run, Expiry::Never),
            "KEYS" => list(
                run,
                self.prefix()?,
                self.limit("limit", 1_000),
                Vec::new(),
                None,
            ),
            "SCAN" => self.scan(run),
            "OP" => self.operate(run),
            "BLOB_BEGIN" => uploads::begin(run, self),
            "BLOB_CHUNK" => uploads::add(run, self),
            "BLOB_COMMIT" => uploads::commit(run, self),
            "BLOB_ABORT" => uploads::abort(run, self),
            "BATCH" => Err(Refusal::error("a BATCH cannot contain the command BATCH")),
            other => Err(Refusal::error(format!(
                "the command {} is unknown",
                excerpt(other)
            ))),
        }
    }

    /// The argument with the name of a key or an upload.
    pub(super) fn name(&self, argument: &str) -> Result<Box<str>, Refusal> {
        checked_name(argument, self.arguments.text(argument)?)
    }

    pub(super) fn expiry(&self) -> Expiry {
        let nanos = self.arguments.optional_integer("expires_at_unix_nano");
        match (self.arguments.millis("ttl_ms"), nanos) {
            (Some(ttl_ms @ 1..), _) => Expiry::After(ttl_ms),
            (_, Some(nanos @ 1..)) => Expiry::At(Millis(nanos.unsigned_abs().div_ceil(1_000_000))),
            _ => Expiry::Never,
        }
    }

    pub(super) fn precondition(&self) -> Precondition {
        Precondition {
            if_absent: self.arguments.flag("nx"),
            if_present: self.arguments.flag("xx"),
            if_version: None,
        }
    }

    fn expected_version(&self) -> Result<Precondition, Refusal> {
        let version = match self.arguments.unsigned("expected_version")? {
            0 => self.arguments.refuse("expected_version", "positive")?,
            version => version,
        };
        Ok(Precondition {
            if_version: Some(version),
            ..Precondition::default()
        })
    }

    fn data_type(&self) -> Result<DataType, Refusal> {
        values::data_type(self.arguments.text("type")?).map_err(|it| bad_argument("type", &it))
    }

    fn inspect(&self, run: &mut StepContext<'_>, inspection: Inspection) -> StepResult {
        let key = self.name("key")?;
        run.require(&self.command, &key, &[Right::Consume])?;
        let (name, action) = (key.clone(), Action::Inspect(inspection));
        ask_keys(Command::Key { key, action }, |run, reply| {
            if let KvReply::Object(object) = reply {
                return queue_reads::get(run, name, &object);
            }
            finish(run, reply)
        })
    }

    fn blob_range(&self) -> Result<Inspection, Refusal> {
        let offset = match self.arguments.optional_integer("offset").unwrap_or(0) {
            ..0 => self.arguments.refuse("offset", "zero or more")?,
            offset => offset.unsigned_abs(),
        };
        let length = match self.arguments.optional_integer("length").map(u64::try_from) {
            Some(Ok(length @ 1..=BLOB_READ_BYTES_MAX)) => length,
            Some(Ok(1..)) => (self.arguments).refuse("length", "at most 32 MiB")?,
            _ => 1 << 20,
        };
        Ok(Inspection::BlobRead { offset, length })
    }

    fn set(&self, run: &mut StepContext<'_>, precondition: Precondition) -> StepResult {
        let key = self.name("key")?;
        let rights = run.require(&self.command, &key, &[Right::Produce])?;
        let value = values::value(self.data_type()?, self.fields.raw("value"));
        let action = Action::Put {
            content: Content::Value(value.map_err(|it| bad_argument("value", &it))?),
            expiry: self.expiry(),
            precondition,
            rights,
        };
        ask_keys(Command::Key { key, action }, finish)
    }

    fn create(&self, run: &mut StepContext<'_>) -> StepResult {
        let key = self.name("key")?;
        let rights = run.require(&self.command, &key, &[Right::Produce])?;
        let data_type = self.data_type()?;
        if data_type.is_broker_queue() {
            run.require(&self.command, &key, &[Right::Admin])?;
        }
        let options = self.fields.within("options")?.arguments(&[]);
        let creation = objects::Creation {
            key: key.clone(),
            max_attempts: options.optional_integer("max_attempts"),
            is_exclusive: self.precondition().if_absent,
            rights,
        };
        let action = Action::Put {
            content: Content::New(data_type, options),
            expiry: self.expiry(),
            precondition: self.precondition(),
            rights,
        };
        ask_keys(Command::Key { key, action }, |run, reply| {
            if let KvReply::Object(object) = reply {
                return creation.complete(run, &object);
            }
            finish(run, reply)
        })
    }

    fn delete(&self, run: &mut StepContext<'_>) -> StepResult {
        let mut keys = Vec::new();
        for key in self.fields.items("keys", NAMES_MAX)? {
            let key = key.as_str();
            let key = key.ok_or_else(|| bad_argument("keys", "must have only strings"))?;
            let key = checked_name("keys", &key)?;
            run.require(&self.command, &key, &[Right::Produce, Right::Admin])?;
            keys.push(key);
        }
        ask_keys(Command::Delete(keys), |run, reply| {
            let KvReply::Deleted { count, objects } = reply else {
                return Err(unexpected());
            };
            objects::delete(run, objects, count)
        })
    }

    fn expire(&self, run: &mut StepContext<'_>, expiry: Expiry) -> StepResult {
        let (key, action) = (self.name("key")?, Action::Expire(expiry));
        run.require(&self.command, &key, &[Right::Produce, Right::Admin])?;
        ask_keys(Command::Key { key, action }, finish)
    }

    fn prefix(&self) -> Result<Box<str>, Refusal> {
        Ok(self.arguments.optional_text("prefix")?.into())
    }

    fn limit(&self, name: &str, default: usize) -> usize {
        let given = self.arguments.optional_integer(name).map(usize::try_from);
        let given = given.and_then(Result::ok).filter(|it| *it > 0);
        given.unwrap_or(default).min(NAMES_MAX)
    }

    fn scan(&self, run: &StepContext<'_>) -> StepResult {
        let cursor = self.arguments.text("cursor").ok().map(Into::into);
        scan(
            run,
            self.prefix()?,
            self.limit("count", 100),
            cursor,
            |_, keys, cursor| {
                done(object! { keys: names(&keys), cursor: cursor.as_deref().unwrap_or_default() })
            },
        )
    }

    fn operate(&self, run: &mut StepContext<'_>) -> StepResult {
        let key = self.name("key")?;
        let operation: Box<str> = self
            .arguments
            .text("operation")?
            .to_ascii_uppercase()
            .into();
        // The store decides about ACK, which a stream has too.
        let takes = matches!(&*operation, "CLAIM" | "NACK" | "POP_READY")
            || &*operation == "ACK" && run.caller()?.rights(&key).consume;
        let right = match takes || is_read(&operation) {
            true => Right::Consume,
            false => Right::Produce,
        };
        let rights = run.require(&self.command, &key, &[right])?;
        let fields = self.fields.within("args")?;
        let mut arguments = fields.arguments(&["document"]);
        if let Some(json) = fields.raw("value").filter(|_| &*operation == "SET") {
            let document = Datum::typed(DataType::Json, json.text().as_bytes());
            (arguments.0).push(("document".into(), Argument::Value(document)));
        }
        if matches!(&*operation, "ACK" | "NACK")
            && let Ok(id) = arguments.text("id")
            && let Some(message) = run
                .link
                .protocol
                .own_claims
                .take(run.link.wall_now(), &key, id)
        {
            Claim::prefer(&mut arguments, message);
        }
        let wait_ms = match WAITS.contains(&&*operation) {
            true => run.link.now.until(run.deadline).max(1),
            false => 0,
        };
        let continued = queues::Operation::of(&key, &operation, &arguments);
        let action = Action::Operate {
            operation,
            arguments,
            rights,
            wait_ms,
        };
        ask_keys(Command::Key { key, action }, |run, reply| {
            match (reply, continued) {
                (KvReply::Object(object), Some(operation)) => operation.run(run, &object),
                (reply, _) => finish(run, reply),
            }
        })
    }
}

pub(super) fn bad_argument(name: &str, problem: &str) -> Refusal {
    Refusal::error(format!("the argument {name} {problem}"))
}

fn checked_name(argument: &str, name: &str) -> Result<Box<str>, Refusal> {
    match name.len() {
        1..=KEY_BYTES_MAX => Ok(name.into()),
        bytes => {
            let problem = format!("needs a name of 1 to {KEY_BYTES_MAX} bytes, not {bytes}");
            Err(bad_argument(argument, &problem))
        }
    }
}

type Names = Vec<Box<str>>;

/// Scans until `found` has `limit` names, because one scan visits only so many keys.
fn list(
    run: &StepContext<'_>,
    prefix: Box<str>,
    limit: usize,
    mut found: Names,
    at: Option<Box<str>>,
) -> StepResult {
    scan(
        run,
        prefix.clone(),
        limit - found.len(),
        at,
        move |run, keys, cursor| {
            found.extend(keys);
            match cursor.is_some() && found.len() < limit {
                true => {
                    run.check_search("use SCAN to list the keys in parts")?;
                    list(run, prefix, limit, found, cursor)
                }
                false => done(names(&found)),
            }
        },
    )
}

fn scan<F>(
    run: &StepContext<'_>,
    prefix: Box<str>,
    limit: usize,
    cursor: Option<Box<str>>,
    then: F,
) -> StepResult
where
    F: FnOnce(&StepContext<'_>, Names, Option<Box<str>>) -> StepResult + Send + Sync + 'static,
{
    let scan = KeyScan {
        caller: run.caller()?.clone(),
        glob: None,
        cursor,
        limit,
    };
    ask_keys(Command::Scan { prefix, scan }, |run, reply| {
        let KvReply::Scanned { keys, cursor } = reply else {
            return Err(unexpected());
        };
        then(run, keys, cursor)
    })
}

fn names(keys: &[Box<str>]) -> Document {
    Document::array(keys.iter().map(|it| (&**it).into()))
}

fn info(run: &mut StepContext<'_>) -> StepResult {
    let grants = run
        .caller()?
        .key()
        .filter(|it| !it.is_superadmin)
        .map(|it| &it.grants);
    let reads_all = |it: &Grant| it.permission == Permission::Consume && it.covers_everything();
    if grants.is_some_and(|it| !it.iter().any(reads_all)) {
        return Err(run.forbid("INFO", Right::Consume, "*"));
    }
    ask_admin(CountVhost { vhost: run.vhost }, |run, counts| {
        let config = Arc::clone(&run.link.config);
        let (used_bytes, reserved_bytes) = match run.link.protocol.is_bound() {
            true => (0, 0),
            false => (config.facts.memory_bytes(), config.shared.payload_bytes()),
        };
        done(object! {
            name: "Amaquet",
            protocol_version: u64::from(PROTOCOL_VERSION),
            keys: counts.keys,
            uptime_seconds: config.facts.uptime_ms() / 1_000,
            types: DataType::ALL.len(),
            // Tanda compresses and evicts nothing.
            compression: object! {
                compressed_keys: 0_u64,
                original_bytes: 0_u64,
                stored_bytes: 0_u64,
                savings_bytes: 0_u64,
                savings_percent: 0_u64,
                by_algorithm: Document::object::<String>([]),
            },
            memory: object! {
                used_bytes: used_bytes,
                heap_alloc_bytes: used_bytes,
                heap_sys_bytes: used_bytes,
                reserved_bytes: reserved_bytes,
                max_bytes: config.limits.memory_bytes_max,
                policy: "noeviction",
                evicted_keys: 0_u64,
            },
        })
    })
}
