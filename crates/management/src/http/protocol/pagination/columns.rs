//! The `columns` parameter, which selects the fields of a response.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use super::Query;

/// The deepest field of any response is less deep.
const DEPTH_MAX: usize = 8;

/// A tree of field names. A node without children selects the whole value.
#[derive(Debug, Default)]
pub(crate) struct Columns {
    is_whole: bool,
    fields: BTreeMap<String, Self>,
}

impl Columns {
    /// Reads a comma-separated list of dotted paths; `None` selects every field.
    pub(crate) fn read(query: &Query<'_>) -> Option<Self> {
        let paths = query.text("columns").filter(|it| !it.is_empty())?;
        let mut root = Self::default();
        for path in paths.split(',') {
            let fields = path.splitn(DEPTH_MAX, '.');
            let leaf = fields.fold(&mut root, |node, field| {
                node.fields.entry(field.to_owned()).or_default()
            });
            leaf.is_whole = true;
        }
        Some(root)
    }

    /// The selected fields of `item`.
    pub(crate) fn of(&self, item: &impl Serialize) -> Value {
        let mut value = json!(item);
        self.retain(&mut value);
        value
    }

    fn retain(&self, value: &mut Value) {
        match value {
            _ if self.is_whole => {}
            Value::Object(object) => object.retain(|name, value| {
                let field = self.fields.get(name);
                field.map(|it| it.retain(value)).is_some()
            }),
            Value::Array(items) => items.iter_mut().for_each(|it| self.retain(it)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
}
