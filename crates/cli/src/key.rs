//! `tanda key`: manages API keys.

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tanda_api::{
    Field,
    key::{CreateKey, CreatedKey, Grant},
};
use tanda_client::admin::{Admin, ApiKeyExpiry, ApiKeyInfo, CreatedApiKey, Permission};

use crate::{
    acl::{Grants, grants, parse_grants},
    failure::Failure,
    http_client::decode,
    note::note,
    output::{Output, printable},
    table::Table,
    target::{Target, TargetArgs},
    timestamps,
};

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Create an API key and print its secret, which is shown only once.
    Create(CreateArgs),
    /// List the API keys, without their secrets.
    List(ListArgs),
    /// Revoke an API key immediately, including on open connections.
    Revoke(RevokeArgs),
}

#[derive(Args, Debug)]
#[command(after_help = "\
Only the secret is printed on standard output, so it can be redirected to a file:
  tanda key create worker --grant consume:orders > worker.key
A key without grants can do nothing; `tanda acl set` replaces a key's grants.
With --user, an administrator creates the key over HTTP and needs no key for that.")]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    key: NewKeyArgs,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
struct NewKeyArgs {
    /// Name of the key in listings and logs
    name: String,
    /// Give the key all permissions
    #[arg(long, conflicts_with = "grant")]
    superadmin: bool,
    /// Grant produce, consume or admin on queues whose name matches the pattern, where * matches
    /// any characters and ? matches one; may be repeated
    #[arg(long, value_name = "KIND:PATTERN", value_parser = parse_grants)]
    grant: Vec<Grants>,
    /// Expire the key after this long
    #[arg(long, value_name = "DURATION", value_parser = tanda_text::parse_duration)]
    expires_in: Option<Duration>,
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
pub(crate) struct RevokeArgs {
    /// The key's ID, as `tanda key list` shows it; not its secret
    #[arg(value_name = "KEY_ID")]
    id: String,
    #[command(flatten)]
    target: TargetArgs,
}

pub(crate) async fn run(command: KeyCommand, before: TargetArgs) -> Result<(), Failure> {
    match command {
        KeyCommand::Create(args) => create(args, before).await,
        KeyCommand::List(args) => list(args, before).await,
        KeyCommand::Revoke(args) => revoke(args, before).await,
    }
}

async fn create(args: CreateArgs, before: TargetArgs) -> Result<(), Failure> {
    let target = args.target.or(before);
    let expiry = expiry(args.key.expires_in, timestamps::now_ms())?;
    // A key in the environment takes precedence over a user there, as for the other key commands.
    let has_key = !target.login.is_given() && target.api_key()?.is_some();
    let (created, granted) = if target.is_user() && !has_key {
        (create_over_http(&target, &args.key, expiry).await?, Ok(()))
    } else {
        let admin = target.connect().await?.admin();
        let created = admin
            .create_api_key(&args.key.name, expiry, args.key.superadmin)
            .await;
        let action = format!("create the key {:?}", args.key.name);
        let created = created.map_err(|error| Failure::request(action, &error))?;
        let granted = grant(&admin, &created, &args.key.grant.concat()).await;
        (created, granted)
    };
    let args = args.key;
    let mut out = Output::new();
    let id = &created.key_id;
    if target.json {
        out.document(&json!({
            "key_id": id,
            "name": args.name,
            "key": created.key,
            "expires_at_ms": expires_at_ms(expiry),
            "is_superadmin": created.is_superadmin,
        }))?;
    } else {
        out.line(&created.key)?;
    }
    out.flush()?;
    let may = if created.is_superadmin {
        "is a superadmin key".to_owned()
    } else {
        may(&args.grant.concat(), granted.is_ok())
    };
    let expires = expires_at_ms(expiry).map_or_else(
        || "never expires".to_owned(),
        |at| format!("expires {}", timestamps::utc(at)),
    );
    note(format_args!(
        "created the key {:?} with ID {id}; it {may}, and {expires}. Its secret cannot be \
         shown again",
        args.name,
    ));
    granted
}

/// Fila accepts no password, so a user's request goes to the HTTP API.
async fn create_over_http(
    target: &Target,
    args: &NewKeyArgs,
    expiry: ApiKeyExpiry,
) -> Result<CreatedApiKey, Failure> {
    let grants = args.grant.iter().flatten().map(|it| Grant {
        kind: it.kind.name().to_owned(),
        pattern: it.pattern.clone(),
    });
    let request = CreateKey {
        name: Field::Valid(args.name.clone()),
        is_superadmin: Field::Valid(args.superadmin),
        expires_at_ms: Field::Valid(expires_at_ms(expiry)),
        grants: Field::Valid(grants.collect()),
    };
    let response = target.http()?.ask("/api/tanda/keys", &request).await?;
    let CreatedKey { key_id, key } = decode(&response)?;
    Ok(CreatedApiKey {
        key_id,
        key,
        is_superadmin: args.superadmin,
    })
}

/// Sets the grants in a separate request. The key exists even if this fails.
async fn grant(
    admin: &Admin,
    created: &CreatedApiKey,
    permissions: &[Permission],
) -> Result<(), Failure> {
    if permissions.is_empty() {
        return Ok(());
    }
    let id = &created.key_id;
    admin.set_acl(id, permissions).await.map_err(|error| {
        let action = format!("set the grants of the new key {id} (try `tanda acl set {id}`)");
        Failure::request(action, &error)
    })
}

fn may(permissions: &[Permission], is_granted: bool) -> String {
    if permissions.is_empty() || !is_granted {
        return "has no grants yet".to_owned();
    }
    format!("grants {}", grants(permissions))
}

fn expiry(after: Option<Duration>, now_ms: u64) -> Result<ApiKeyExpiry, Failure> {
    let Some(after) = after else {
        return Ok(ApiKeyExpiry::Never);
    };
    let after_ms = u64::try_from(after.as_millis()).unwrap_or(u64::MAX);
    match now_ms.checked_add(after_ms) {
        Some(at_ms) if after_ms > 0 => Ok(ApiKeyExpiry::AtMs(at_ms)),
        Some(_) | None => Err(Failure::Usage(
            "--expires-in must be above zero and must not overflow the clock".to_owned(),
        )),
    }
}

const fn expires_at_ms(expiry: ApiKeyExpiry) -> Option<u64> {
    match expiry {
        ApiKeyExpiry::Never => None,
        ApiKeyExpiry::AtMs(at_ms) => Some(at_ms),
    }
}

fn shown_expiry(expiry: ApiKeyExpiry) -> String {
    expires_at_ms(expiry).map_or_else(|| "never".to_owned(), timestamps::utc)
}

async fn list(args: ListArgs, before: TargetArgs) -> Result<(), Failure> {
    let target = args.target.or(before);
    let admin = target.connect().await?.admin();
    let keys = admin
        .list_api_keys()
        .await
        .map_err(|error| Failure::request("list the keys", &error))?;
    let mut out = Output::new();
    if target.json {
        out.document(&keys.iter().map(as_json).collect::<Value>())?;
    } else {
        out.table(&table(&keys, timestamps::now_ms()))?;
    }
    out.flush()
}

fn as_json(key: &ApiKeyInfo) -> Value {
    json!({
        "key_id": key.key_id,
        "name": key.name,
        "created_at_ms": key.created_at_ms,
        "expires_at_ms": expires_at_ms(key.expiry),
        "is_superadmin": key.is_superadmin,
    })
}

fn table(keys: &[ApiKeyInfo], now_ms: u64) -> Table {
    let mut table = Table::new(&["KEY ID", "NAME", "ACCESS", "CREATED", "EXPIRES"], &[]);
    for key in keys {
        let may = if key.is_superadmin {
            "everything"
        } else {
            "its grants"
        };
        let is_expired = expires_at_ms(key.expiry).is_some_and(|at_ms| at_ms <= now_ms);
        let suffix = if is_expired { " (expired)" } else { "" };
        table.row([
            printable(key.key_id.as_bytes()),
            printable(key.name.as_bytes()),
            may.to_owned(),
            timestamps::utc(key.created_at_ms),
            format!("{}{suffix}", shown_expiry(key.expiry)),
        ]);
    }
    table
}

async fn revoke(args: RevokeArgs, before: TargetArgs) -> Result<(), Failure> {
    let id = args.id;
    let target = args.target.or(before);
    let admin = target.connect().await?.admin();
    admin
        .revoke_api_key(&id)
        .await
        .map_err(|error| Failure::request(format!("revoke the key {id:?}"), &error))?;
    let mut out = Output::new();
    if target.json {
        out.document(&json!({"key_id": id, "revoked": true}))?;
    } else {
        out.line(format_args!("revoked the key {}", printable(id.as_bytes())))?;
    }
    out.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_is_relative_to_now() {
        assert_eq!(expiry(None, 5).unwrap(), ApiKeyExpiry::Never);
        let second = Duration::from_secs(1);
        assert_eq!(expiry(Some(second), 5).unwrap(), ApiKeyExpiry::AtMs(1_005));
        assert!(expiry(Some(Duration::ZERO), 5).is_err());
        assert!(expiry(Some(second), u64::MAX).is_err());
    }

    #[test]
    fn expired_keys_are_marked() {
        let key = |name: &str, expiry| ApiKeyInfo {
            key_id: "1".to_owned(),
            name: name.to_owned(),
            created_at_ms: 0,
            expiry,
            is_superadmin: name == "root",
        };
        let keys = [
            key("root", ApiKeyExpiry::Never),
            key("old", ApiKeyExpiry::AtMs(1_000)),
        ];
        let text = table(&keys, 1_000).lines().join("\n");
        let lines: Vec<&str> = text.lines().collect();
        assert!(
            lines[1].contains("everything") && lines[1].ends_with("never"),
            "{text}"
        );
        assert!(
            lines[2].ends_with("1970-01-01 00:00:01.000 UTC (expired)"),
            "{text}"
        );
    }
}
