//! The management API of the source or of the target.

use std::{collections::BTreeMap, fmt, time::Duration};

use bytes::Bytes;
use hyper::{Method, Request, StatusCode};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use tanda_api::identity::{self, Identity};

use super::{error::Error, source::connection::Counts};
use crate::connect::{HttpClient, refusal, segment};

/// RabbitMQ takes long to list many objects.
const TIMEOUT: Duration = Duration::from_mins(2);
const COLUMNS: &str = "vhost,name,type,durable,auto_delete,exclusive,arguments,\
    effective_policy_definition,messages,message_bytes,consumers,\
    messages_delayed,messages_unacknowledged,\
    message_stats.ack,message_stats.deliver_no_ack,message_stats.get_no_ack";

pub(super) struct Api {
    client: HttpClient,
    /// RabbitMQ's `management.path_prefix`.
    prefix: String,
    /// The value of `--vhost`.
    pub(super) vhost: Option<String>,
    role: &'static str,
    flag: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct QueueName {
    pub(super) vhost: String,
    pub(super) name: String,
}

/// A listed queue. RabbitMQ's counts are seconds old, and absent for a new or unavailable queue.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Queue {
    #[serde(flatten)]
    pub(super) id: QueueName,
    #[serde(default, rename = "type")]
    pub(super) kind: String,
    #[serde(default)]
    pub(super) durable: bool,
    #[serde(default)]
    pub(super) auto_delete: bool,
    #[serde(default)]
    pub(super) exclusive: bool,
    #[serde(default)]
    pub(super) arguments: Value,
    #[serde(default)]
    effective_policy_definition: Value,
    pub(super) messages: Option<u64>,
    messages_delayed: Option<u64>,
    messages_unacknowledged: Option<u64>,
    pub(super) message_bytes: Option<u64>,
    pub(super) consumers: Option<u64>,
    #[serde(default)]
    message_stats: Value,
    /// The reply to a passive declaration, which only the plan's queues have.
    #[serde(skip)]
    pub(super) counts: Option<Counts>,
}

pub(super) type Queues = BTreeMap<QueueName, Queue>;

impl Api {
    pub(super) fn of_target(mut client: HttpClient, vhost: Option<String>) -> Self {
        client.set_timeout(TIMEOUT);
        Self {
            client,
            prefix: String::new(),
            vhost,
            role: "Tanda",
            flag: "--url",
        }
    }

    pub(super) fn of_source(client: HttpClient, prefix: String, vhost: Option<String>) -> Self {
        Self {
            prefix,
            role: "the source",
            flag: "--from",
            ..Self::of_target(client, vhost)
        }
    }

    pub(super) fn authority(&self) -> &str {
        self.client.authority()
    }

    pub(super) async fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        self.call(Method::GET, path, Bytes::new()).await
    }

    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<T, Error> {
        let body = self.send(method, path, body).await?;
        // The parser's message could quote a password.
        serde_json::from_slice(&body).map_err(|_error| {
            Error::Permanent(format!(
                "{self} returned an unexpected body for {path}; check that {} names a management \
                 API",
                self.flag
            ))
        })
    }

    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Bytes, Error> {
        let (path, flag) = (format!("{}{path}", self.prefix), self.flag);
        let request = Request::builder().method(method).uri(&path);
        let response = self.client.send(request, body).await.map_err(|cause| {
            Error::Unavailable(format!(
                "cannot reach the HTTP API of {self} ({flag}): {cause}"
            ))
        })?;
        let (status, body) = (response.status(), response.into_body());
        if status.is_success() {
            return Ok(body);
        }
        let error = serde_json::from_slice(&body).unwrap_or_default();
        let path = path.split('?').next().unwrap_or_default();
        let text = format!("{self} refused {path}: {}", refusal(status, &error));
        Err(match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Error::Permanent(format!(
                "{self} returned {status} for {path}; put an administrator's login in {flag}"
            )),
            StatusCode::NOT_FOUND => Error::NotFound(text),
            StatusCode::TOO_MANY_REQUESTS => Error::Unavailable(text),
            _ if status.is_server_error() => Error::Unavailable(text),
            _ => Error::Permanent(text),
        })
    }

    /// `None` for RabbitMQ.
    pub(super) async fn identity(&self) -> Result<Option<Identity>, Error> {
        match self.read(identity::PATH).await {
            Err(error @ Error::Unavailable(_)) => Err(error),
            found => Ok(found.ok()),
        }
    }

    pub(super) async fn queues(&self) -> Result<Queues, Error> {
        self.list_queues(&format!("columns={COLUMNS}")).await
    }

    /// RabbitMQ reads these `messages` from the queues, even if it collects no statistics.
    pub(super) async fn queue_totals(&self) -> Result<Queues, Error> {
        let query = "disable_stats=true&enable_queue_totals=true&columns=vhost,name,messages";
        self.list_queues(query).await
    }

    async fn list_queues(&self, query: &str) -> Result<Queues, Error> {
        let queues: Vec<Queue> = self.list("queues", query).await?;
        Ok(queues.into_iter().map(|it| (it.id.clone(), it)).collect())
    }

    /// Lists the objects of `--vhost`, or else all.
    pub(super) async fn list<T: DeserializeOwned>(
        &self,
        objects: &str,
        query: &str,
    ) -> Result<Vec<T>, Error> {
        let vhost = self.vhost.as_ref().map(|it| format!("/{}", segment(it)));
        let path = format!("/api/{objects}{}?{query}", vhost.unwrap_or_default());
        self.read(&path).await
    }
}

impl fmt::Display for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.role, self.authority())
    }
}

impl Queue {
    /// Why the queue's messages cannot move.
    pub(super) fn obstacle(&self) -> Option<&'static str> {
        match self.kind.as_str() {
            _ if self.exclusive => Some("only its own connection can read an exclusive queue"),
            "" | "classic" | "quorum" | "fila" => None,
            "stream" => Some("Tanda has no streams"),
            _ => Some("Tanda lacks this type of queue"),
        }
    }

    /// The delayed messages that a declaration, which has counted `ready`, has left out. Some may
    /// have become ready since the queue was listed.
    pub(super) fn uncounted_delayed(&self, ready: u64) -> u64 {
        let counted = ready.saturating_add(self.messages_unacknowledged.unwrap_or(0));
        let uncounted = self.messages.unwrap_or(0).saturating_sub(counted);
        uncounted.min(self.messages_delayed.unwrap_or(0))
    }

    /// Whether a restart or a consumer's end deletes `other`, but not this queue.
    pub(super) const fn outlives(&self, other: &Self) -> bool {
        self.durable && !other.durable || !self.auto_delete && other.auto_delete
    }

    /// The statistics are current only on Tanda; RabbitMQ's are seconds old, or absent.
    pub(super) fn has_consumers_by_statistics(&self) -> bool {
        self.consumers.is_some_and(|it| it > 0)
    }

    /// A passive declaration is current; `None` if the command has none for this queue.
    pub(super) fn has_consumers_by_declaration(&self) -> Option<bool> {
        self.counts.map(|it| it.consumers > 0)
    }

    /// Whether the queue belongs to one running client, which declares another after it moves.
    pub(super) fn is_temporary(&self) -> bool {
        let is_short_lived = self.auto_delete
            || !self.durable && self.expires().is_some()
            || self.id.name.starts_with("amq.gen-");
        self.exclusive || is_short_lived && self.has_consumers_by_declaration() != Some(false)
    }

    pub(super) fn dead_letter_exchange(&self) -> Option<&str> {
        self.setting("dead-letter-exchange")?.as_str()
    }

    /// False proves nothing, because statistics can be absent, and a restart resets them.
    pub(super) fn was_consumed(&self) -> bool {
        let count = |key: &str| self.message_stats.get(key)?.as_u64();
        let counts = ["ack", "deliver_no_ack", "get_no_ack"].map(count);
        counts.into_iter().flatten().any(|it| it > 0)
    }

    /// How long the queue may be unused.
    pub(super) fn expires(&self) -> Option<Duration> {
        self.duration("expires")
    }

    pub(super) fn message_ttl(&self) -> Option<Duration> {
        self.duration("message-ttl")
    }

    /// The lower of the argument `x-KEY` and the policy's key.
    fn duration(&self, key: &str) -> Option<Duration> {
        let both = [
            self.arguments.get(format!("x-{key}")),
            self.effective_policy_definition.get(key),
        ];
        both.into_iter()
            .filter_map(|it| it?.as_u64())
            .min()
            .map(Duration::from_millis)
    }

    /// The argument `x-KEY`, or else the policy's key.
    pub(super) fn setting(&self, key: &str) -> Option<&Value> {
        let argument = self.arguments.get(format!("x-{key}"));
        argument.or_else(|| self.effective_policy_definition.get(key))
    }
}

impl fmt::Display for QueueName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.vhost.as_str() {
            "/" => write!(f, "{:?}", self.name),
            vhost => write!(f, "{:?} in {vhost:?}", self.name),
        }
    }
}

/// A string field; empty if it is absent.
pub(super) fn text<'a>(object: &'a Value, key: &str) -> &'a str {
    object.get(key).and_then(Value::as_str).unwrap_or_default()
}

/// An array field; empty if it is absent.
pub(super) fn list<'a>(object: &'a Value, key: &str) -> &'a [Value] {
    let array = object.get(key).and_then(Value::as_array);
    array.map(Vec::as_slice).unwrap_or_default()
}

/// The virtual host of an entry, and the name in its field `key`.
pub(super) fn name_in(entry: &Value, key: &str) -> QueueName {
    QueueName {
        vhost: text(entry, "vhost").to_owned(),
        name: text(entry, key).to_owned(),
    }
}
