//! Names the fields of a payload that the type of the arguments ignores.

use serde::de::DeserializeOwned;
use serde_ignored::Path;
use serde_json::{Value, json};

/// No struct has a field with this name.
const PROBE: &str = "\0";

/// Returns a path such as `address.zip`, without indexes or the keys of maps.
pub(super) fn field_path<A: DeserializeOwned>(field: &Path<'_>) -> String {
    let mut names = Vec::new();
    let mut path = field;
    while let Some(parent) = parent_of(path) {
        if let Path::Map { key, .. } = path
            && (names.is_empty() || matches!(parent, Path::Root) || is_struct::<A>(parent))
        {
            names.push(key.as_str());
        }
        path = parent;
    }
    names.reverse();
    names.join(".")
}

/// A `Path` does not tell a struct from a map, but only a struct ignores a key.
fn is_struct<A: DeserializeOwned>(mut path: &Path<'_>) -> bool {
    let mut probe = json!({ PROBE: null });
    while let Some(parent) = parent_of(path) {
        if let Path::Map { key, .. } = path {
            probe = json!({ key: probe });
        } else if let Path::Seq { .. } = path {
            probe = Value::Array(vec![probe]);
        }
        path = parent;
    }
    let mut is_ignored = false;
    drop(serde_ignored::deserialize::<_, _, A>(probe, |it| {
        is_ignored |= matches!(it, Path::Map { key, .. } if key == PROBE);
    }));
    is_ignored
}

const fn parent_of<'a>(path: &Path<'a>) -> Option<&'a Path<'a>> {
    match path {
        Path::Root => None,
        Path::Seq { parent, .. }
        | Path::Map { parent, .. }
        | Path::Some { parent }
        | Path::NewtypeStruct { parent }
        | Path::NewtypeVariant { parent } => Some(*parent),
    }
}
