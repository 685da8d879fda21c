//! `tanda acl`: shows and sets the grants of an API key.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tanda_api::key::{ApiKey, Grant};
use tanda_client::admin::{KeyAcl, Permission, PermissionKind};

use crate::{
    connect::{Target, decode},
    failure::Failure,
    output::json_or_text,
    resources::grants::{Grants, KEYS_PATH, grant_json, parse_grants, set},
    text::{Table, printable},
};

#[derive(Debug, Subcommand)]
pub(crate) enum AclCommand {
    /// Show the grants of an API key.
    Show(GetArgs),
    /// Replace all grants of an API key.
    Update(SetArgs),
}

#[derive(Args, Debug)]
pub(crate) struct GetArgs {
    /// The key's ID, as `tanda key list` shows it
    #[arg(value_name = "KEY_ID")]
    id: String,
}

#[derive(Args, Debug)]
#[command(after_help = "\
produce allows sending; consume allows receiving and settling; admin allows creating, updating,
inspecting, deleting and redriving queues. admin:* also covers the runtime configuration and
throttles. In a pattern, * matches any characters, including dots, and ? matches one:
  tanda acl update KEY_ID 'produce:orders.*' 'consume:orders.eu'")]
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
}

pub(crate) async fn run(command: AclCommand, target: Target) -> Result<(), Failure> {
    match command {
        AclCommand::Show(args) => read(args, target).await,
        AclCommand::Update(args) => set(args.id, args.grants.concat(), target).await,
    }
}

async fn read(args: GetArgs, target: Target) -> Result<(), Failure> {
    let id = args.id;
    let acl = if target.has_url() {
        read_over_http(&target, &id).await?
    } else {
        let acl = target.admin().await?.acl(&id).await;
        acl.map_err(|error| Failure::request(format!("read the grants of the key {id:?}"), &error))?
    };
    json_or_text(target.json, &as_json(&acl), |out| match acl.is_superadmin {
        true => out.line("superadmin: has all permissions, regardless of its grants"),
        false => out.table(&table(&acl)),
    })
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
