//! Amaquet's key-value store.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `GET /api/tanda/vhosts/{vhost}/store`, in the order of creation.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredKeys {
    pub keys: Vec<StoredKey>,
    /// `null` on the last page. An earlier page may be short or empty.
    pub next_cursor: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredKey {
    pub name: String,
    /// `value`, `counter`, `map`, `list`, `set`, `ranking` or `lock`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `null` when the key does not expire.
    pub ttl_ms: Option<u64>,
}

/// `GET /api/tanda/vhosts/{vhost}/store/{key}`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredValue {
    pub key: StoredKey,
    /// The number of fields, items or members; 1 for other types.
    pub length: u64,
    /// One page of the contents. A lock has none, because its token is a secret.
    pub entries: Vec<StoredEntry>,
    /// The map or set is too large to list.
    pub too_large: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredEntry {
    /// The field of a map, the index in a list, or the member of a ranking.
    pub name: Option<String>,
    /// Cut after 16 KiB.
    pub value: String,
    /// `json`, `text` or `base64`.
    pub encoding: String,
    /// The size of the whole value.
    pub bytes: usize,
}
