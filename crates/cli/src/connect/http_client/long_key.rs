//! Moves a fairness key that is too long for a URL into the body of its request.

use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use tanda_api::tenant::KEY_IN_BODY;

/// Leaves room for a cursor in the 8 KiB that common proxies allow for a URL.
const ENCODED_BYTES_MAX: usize = 4096;

/// Returns the new path and body, or `None` if the request needs no change.
pub(super) fn move_to_body(path: &str, body: Option<&Value>) -> Option<(String, Value)> {
    let (before, key, after) = ["/tenants/", "?fairness_key=", "&fairness_key="]
        .into_iter()
        .flat_map(|marker| path.match_indices(marker))
        .filter_map(|(at, marker)| {
            let (before, rest) = path.split_at_checked(at + marker.len())?;
            let end = rest.find(['/', '?', '&']).unwrap_or(rest.len());
            let (key, after) = rest.split_at_checked(end)?;
            Some((before, key, after))
        })
        .find(|(_, key, _)| key.len() > ENCODED_BYTES_MAX)?;
    let mut body = body.cloned().unwrap_or_else(|| json!({}));
    let key = percent_decode_str(key).decode_utf8().ok()?;
    body.as_object_mut()?
        .insert("fairness_key".to_owned(), key.into());
    Some((format!("{before}{KEY_IN_BODY}{after}"), body))
}
