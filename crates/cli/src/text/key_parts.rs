//! Parses and formats property keys, such as `header:account,fairness-key`.

use serde_json::{Value, json};
use tanda_api::queue::{self, KeyKind};
use tanda_client::{KeyPart, PropertyKey};

use crate::text::printable;

/// What a key is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Ordering and throttles.
    Grouping,
    Deduplication,
}

const PARTS: &str = "header:NAME, attribute:NAME and fairness-key";
const DEDUP_PARTS: &str = "header:NAME, attribute:NAME, fairness-key, idempotency-key, payload and \
                           headers (all of them)";

/// Parses comma-separated key parts, or the name of a header.
///
/// # Errors
/// Names the invalid part and lists the valid ones.
pub(crate) fn parse(text: &str, purpose: Purpose) -> Result<PropertyKey, String> {
    if is_header_name(text) {
        return Ok(PropertyKey::of(vec![KeyPart::Header(text.to_owned())]));
    }
    let parts: Result<Vec<KeyPart>, String> = text
        .split(',')
        .map(|part| parse_part(part.trim_start(), purpose))
        .collect();
    Ok(PropertyKey::of(parts?))
}

/// Formats a key in command-line syntax.
pub(crate) fn shown(key: &PropertyKey) -> String {
    printable(texts(key).join(",").as_bytes())
}

/// The parts of a key in command-line syntax, unescaped.
pub(crate) fn texts(key: &PropertyKey) -> Vec<String> {
    let part = |part: &KeyPart| {
        let (kind, name) = kind_and_name(part);
        let colon = if name.is_empty() { "" } else { ":" };
        let kind = match kind {
            "all_headers" => "headers".to_owned(),
            kind => kind.replace('_', "-"),
        };
        format!("{kind}{colon}{name}")
    };
    key.parts.iter().map(part).collect()
}

/// Formats a key as the HTTP API does.
pub(crate) fn json(key: &PropertyKey) -> Value {
    let part = |part: &KeyPart| {
        let (kind, name) = kind_and_name(part);
        json!({"kind": kind, "name": name})
    };
    key.parts.iter().map(part).collect()
}

/// Parses a throttle's key from an HTTP API response.
pub(crate) fn throttle_key_of(parts: &[queue::KeyPart]) -> Option<PropertyKey> {
    let part = |it: &queue::KeyPart| match it.kind {
        KeyKind::Header => Some(KeyPart::Header(it.name.clone())),
        KeyKind::Attribute => Some(KeyPart::Attribute(it.name.clone())),
        KeyKind::FairnessKey => Some(KeyPart::FairnessKey),
        KeyKind::IdempotencyKey | KeyKind::Payload | KeyKind::AllHeaders | KeyKind::Other(_) => {
            None
        }
    };
    let parts: Option<Vec<_>> = parts.iter().map(part).collect();
    parts.map(PropertyKey::of)
}

fn kind_and_name(part: &KeyPart) -> (&'static str, &str) {
    match part {
        KeyPart::Header(name) => ("header", name),
        KeyPart::FairnessKey => ("fairness_key", ""),
        KeyPart::Attribute(name) => ("attribute", name),
        KeyPart::IdempotencyKey => ("idempotency_key", ""),
        KeyPart::PayloadHash => ("payload", ""),
        KeyPart::HeadersHash => ("all_headers", ""),
        KeyPart::Unknown { name, .. } => ("unknown", name),
        _ => ("unknown", ""),
    }
}

/// A word that resembles a part is more likely a typing error than a header.
fn is_header_name(text: &str) -> bool {
    let word = text.trim().to_ascii_lowercase();
    let parts = [
        "attribute",
        "fairness-key",
        "idempotency-key",
        "payload",
        "headers",
    ];
    let resembles = |part| strsim::damerau_levenshtein(part, &word) <= 1;
    !word.is_empty() && !word.contains([',', ':']) && !parts.into_iter().any(resembles)
}

fn parse_part(text: &str, purpose: Purpose) -> Result<KeyPart, String> {
    use tanda_model::KeyKind as Kind;
    let is_dedup = purpose == Purpose::Deduplication;
    let part = tanda_model::KeyPart::parse(text).and_then(|it| match it.kind {
        Kind::Header => Some(KeyPart::Header(it.name)),
        Kind::Attribute => Some(KeyPart::Attribute(it.name)),
        Kind::FairnessKey => Some(KeyPart::FairnessKey),
        Kind::IdempotencyKey => is_dedup.then_some(KeyPart::IdempotencyKey),
        Kind::Payload => is_dedup.then_some(KeyPart::PayloadHash),
        Kind::AllHeaders => is_dedup.then_some(KeyPart::HeadersHash),
    });
    part.ok_or_else(|| {
        let allowed = match purpose {
            Purpose::Grouping => PARTS,
            Purpose::Deduplication => DEDUP_PARTS,
        };
        format!("{text:?} is not a valid key part; valid parts are {allowed}, separated by commas")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_dedup(text: &str) -> Result<PropertyKey, String> {
        parse(text, Purpose::Deduplication)
    }

    #[test]
    fn every_kind_of_part_is_read() {
        let key =
            parse_dedup("header:a:b, Attribute:x,fairness-key,idempotency-key,payload,headers");
        assert_eq!(
            key.unwrap().parts,
            [
                KeyPart::Header("a:b".into()),
                KeyPart::Attribute("x".into()),
                KeyPart::FairnessKey,
                KeyPart::IdempotencyKey,
                KeyPart::PayloadHash,
                KeyPart::HeadersHash,
            ]
        );
    }

    #[test]
    fn a_key_is_shown_as_it_is_typed() {
        for text in [
            "header:a:b,attribute:x,fairness-key",
            "idempotency-key,payload,headers",
        ] {
            assert_eq!(shown(&parse_dedup(text).unwrap()), text);
        }
        let kinds = json(&parse_dedup("headers,header:a").unwrap());
        assert_eq!(kinds[0]["kind"], "all_headers");
        assert_eq!(kinds[1]["name"], "a");
    }

    #[test]
    fn wrong_parts_are_named() {
        for (text, part) in [
            ("", ""),
            ("header", "header"),
            ("fairnes-key", "fairnes-key"),
            ("header:", "header:"),
            ("fairness-key:x", "fairness-key:x"),
            ("fairness-key,payload", "payload"),
        ] {
            let error = parse(text, Purpose::Grouping).unwrap_err();
            assert!(error.starts_with(&format!("{part:?} ")), "{error}");
        }
        assert!(parse_dedup("payload:x").is_err());
    }
}
