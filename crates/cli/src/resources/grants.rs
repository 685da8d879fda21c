//! The grants of an API key.

use serde_json::json;
use tanda_api::key::Grant;

use crate::{
    connect::{Target, segment},
    failure::Failure,
    output::done,
    text::printable,
};

pub(crate) const KEYS_PATH: &str = "/api/tanda/keys";

const KINDS: [&str; 4] = ["produce", "consume", "track", "admin"];

pub(crate) type Grants = Vec<Grant>;

/// Parses `produce:a,consume:b`. A comma that is not followed by a kind is part of the pattern.
pub(crate) fn parse_grants(text: &str) -> Result<Grants, String> {
    let mut grants = Vec::new();
    let mut rest = text;
    for (comma, _) in text.rmatch_indices(',') {
        if let Some((before, last)) = rest.split_at_checked(comma)
            && let Ok(grant) = parse_grant(last.trim_start_matches([',', ' ']))
        {
            grants.push(grant);
            rest = before;
        }
    }
    grants.push(parse_grant(rest)?);
    grants.reverse();
    Ok(grants)
}

/// Parses `produce:orders.*`.
fn parse_grant(text: &str) -> Result<Grant, String> {
    text.split_once(':')
        .map(|(kind, pattern)| Grant {
            kind: kind.to_ascii_lowercase(),
            pattern: pattern.to_owned(),
        })
        .filter(|it| KINDS.contains(&&*it.kind) && !it.pattern.is_empty())
        .ok_or_else(|| {
            "expected produce, consume, track or admin, a colon and a queue name pattern, like \
             consume:orders.*"
                .to_owned()
        })
}

/// "produce:a, consume:b".
pub(crate) fn grants(permissions: &[Grant]) -> String {
    let grant = |it: &Grant| format!("{}:{}", it.kind, it.pattern);
    let grants: Vec<String> = permissions.iter().map(grant).collect();
    printable(grants.join(", ").as_bytes())
}

pub(crate) async fn set(id: String, permissions: Grants, target: Target) -> Result<(), Failure> {
    let path = format!("{KEYS_PATH}/{}/grants", segment(&id));
    let body = json!({"grants": permissions});
    let set = target.http()?.put(&path, &body).await;
    set.map_err(advise_list)?;
    let document = json!({"key_id": id, "grants": permissions});
    let may = match permissions.as_slice() {
        [] => "nothing".to_owned(),
        permissions => grants(permissions),
    };
    let sentence = format!("the key {} now grants {may}", printable(id.as_bytes()));
    done(target.json, &document, &sentence)
}

/// Replaces the HTTP API's advice for an unknown key.
pub(crate) fn advise_list(failure: Failure) -> Failure {
    let Failure::NotFound(_) = failure else {
        return failure;
    };
    Failure::NotFound("no API key has this ID; `tanda key list` shows all keys".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_is_a_kind_and_a_pattern() {
        let Grant { kind, pattern } = parse_grant("consume:a:b.*").unwrap();
        assert_eq!([kind, pattern], ["consume", "a:b.*"]);
        for text in ["", "consume", "consume:", "read:a", ":a"] {
            assert!(parse_grant(text).is_err(), "{text}");
        }
        let listed = parse_grants("Produce:a,b, consume:c").unwrap();
        assert_eq!(listed.len(), 2);
        assert_eq!(grants(&listed), "produce:a,b, consume:c");
        let both = ["produce:a.*", "admin:*"].map(|text| parse_grant(text).unwrap());
        assert_eq!(grants(&both), "produce:a.*, admin:*");
    }
}
