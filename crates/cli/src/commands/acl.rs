//! `tanda acl`: shows and sets the grants of an API key.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tanda_api::key::{ApiKey, Grant};
use tanda_client::admin::{KeyAcl, Permission, PermissionKind};

use crate::{
    commands::key::KEYS_PATH,
    connect::{
        http_client::{decode, segment},
        target::{Target, TargetArgs},
    },
    failure::Failure,
    output::{Output, printable},
    text::table::Table,
};

#[derive(Debug, Subcommand)]
pub(crate) enum AclCommand {
    /// Show the grants of an API key.
    #[command(visible_alias = "get")]
    Show(GetArgs),
    /// Replace all grants of an API key.
    #[command(visible_alias = "set")]
    Update(SetArgs),
}

#[derive(Args, Debug)]
pub(crate) struct GetArgs {
    /// The key's ID, as `tanda key list` shows it
    #[arg(value_name = "KEY_ID")]
    id: String,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
#[command(after_help = "\
produce allows sending; consume allows receiving and settling; admin allows creating, updating,
inspecting, deleting and redriving queues. admin:* also covers the runtime configuration and
throttles. In a pattern, * matches any characters, including dots, and ? matches one:
  tanda acl set KEY_ID 'produce:orders.*' 'consume:orders.eu'")]
pub(crate) struct SetArgs {
    /// The key's ID, as `tanda key list` shows it
    #[arg(value_name = "KEY_ID")]
    id: String,
    /// New grants: produce, consume or admin, and a queue name pattern
    #[arg(
        value_name = "KIND:PATTERN", value_parser = parse_grants, required_unless_present = "none",
    )]
    grants: Vec<Grants>,
    /// Remove all grants
    #[arg(long, conflicts_with = "grants")]
    none: bool,
    #[command(flatten)]
    target: TargetArgs,
}

pub(crate) async fn run(command: AclCommand, before: TargetArgs) -> Result<(), Failure> {
    match command {
        AclCommand::Show(args) => read(args, before).await,
        AclCommand::Update(args) => {
            set(args.id, args.grants.concat(), args.target.or(before)).await
        }
    }
}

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

async fn read(args: GetArgs, before: TargetArgs) -> Result<(), Failure> {
    let id = args.id;
    let target = args.target.or(before);
    let acl = if target.has_url() {
        read_over_http(&target, &id).await?
    } else {
        let acl = target.connect().await?.admin().acl(&id).await;
        acl.map_err(|error| Failure::request(format!("read the grants of the key {id:?}"), &error))?
    };
    let mut out = Output::new();
    if target.json {
        out.document(&as_json(&acl))?;
    } else if acl.is_superadmin {
        out.line("superadmin: has all permissions, regardless of its grants")?;
    } else {
        out.table(&table(&acl))?;
    }
    out.flush()
}

async fn read_over_http(target: &Target, id: &str) -> Result<KeyAcl, Failure> {
    let keys: Vec<ApiKey> = decode(&target.http()?.read(KEYS_PATH).await?)?;
    let key = keys.into_iter().find(|it| it.key_id == id).ok_or_else(|| {
        Failure::NotFound(format!(
            "no API key has the ID {id:?}; `tanda key list` shows all keys"
        ))
    })?;
    let permission = |it: Grant| Permission::new(PermissionKind::from_name(&it.kind), it.pattern);
    Ok(KeyAcl {
        key_id: key.key_id,
        is_superadmin: key.is_superadmin,
        permissions: key.grants.into_iter().map(permission).collect(),
    })
}

fn as_json(acl: &KeyAcl) -> Value {
    json!({
        "key_id": acl.key_id,
        "is_superadmin": acl.is_superadmin,
        "grants": acl.permissions.iter().map(grant_json).collect::<Value>(),
    })
}

fn grant_json(permission: &Permission) -> Value {
    json!({"kind": permission.kind.name(), "pattern": permission.pattern})
}

fn table(acl: &KeyAcl) -> Table {
    let mut table = Table::new(&["GRANT", "ON QUEUES"], &[]);
    for permission in &acl.permissions {
        table.row([
            printable(permission.kind.name().as_bytes()),
            printable(permission.pattern.as_bytes()),
        ]);
    }
    table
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
        let set = target
            .connect()
            .await?
            .admin()
            .set_acl(&id, &permissions)
            .await;
        set.map_err(|error| Failure::request(format!("set the grants of the key {id:?}"), &error))?;
    }
    let mut out = Output::new();
    if target.json {
        out.document(&json!({"key_id": id, "grants": listed}))?;
    } else {
        let may = match permissions.as_slice() {
            [] => "nothing".to_owned(),
            permissions => grants(permissions),
        };
        out.line(format_args!(
            "the key {} now grants {may}",
            printable(id.as_bytes())
        ))?;
    }
    out.flush()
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
