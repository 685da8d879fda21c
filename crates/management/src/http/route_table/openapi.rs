//! Generates the OpenAPI 3.1 document from the route table and the types of the bodies.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

use axum::{
    body::Bytes,
    http::header,
    routing::{MethodRouter, get},
};
use schemars::{Schema, SchemaGenerator, generate::SchemaSettings, json_schema};
use serde_json::{Map, Value, json};
use tanda_api::{ErrorResponse, RabbitError, health::Check, partial};

use super::Route;
use crate::http::state::ApiState;

pub(crate) const PATH: &str = "/api/tanda/openapi.json";

/// Generates the document on first use, so that an idle broker stays small.
pub(crate) fn handler(routes: Vec<Route>) -> MethodRouter<Arc<ApiState>> {
    let text = Arc::new(LazyLock::new(move || {
        Bytes::from(document(&routes).to_string())
    }));
    get(async move || {
        (
            [(header::CONTENT_TYPE, "application/json")],
            Bytes::clone(&text),
        )
    })
}

fn document(routes: &[Route]) -> Value {
    let settings = SchemaSettings::draft2020_12().with(|it| {
        it.definitions_path = "/components/schemas".into();
    });
    let mut schemas = Schemas {
        responses: settings.clone().for_serialize().into_generator(),
        // Inline, because a type has fewer required fields in a request than in a response.
        requests: settings
            .with(|it| it.inline_subschemas = true)
            .into_generator(),
    };
    let mut paths = BTreeMap::<&str, Map<String, Value>>::new();
    for route in routes {
        let method = route.method.as_str().to_ascii_lowercase();
        let methods = paths.entry(&route.path).or_default();
        methods.insert(method, schemas.operation(route));
    }
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {"title": "Tanda HTTP API", "version": env!("CARGO_PKG_VERSION")},
        "security": [{"basic": []}, {"bearer": []}],
        "paths": paths,
        "components": {
            "schemas": schemas.responses.take_definitions(true),
            "securitySchemes": {
                "basic": {"type": "http", "scheme": "basic"},
                "bearer": {"type": "http", "scheme": "bearer"},
            },
        },
    });
    simplify(&mut document);
    document
}

/// Rewrites valid schemas that common generators of clients refuse.
fn simplify(value: &mut Value) {
    let Value::Object(object) = value else {
        return value
            .as_array_mut()
            .into_iter()
            .flatten()
            .for_each(simplify);
    };
    if object.contains_key("maxItems") && !object.contains_key("prefixItems") {
        object.entry("items").or_insert(Value::Bool(true));
    }
    for (name, child) in object {
        let schemas = match (name.as_str(), &mut *child) {
            ("properties", Value::Object(properties)) => properties.values_mut().collect(),
            ("items", items) => vec![items],
            _ => Vec::new(),
        };
        for schema in schemas.into_iter().filter(|it| **it == true) {
            *schema = json!({});
        }
        simplify(child);
    }
}

struct Schemas {
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

impl Schemas {
    fn operation(&mut self, route: &Route) -> Value {
        let mut success = Map::from_iter([("description".to_owned(), json!("Success"))]);
        if let Some(schema) = route.response {
            success.insert("content".to_owned(), content(&schema(&mut self.responses)));
        }
        if route.may_be_partial {
            let header = json!({
                "description": "Present if the answer lacks some nodes; names them and says why",
                "schema": {"type": "string"},
            });
            success.insert("headers".to_owned(), json!({partial::HEADER: header}));
        }
        let error = if route.has_rabbitmq_errors {
            self.responses.subschema_for::<RabbitError>()
        } else {
            self.responses.subschema_for::<ErrorResponse>()
        };
        let other = json!({"description": "An error", "content": content(&error)});
        let mut responses = Map::from_iter([
            ("2XX".to_owned(), success.into()),
            ("default".to_owned(), other),
        ]);
        if route.path.starts_with("/api/health/checks/") {
            let bodies = [self.responses.subschema_for::<Check>(), error];
            let failure = content(&json_schema!({"anyOf": bodies}));
            let failure = json!({"description": "The check failed", "content": failure});
            responses.insert("503".to_owned(), failure);
        }
        let mut operation = Map::from_iter([
            ("summary".to_owned(), json!(route.summary)),
            ("parameters".to_owned(), parameters(route)),
            ("responses".to_owned(), responses.into()),
        ]);
        if let Some(schema) = route.request {
            let body = json!({"content": content(&schema(&mut self.requests))});
            operation.insert("requestBody".to_owned(), body);
        }
        Value::Object(operation)
    }
}

fn content(schema: &Schema) -> Value {
    json!({"application/json": {"schema": schema}})
}

fn parameters(route: &Route) -> Value {
    let text = json!({"type": "string"});
    let segments = route.path.split('/');
    let path = segments
        .filter_map(|it| it.strip_prefix('{')?.strip_suffix('}'))
        .map(|name| json!({"name": name, "in": "path", "required": true, "schema": text}));
    let query = route.query.iter().map(|(name, description)| {
        json!({"name": name, "in": "query", "description": description, "schema": text})
    });
    let conditions = [
        ("If-None-Match", "`*` fails with 412 if the object exists"),
        ("If-Match", "`*` fails with 412 unless the object exists"),
    ];
    let conditions = conditions.iter().filter(|_| route.is_conditional).map(|(name, description)| {
        json!({"name": name, "in": "header", "description": description, "schema": text})
    });
    path.chain(query).chain(conditions).collect()
}
