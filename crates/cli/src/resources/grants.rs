//! The grants of an API key.

use serde_json::{Value, json};
use tanda_client::admin::{Permission, PermissionKind};

use crate::{
    connect::{Target, segment},
    failure::Failure,
    output::done,
    text::printable,
};

pub(crate) const KEYS_PATH: &str = "/api/tanda/keys";

pub(crate) type Grants = Vec<Permission>;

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
fn parse_grant(text: &str) -> Result<Permission, String> {
    let kind = |name: &str| {
        let kind = PermissionKind::from_name(&name.to_ascii_lowercase());
        (!matches!(kind, PermissionKind::Other(_))).then_some(kind)
    };
    text.split_once(':')
        .filter(|(_, pattern)| !pattern.is_empty())
        .and_then(|(name, pattern)| Some(Permission::new(kind(name)?, pattern)))
        .ok_or_else(|| {
            "expected produce, consume or admin, a colon and a queue name pattern, like \
             consume:orders.*"
                .to_owned()
        })
}

/// "produce:a, consume:b".
pub(crate) fn grants(permissions: &[Permission]) -> String {
    let grant = |it: &Permission| format!("{}:{}", it.kind.name(), it.pattern);
    let grants: Vec<String> = permissions.iter().map(grant).collect();
    printable(grants.join(", ").as_bytes())
}

pub(crate) async fn set(id: String, permissions: Grants, target: Target) -> Result<(), Failure> {
    let listed = permissions.iter().map(grant_json).collect::<Value>();
    if target.has_url() {
        let path = format!("{KEYS_PATH}/{}/grants", segment(&id));
        target
            .http()?
            .put(&path, &json!({"grants": listed}))
            .await?;
    } else {
        let set = target.admin().await?.set_acl(&id, &permissions).await;
        set.map_err(|error| Failure::request(format!("set the grants of the key {id:?}"), &error))?;
    }
    let document = json!({"key_id": id, "grants": listed});
    let may = match permissions.as_slice() {
        [] => "nothing".to_owned(),
        permissions => grants(permissions),
    };
    let sentence = format!("the key {} now grants {may}", printable(id.as_bytes()));
    done(target.json, &document, &sentence)
}

pub(crate) fn grant_json(permission: &Permission) -> Value {
    json!({"kind": permission.kind.name(), "pattern": permission.pattern})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_is_a_kind_and_a_pattern() {
        assert_eq!(
            parse_grant("consume:a:b.*"),
            Ok(Permission::new(PermissionKind::Consume, "a:b.*"))
        );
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
