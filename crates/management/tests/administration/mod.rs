//! Users, virtual hosts, policies, parameters and definitions in RabbitMQ's management API.

mod access;
mod bad_requests;
mod bound_keys;
mod compatibility;
mod definitions;
mod hidden_names;
mod monitors;
mod policies;
mod quotas;
mod routing;
mod settings;
mod tokens;
mod users;

use serde_json::{Value, json};
use tanda_test_support::{TestServer, http::basic_auth};

const ROOT_KEY: &str = "root-key-of-the-administration-tests";
/// From RabbitMQ's documentation: the hash of `test12`.
const HASH: &str = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR";

/// A broker that requires credentials.
struct Api {
    server: TestServer,
}

impl Api {
    fn start() -> Self {
        let server = TestServer::start(&[("auth.bootstrap_apikey", ROOT_KEY)]);
        Self { server }
    }

    /// Sends a request such as `GET users` with the login `user:password`.
    fn call_as(&self, login: &str, request: &str, body: &Value) -> (u16, Value) {
        call(&self.server, login, request, body)
    }

    /// Sends a request as the superadmin.
    fn call(&self, request: &str, body: &Value) -> (u16, Value) {
        self.call_as(&format!(":{ROOT_KEY}"), request, body)
    }

    fn status(&self, request: &str) -> u16 {
        self.call(request, &Value::Null).0
    }

    #[track_caller]
    fn get(&self, path: &str) -> Value {
        let (status, body) = self.call(&format!("GET {path}"), &Value::Null);
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    #[track_caller]
    fn put(&self, path: &str, body: &Value) -> u16 {
        let (status, body) = self.call(&format!("PUT {path}"), body);
        assert!(status < 300, "{path}: {body}");
        status
    }

    #[track_caller]
    fn post(&self, path: &str, body: &Value) -> Value {
        let (status, body) = self.call(&format!("POST {path}"), body);
        assert!(status < 300, "{path}: {body}");
        body
    }

    /// The reason why a `PUT` fails with 400.
    #[track_caller]
    fn refusal(&self, path: &str, body: &Value) -> String {
        let (status, body) = self.call(&format!("PUT {path}"), body);
        assert_eq!(status, 400, "{path}: {body}");
        body["reason"].as_str().unwrap().to_owned()
    }
}

fn call(server: &TestServer, login: &str, request: &str, body: &Value) -> (u16, Value) {
    let (method, path) = request.split_once(' ').unwrap();
    server.http(&format!("{method} /api/{path}"), &basic_auth(login), body)
}

fn everything() -> Value {
    json!({"configure": ".*", "write": ".*", "read": ".*"})
}

fn policy(pattern: &str, definition: &Value) -> Value {
    json!({"pattern": pattern, "apply-to": "queues", "priority": 1, "definition": definition})
}

fn names(list: &Value) -> Vec<&str> {
    let all = list.as_array().unwrap().iter();
    all.map(|it| it["name"].as_str().unwrap()).collect()
}
