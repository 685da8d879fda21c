//! `tanda acl`: shows and sets the grants of an API key.

use clap::{Args, Subcommand};
use serde_json::json;
use tanda_api::key::ApiKey;

use crate::{
    connect::{Target, decode},
    failure::Failure,
    output::json_or_text,
    resources::grants::{Grants, KEYS_PATH, parse_grants, set},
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
produce allows sending; consume allows receiving and settling; track allows reading and cancelling
tracked jobs; admin allows creating, updating, inspecting and deleting queues. admin:* also covers
the runtime configuration and throttles. In a pattern, * matches any characters, including dots,
and ? matches one:
  tanda acl update KEY_ID 'produce:orders.*' 'consume:orders.eu'")]
pub(crate) struct SetArgs {
    /// The key's ID, as `tanda key list` shows it
    #[arg(value_name = "KEY_ID")]
    id: String,
    /// New grants: produce, consume, track or admin, and a queue name pattern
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
    let keys: Vec<ApiKey> = decode(&target.http()?.read(KEYS_PATH).await?)?;
    let key = keys.into_iter().find(|it| it.key_id == id).ok_or_else(|| {
        Failure::NotFound(format!(
            "no API key has the ID {id:?}; `tanda key list` shows all keys"
        ))
    })?;
    let document = json!({"key_id": id, "is_superadmin": key.is_superadmin, "grants": key.grants});
    json_or_text(target.json, &document, |out| match key.is_superadmin {
        true => out.line("superadmin: has all permissions, regardless of its grants"),
        false => out.table(&table(&key)),
    })
}

fn table(key: &ApiKey) -> Table {
    let mut table = Table::new(&["GRANT", "ON QUEUES"], &[]);
    for grant in &key.grants {
        table.row([
            printable(grant.kind.as_bytes()),
            printable(grant.pattern.as_bytes()),
        ]);
    }
    table
}
