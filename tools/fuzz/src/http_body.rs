//! Requests to every HTTP route that takes a body, on a real broker.
//!
//! The bodies follow the OpenAPI document, with wrong types, extreme values and damaged text.

use std::{
    assert_matches,
    io::{self, Write},
    net::{SocketAddr, TcpStream},
    sync::OnceLock,
    time::Duration,
};

use serde_json::{Map, Value};
use tanda_server::Embedded;

use crate::script::Script;

const REQUESTS_MAX: usize = 32;
const TIMEOUT: Duration = Duration::from_secs(120);
const DEPTH_MAX: usize = 6;
/// Texts that pass the first checks of some field.
const WORDS: &str = "q q q / guest amq.direct topic headers queue exchange all base64 string \
    ack_requeue_true auto true .* ( * # 1s 99999999y 1KiB @daily UTC fairness-key header:a \
    administrator quorum stream fila dead ready max-queues max-connections \u{0} \u{feff} 🦀";
/// Values for the fields that a request needs to get beyond its first checks.
const VALID: &str = r#"{"name": "q", "vhost": "/", "queue": "q", "user": "q", "source": "q",
    "destination": "q", "destination_type": "queue", "type": "topic", "routing_key": "q",
    "payload": "x", "count": 2, "ackmode": "ack_requeue_true", "encoding": "auto", "value": 9,
    "pattern": "q", "definition": {"max-length": 9}, "every_ms": 60000, "password_hash": "",
    "configure": ".*", "write": ".*", "read": ".*", "filter": {"contains": "x"}}"#;
const NUMBERS: &str = "[0, 1, 2, 1000, -1, 0.5, 1e300, 256, 65536, 4294967296, \
    9223372036854775807, -9223372036854775808, 18446744073709551615]";

/// Sends the input's requests to a new broker.
///
/// # Panics
/// If the broker does not answer a request, blames itself, or gives no reason for a refusal.
#[expect(clippy::expect_used, reason = "a target reports by panicking")]
pub fn run(input: &[u8]) {
    static API: OnceLock<Api> = OnceLock::new();
    let broker = Embedded::start().expect("the broker starts");
    let addr = broker.address("http").expect("it serves HTTP");
    let api = API.get_or_init(|| Api::read(addr));
    for path in ["queues/%2F/q", "exchanges/%2F/q", "users/q"] {
        let body = r#"{"type": "topic", "durable": true, "password_hash": "", "tags": ""}"#;
        assert_matches!(send(addr, &format!("PUT /api/{path}"), body), Ok((201, _)));
    }
    let script = Script::new(input);
    let mut bodies = Bodies { api, script };
    for (request, body) in std::iter::from_fn(|| bodies.request()).take(REQUESTS_MAX) {
        let response = send(addr, &request, &body);
        let is_right = response.as_ref().is_ok_and(|(status, answer)| {
            *status < 400 || *status < 500 && answer.get("reason").is_some_and(Value::is_string)
        });
        assert!(is_right, "{request} {body}: {response:?}");
    }
    // What the broker has stored must not break a later request either.
    for request in ["GET /api/definitions", "GET /api/queues", "GET /metrics"] {
        succeed(addr, request);
    }
}

/// Returns the status, and the body if it is JSON.
fn send(addr: SocketAddr, request: &str, body: &str) -> io::Result<(u16, Value)> {
    let mut stream = TcpStream::connect(addr)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let head = format!(
        "HTTP/1.0\r\nHost: localhost\r\nContent-Length: {}",
        body.len()
    );
    stream.write_all(format!("{request} {head}\r\n\r\n{body}").as_bytes())?;
    let response = io::read_to_string(stream)?;
    let status = response.split(' ').nth(1).and_then(|it| it.parse().ok());
    let parts = status.zip(response.split_once("\r\n\r\n"));
    let (status, (_, body)) = parts.ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok((status, serde_json::from_str(body).unwrap_or_default()))
}

fn succeed(addr: SocketAddr, request: &str) -> Value {
    let response = send(addr, request, "");
    assert_matches!(response, Ok((200..300, _)), "{request}");
    response.unwrap_or_default().1
}

/// What the broker says about its requests.
struct Api {
    document: Value,
    /// Each request line, with the schema of its body.
    routes: Vec<(String, Value)>,
    /// The keys of objects without a schema: each queue setting, also as an argument.
    keys: Vec<String>,
    valid: Value,
    numbers: Vec<Value>,
}

impl Api {
    fn read(addr: SocketAddr) -> Self {
        let document = succeed(addr, "GET /api/tanda/openapi.json");
        let mut routes = Vec::new();
        for (path, methods) in entries(document.get("paths")) {
            let parts = path.split('/').map(|part| match part {
                "{vhost}" => "%2F",
                "{name}" if path.contains("-limits/") => "max-connections",
                "{component}" => "operator_policy",
                _ if part.starts_with('{') => "q",
                _ => part,
            });
            let path = parts.collect::<Vec<_>>().join("/");
            for (method, route) in entries(Some(methods)) {
                let schema = route.pointer("/requestBody/content/application~1json/schema");
                let request = format!("{} {path}", method.to_uppercase());
                routes.extend(schema.map(|it| (request, it.clone())));
            }
        }
        let settings = succeed(addr, "GET /api/tanda/queue-settings");
        let names = items(settings.get("settings")).iter();
        let names = names.filter_map(|it| it.get("name")?.as_str());
        let keys: Vec<_> = names
            .flat_map(|it| [it.to_owned(), format!("x-{it}")])
            .collect();
        assert!(routes.len() > 40 && keys.len() > 40);
        Self {
            document,
            routes,
            keys,
            valid: serde_json::from_str(VALID).unwrap_or_default(),
            numbers: serde_json::from_str(NUMBERS).unwrap_or_default(),
        }
    }
}

/// Turns the input into requests.
struct Bodies<'a> {
    api: &'a Api,
    script: Script<'a>,
}

impl<'a> Bodies<'a> {
    fn request(&mut self) -> Option<(String, String)> {
        let routes = &self.api.routes;
        let (request, schema) = self.one_of(routes).filter(|_| !self.script.is_empty())?;
        let mut body = self.value(schema, 0).to_string();
        if self.script.pick(16) == 1 {
            let start = body.floor_char_boundary(self.script.pick(body.len()));
            let end = body.floor_char_boundary(start + self.script.pick(4));
            body.replace_range(start..end, &self.text(4));
        }
        Some((request.clone(), body))
    }

    fn value(&mut self, schema: &'a Value, depth: usize) -> Value {
        if depth > DEPTH_MAX {
            return Value::Null;
        }
        let schema = if self.script.pick(16) == 1 {
            &Value::Null
        } else {
            schema
        };
        let target = schema.get("$ref").and_then(Value::as_str);
        let target = target.and_then(|it| self.api.document.pointer(it.strip_prefix('#')?));
        let variants = items(schema.get("anyOf").or_else(|| schema.get("oneOf")));
        if let Some(schema) = target.or_else(|| self.one_of(variants)) {
            return self.value(schema, depth);
        }
        if let Some(value) = schema
            .get("const")
            .or_else(|| self.one_of(items(schema.get("enum"))))
        {
            return value.clone();
        }
        let kind = self
            .one_of(items(schema.get("type")))
            .or_else(|| schema.get("type"));
        let any = [
            "string", "string", "number", "number", "boolean", "array", "object", "null",
        ];
        match kind
            .and_then(Value::as_str)
            .or_else(|| self.one_of(&any).copied())
        {
            Some("string") => self.word().into(),
            Some("number" | "integer") => self.one_of(&self.api.numbers).cloned().into(),
            Some("boolean") => (self.script.pick(2) == 1).into(),
            Some("array") => {
                let item = schema.get("items").unwrap_or(&Value::Null);
                let count = self.script.pick(3);
                (0..count).map(|_| self.value(item, depth + 1)).collect()
            }
            Some("object") => self.object(schema, depth + 1).into(),
            _ => Value::Null,
        }
    }

    fn object(&mut self, schema: &'a Value, depth: usize) -> Map<String, Value> {
        let mut object = Map::new();
        for (key, schema) in entries(schema.get("properties")) {
            let value = match (self.script.pick(8), self.api.valid.get(key)) {
                (1 | 2, _) => self.value(schema, depth),
                (3.., Some(valid)) => valid.clone(),
                _ => continue,
            };
            object.insert(key.clone(), value);
        }
        if schema.get("properties").is_none() {
            for _ in 0..self.script.pick(3) {
                let key = self.one_of(&self.api.keys).cloned().unwrap_or_default();
                object.insert(key, self.value(&Value::Null, depth));
            }
        }
        object
    }

    fn word(&mut self) -> String {
        let words: Vec<_> = WORDS.split(' ').collect();
        let word = self.one_of(&words).copied().unwrap_or_default();
        match self.script.pick(16) {
            1 => self.text(16),
            2 => word.repeat(self.script.pick(1_000)),
            _ => word.to_owned(),
        }
    }

    fn text(&mut self, bytes_max: usize) -> String {
        let len = self.script.pick(bytes_max);
        String::from_utf8_lossy(self.script.bytes(len)).into_owned()
    }

    fn one_of<'b, T>(&mut self, all: &'b [T]) -> Option<&'b T> {
        all.first()
            .and_then(|_| all.get(self.script.pick(all.len())))
    }
}

fn entries(object: Option<&Value>) -> impl Iterator<Item = (&String, &Value)> {
    object.and_then(Value::as_object).into_iter().flatten()
}

fn items(array: Option<&Value>) -> &[Value] {
    array.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}
