//! `tanda config`: the runtime key-value configuration. For the broker's own options, see
//! `check-config`.

use clap::{Args, Subcommand};
use serde_json::json;
use tanda_client::RequestError;

use crate::{
    args::verb::{Create, Object, Verb},
    connect::{Target, segment},
    failure::Failure,
    output::{Listing, Selection, done, json_or_text},
};

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Set a new key.
    Create(Create<SetArgs>),
    /// List keys and values.
    List(ListArgs),
    /// Print the value of a key.
    Show(EntryArgs),
    /// Change the value of an existing key.
    Update(SetArgs),
    /// Remove a key, if it is set.
    Delete(EntryArgs),
    /// Create or update a key.
    Set(SetArgs),
}

#[derive(Args, Debug)]
pub(crate) struct EntryArgs {
    key: String,
}

#[derive(Args, Debug)]
pub(crate) struct SetArgs {
    /// At most 1 KiB
    key: String,
    /// At most 65,535 bytes; may be empty
    value: String,
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// Only keys that start with this
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,
    #[command(flatten)]
    selection: Selection,
}

pub(crate) async fn run(command: ConfigCommand, target: Target) -> Result<(), Failure> {
    match command {
        ConfigCommand::Show(args) => read(args, target).await,
        ConfigCommand::Set(args) => set(Verb::Set, args, target).await,
        ConfigCommand::Create(it) => set(it.verb(), it.args, target).await,
        ConfigCommand::Update(args) => set(Verb::Update, args, target).await,
        ConfigCommand::Delete(args) => delete(args, target).await,
        ConfigCommand::List(args) => list(args, target).await,
    }
}

async fn read(args: EntryArgs, target: Target) -> Result<(), Failure> {
    let key = args.key;
    let admin = target.admin().await?;
    let found = admin.config(&key).await.map_err(failed("read", &key))?;
    let Some(value) = found else {
        return Err(Failure::NotFound(format!(
            "the key {key:?} is not set; `tanda config list` shows all keys"
        )));
    };
    let document = json!({"key": key, "value": value});
    json_or_text(target.json, &document, |out| out.payload(value.as_bytes()))
}

async fn set(verb: Verb, args: SetArgs, target: Target) -> Result<(), Failure> {
    let (key, value) = (args.key, args.value);
    let admin = target.admin().await?;
    let read = async { admin.config(&key).await.map_err(failed("read", &key)) };
    let exists = async { Ok(read.await?.is_some()) };
    let object = Object::new("config", &key);
    if !verb.proceeds(object, exists, target.json).await? {
        return Ok(());
    }
    admin
        .set_config(&key, &value)
        .await
        .map_err(failed("set", &key))?;
    let document = json!({"key": key, "value": value});
    let sentence = format!("set {key}");
    done(target.json, &document, &sentence)
}

async fn list(args: ListArgs, target: Target) -> Result<(), Failure> {
    let admin = target.admin().await?;
    let entries = admin
        .list_config(&args.prefix)
        .await
        .map_err(|error| Failure::request("list the keys", &error))?;
    let mut listing = Listing::new(&["KEY", "VALUE"], &[]);
    for (key, value) in entries {
        listing.add(json!({"key": key, "value": value}), [key, value]);
    }
    listing.print(&args.selection, target.json)
}

/// Fila has no request that removes a key.
async fn delete(args: EntryArgs, mut target: Target) -> Result<(), Failure> {
    let key = args.key;
    let query = target
        .take_vhost()
        .map(|it| format!("?vhost={}", segment(&it)));
    let path = format!(
        "/api/tanda/config/{}{}",
        segment(&key),
        query.as_deref().unwrap_or("")
    );
    target.http()?.delete(&path).await?;
    done(
        target.json,
        &json!({"key": key, "deleted": true}),
        &format!("unset {key}"),
    )
}

fn failed(verb: &str, key: &str) -> impl FnOnce(RequestError) -> Failure {
    let action = format!("{verb} the key {key:?}");
    move |error| Failure::request(action, &error)
}
