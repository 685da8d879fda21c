//! `tanda key`: manages API keys.

mod secret;

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tanda_api::{
    Field,
    key::{ApiKey, CreateKey, CreatedKey},
};

use self::secret::SecretFile;
use crate::{
    args::verb::{Create, Object},
    connect::{Target, decode, segment},
    failure::Failure,
    output::{Listing, Selection, done, json_or_text},
    resources::grants::{self, Grants, KEYS_PATH, grants, parse_grants},
    text::{note, printable, timestamps},
};

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Create an API key and print its secret, which is shown only once.
    Create(Create<CreateArgs>),
    /// List the API keys, without their secrets; with --vhost, those bound to it.
    List(Selection),
    /// Show an API key with its grants.
    Show(IdArgs),
    /// Replace all grants of an API key.
    Update(UpdateArgs),
    /// Revoke an API key immediately, including on open connections.
    #[command(visible_alias = "revoke")]
    Delete(IdArgs),
}

#[derive(Args, Debug)]
#[command(after_help = "\
Only the secret is printed on standard output. A script that may run again writes it to a file:
  tanda key create worker --grant consume:orders --if-absent --output worker.key
A key without grants can do nothing; `tanda key update` replaces a key's grants.
With --vhost, the key is bound: its connections use that virtual host, and see no other.")]
pub(crate) struct CreateArgs {
    /// Name of the key in listings and logs
    name: String,
    /// Give the key all permissions
    #[arg(long, conflicts_with = "grant")]
    superadmin: bool,
    /// Grant produce, consume, track or admin on queues whose name matches the pattern, where *
    /// matches any characters and ? matches one; may be repeated. track allows only reading and
    /// cancelling tracked jobs
    #[arg(long, value_name = "KIND:PATTERN", value_parser = parse_grants)]
    grant: Vec<Grants>,
    /// Expire the key after this long
    #[arg(long, value_name = "DURATION", value_parser = tanda_text::parse_duration)]
    expires_in: Option<Duration>,
    /// Write the secret to this new or empty file instead of printing it
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct IdArgs {
    /// The key's ID, as `tanda key list` shows it; not its secret
    #[arg(value_name = "KEY_ID")]
    id: String,
}

#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    /// A grant, as for `key create`; may be repeated
    #[arg(long, value_name = "KIND:PATTERN", value_parser = parse_grants)]
    #[arg(required_unless_present = "no_grants")]
    grant: Vec<Grants>,
    /// Remove all grants
    #[arg(long, conflicts_with = "grant")]
    no_grants: bool,
    #[command(flatten)]
    key: IdArgs,
}

pub(crate) async fn run(command: KeyCommand, mut target: Target) -> Result<(), Failure> {
    match command {
        KeyCommand::Create(Create { if_absent, args }) => {
            let name = &args.name;
            if if_absent && exists(&mut target, name).await? {
                secret::check_kept(name, args.output.as_deref())?;
                return Object::new("key", name).report_kept(target.json);
            }
            create(args, target).await
        }
        KeyCommand::Show(args) => show(args, target).await,
        KeyCommand::Update(UpdateArgs { grant, key, .. }) => {
            grants::set(key.id, grant.concat(), target).await
        }
        KeyCommand::List(selection) => list(selection, target).await,
        KeyCommand::Delete(args) => revoke(args, target).await,
    }
}

/// Whether an unexpired key has this name and the virtual host of the command.
async fn exists(target: &mut Target, name: &str) -> Result<bool, Failure> {
    let (vhost, now_ms) = (target.take_vhost(), timestamps::now_ms());
    let mut keys = read_keys(target).await?;
    keys.retain(|it| it.expires_at_ms.is_none_or(|at_ms| at_ms > now_ms));
    Ok(keys.iter().any(|it| it.name == name && it.vhost == vhost))
}

async fn create(args: CreateArgs, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost();
    if vhost.is_some() && args.superadmin {
        let text = "--superadmin cannot be used with --vhost; for all permissions in one virtual \
                    host, use --grant 'produce:*,consume:*,admin:*'";
        return Err(Failure::Usage(text.to_owned()));
    }
    let expires_at_ms = expiry(args.expires_in, timestamps::now_ms())?;
    let granted = args.grant.concat();
    let request = CreateKey {
        name: Field::Valid(args.name.clone()),
        is_superadmin: Field::Valid(args.superadmin),
        expires_at_ms: Field::Valid(expires_at_ms),
        grants: Field::Valid(granted.clone()),
        vhost: Field::Valid(vhost.clone()),
    };
    let api = target.http()?;
    let file = args.output.as_deref().map(SecretFile::open).transpose()?;
    let created: CreatedKey = decode(&api.ask(KEYS_PATH, &request).await?)?;
    let id = &created.key_id;
    let key = json!({
        "key_id": id,
        "name": args.name,
        "key": file.is_none().then_some(&created.key),
        "expires_at_ms": expires_at_ms,
        "is_superadmin": args.superadmin,
    });
    let document = with_vhost(key, vhost.as_deref());
    let is_printed = file.is_none();
    let saved = match file {
        Some(file) => file.write(&created.key),
        None => done(target.json, &document, &created.key),
    };
    if let Err(failure) = saved {
        // Otherwise `--if-absent` would keep a key whose secret nobody has.
        api.delete(&format!("{KEYS_PATH}/{}", segment(id))).await?;
        return Err(Failure::Refused(format!("revoked the new key: {failure}")));
    }
    if !is_printed {
        json_or_text(target.json, &document, |_| Ok(()))?;
    }
    let may = if args.superadmin {
        "is a superadmin key".to_owned()
    } else if granted.is_empty() {
        "has no grants yet".to_owned()
    } else {
        format!("grants {}", grants(&granted))
    };
    let expires = expires_at_ms.map_or_else(
        || "never expires".to_owned(),
        |at| format!("expires {}", timestamps::utc(at)),
    );
    let bound = vhost.map(|it| format!("is bound to the virtual host {it:?}, "));
    note(format_args!(
        "created the key {:?} with ID {id}; it {}{may}, and {expires}. Its secret cannot be \
         shown again",
        args.name,
        bound.unwrap_or_default(),
    ));
    Ok(())
}

fn expiry(after: Option<Duration>, now_ms: u64) -> Result<Option<u64>, Failure> {
    let Some(after) = after else {
        return Ok(None);
    };
    let after_ms = u64::try_from(after.as_millis()).unwrap_or(u64::MAX);
    match now_ms.checked_add(after_ms) {
        Some(at_ms) if after_ms > 0 => Ok(Some(at_ms)),
        Some(_) | None => Err(Failure::Usage(
            "--expires-in must be above zero and must not overflow the clock".to_owned(),
        )),
    }
}

async fn list(selection: Selection, mut target: Target) -> Result<(), Failure> {
    let keys = read_keys(&mut target).await?;
    listing(&keys, timestamps::now_ms(), as_json).print(&selection, target.json)
}

async fn show(args: IdArgs, mut target: Target) -> Result<(), Failure> {
    let name = args.id.as_str();
    let keys = read_keys(&mut target).await?;
    let key = keys.into_iter().find(|it| it.key_id == name);
    let key = key.ok_or_else(|| Object::new("key", name).missing())?;
    let grants = key
        .grants
        .iter()
        .map(|it| ("grant", format!("{}:{}", it.kind, it.pattern)));
    let grants: Vec<_> = grants.collect();
    listing(&[key], timestamps::now_ms(), |it| json!(it)).show(&grants, target.json)
}

async fn read_keys(target: &mut Target) -> Result<Vec<ApiKey>, Failure> {
    let vhost = target.take_vhost();
    let mut keys: Vec<ApiKey> = decode(&target.http()?.read(KEYS_PATH).await?)?;
    keys.retain(|it| vhost.is_none() || it.vhost == vhost);
    Ok(keys)
}

fn as_json(key: &ApiKey) -> Value {
    let json = json!({
        "key_id": key.key_id,
        "name": key.name,
        "created_at_ms": key.created_at_ms,
        "expires_at_ms": key.expires_at_ms,
        "is_superadmin": key.is_superadmin,
    });
    with_vhost(json, key.vhost.as_deref())
}

fn with_vhost(mut key: Value, vhost: Option<&str>) -> Value {
    if let Some((fields, vhost)) = key.as_object_mut().zip(vhost) {
        fields.insert("vhost".to_owned(), vhost.into());
    }
    key
}

fn listing(keys: &[ApiKey], now_ms: u64, json: fn(&ApiKey) -> Value) -> Listing {
    let mut listing = Listing::new(&["KEY ID", "NAME", "ACCESS", "CREATED", "EXPIRES"], &[]);
    for key in keys {
        let access = match &key.vhost {
            Some(vhost) => format!("its grants, bound to {}", printable(vhost.as_bytes())),
            None if key.is_superadmin => "everything".to_owned(),
            None => "its grants".to_owned(),
        };
        let expiry = match key.expires_at_ms {
            Some(at_ms) if at_ms <= now_ms => format!("{} (expired)", timestamps::utc(at_ms)),
            Some(at_ms) => timestamps::utc(at_ms),
            None => "never".to_owned(),
        };
        listing.add(
            json(key),
            [
                printable(key.key_id.as_bytes()),
                printable(key.name.as_bytes()),
                access,
                timestamps::utc(key.created_at_ms),
                expiry,
            ],
        );
    }
    listing
}

async fn revoke(args: IdArgs, target: Target) -> Result<(), Failure> {
    let id = args.id;
    let path = format!("{KEYS_PATH}/{}", segment(&id));
    let revoked = target.http()?.delete(&path).await;
    revoked.map_err(grants::advise_list)?;
    let document = json!({"key_id": id, "revoked": true});
    let sentence = format!("revoked the key {}", printable(id.as_bytes()));
    done(target.json, &document, &sentence)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Selection;

    #[test]
    fn expiry_is_relative_to_now() {
        assert_eq!(expiry(None, 5).unwrap(), None);
        let second = Duration::from_secs(1);
        assert_eq!(expiry(Some(second), 5).unwrap(), Some(1_005));
        assert!(expiry(Some(Duration::ZERO), 5).is_err());
        assert!(expiry(Some(second), u64::MAX).is_err());
    }

    #[test]
    fn expired_keys_are_marked() {
        let key = |name: &str, expires_at_ms| ApiKey {
            key_id: "1".to_owned(),
            name: name.to_owned(),
            expires_at_ms,
            is_superadmin: name == "root",
            created_at_ms: 0,
            grants: Vec::new(),
            vhost: None,
        };
        let keys = [key("root", None), key("old", Some(1_000))];
        let text = listing(&keys, 1_000, as_json)
            .table(&Selection::default())
            .unwrap()
            .lines()
            .join("\n");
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
