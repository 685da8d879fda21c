//! A queue's type, arguments and policies, for `tanda queue show`.

use serde_json::{Map, Value};

use crate::{
    connect::{HttpClient, segment},
    failure::Failure,
};

/// Fields of `GET /api/queues/{vhost}/{name}`, and their labels.
const FIELDS: [(&str, &str); 7] = [
    ("type", "type"),
    ("durable", "durable"),
    ("arguments", "argument"),
    ("policy", "policy"),
    ("operator_policy", "operator policy"),
    ("effective_policy_definition", "  sets"),
    ("pending_policy_keys", "  pending"),
];

pub(super) struct Declaration(pub(super) Map<String, Value>);

impl Declaration {
    pub(super) async fn read(api: &HttpClient, vhost: &str, name: &str) -> Result<Self, Failure> {
        let path = format!("/api/queues/{}/{}", segment(vhost), segment(name));
        let queue = api.read(&path).await?;
        let fields = FIELDS.map(|(key, _)| (key.to_owned(), queue.get(key).cloned().into()));
        Ok(Self(fields.into_iter().collect()))
    }

    /// Labelled lines: one for each field that has a value, or for each item of a collection.
    pub(super) fn rows(&self) -> Vec<(&'static str, String)> {
        let mut rows = Vec::new();
        // The settings have the type, and RabbitMQ's format reports the type fila as classic.
        for (key, label) in FIELDS
            .into_iter()
            .filter(|(key, _)| !["type", "durable"].contains(key))
        {
            match self.0.get(key) {
                None | Some(Value::Null) => {}
                Some(Value::String(text)) => rows.push((label, text.clone())),
                Some(Value::Object(all)) => {
                    rows.extend(all.iter().map(|(key, it)| (label, format!("{key} = {it}"))));
                }
                Some(Value::Array(all)) => {
                    rows.extend(
                        all.iter()
                            .filter_map(|it| Some((label, it.as_str()?.to_owned()))),
                    );
                }
                Some(other) => rows.push((label, other.to_string())),
            }
        }
        rows
    }
}
