//! `tanda permission` and `tanda topic-permission`.

use clap::{Args, Subcommand};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tanda_api::{
    Field,
    user::{Permission, PutPermission, PutTopicPermission, TopicPermission},
};

use crate::{
    failure::Failure,
    http_client::{decode, segment},
    output::{Output, done},
    table::Table,
    target::{Target, TargetArgs},
};

#[derive(Debug, Subcommand)]
pub(crate) enum PermissionCommand {
    /// Set a user's permissions in a virtual host, replacing any previous ones.
    Set(SetArgs),
    /// Remove a user's access to a virtual host.
    Clear(ClearArgs),
    /// List permissions.
    List(ListArgs),
}

#[derive(Args, Debug)]
#[command(after_help = "\
CONFIGURE, WRITE and READ are regular expressions for exchange and queue names. They match anywhere
in a name unless anchored with ^ and $. '.*' allows everything, and '' allows nothing:
  tanda permission set anna '^anna-.*' '^(orders|amq\\.default)$' '.*'")]
pub(crate) struct SetArgs {
    /// User name
    user: String,
    /// Resources the user may declare and delete
    configure: String,
    /// Resources the user may write to
    write: String,
    /// Resources the user may read from
    read: String,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ClearArgs {
    /// User name
    user: String,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// List only this user's permissions. With a password flag and no --username, this is the user
    /// to log in as instead
    #[arg(long, value_name = "USER")]
    user: Option<String>,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TopicPermissionCommand {
    /// Set the routing keys that a user may use with an exchange.
    Set(SetTopicArgs),
    /// Clear a user's topic permissions, allowing any routing key.
    Clear(ClearTopicArgs),
    /// List topic permissions.
    List(ListArgs),
}

#[derive(Args, Debug)]
#[command(after_help = "\
WRITE and READ are regular expressions for routing keys. {username} and {vhost} expand to the user
name and the virtual host:
  tanda topic-permission set anna amq.topic '^{username}\\.' '.*'")]
pub(crate) struct SetTopicArgs {
    /// User name
    user: String,
    /// Exchange name
    exchange: String,
    /// Routing keys the user may publish with
    write: String,
    /// Routing keys the user may bind with
    read: String,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ClearTopicArgs {
    /// User name
    user: String,
    /// Clear only for this exchange
    exchange: Option<String>,
    #[command(flatten)]
    target: TargetArgs,
}

pub(crate) async fn run(command: PermissionCommand, before: TargetArgs) -> Result<(), Failure> {
    match command {
        PermissionCommand::Set(args) => set(args, before).await,
        PermissionCommand::Clear(args) => clear(args, before).await,
        PermissionCommand::List(args) => {
            let columns = ["user", "vhost", "configure", "write", "read"];
            let row = |it: Permission| [it.user, it.vhost, it.configure, it.write, it.read];
            list(args, before, "/api/permissions", &columns, row).await
        }
    }
}

pub(crate) async fn run_topic(
    command: TopicPermissionCommand,
    before: TargetArgs,
) -> Result<(), Failure> {
    match command {
        TopicPermissionCommand::Set(args) => set_topic(args, before).await,
        TopicPermissionCommand::Clear(args) => clear_topic(args, before).await,
        TopicPermissionCommand::List(args) => {
            let columns = ["user", "vhost", "exchange", "write", "read"];
            let row = |it: TopicPermission| [it.user, it.vhost, it.exchange, it.write, it.read];
            list(args, before, "/api/topic-permissions", &columns, row).await
        }
    }
}

fn path(kind: &str, vhost: &str, user: &str) -> String {
    format!("/api/{kind}/{}/{}", segment(vhost), segment(user))
}

fn user_in_vhost(user: &str, vhost: &str) -> String {
    format!("user {user} in virtual host {vhost}")
}

async fn put(target: &Target, path: &str, document: &impl Serialize) -> Result<(), Failure> {
    target.http()?.put(path, document).await.map(drop)
}

async fn set(args: SetArgs, before: TargetArgs) -> Result<(), Failure> {
    let mut target = args.target.or(before);
    let (user, vhost) = (args.user, target.take_vhost_or_default().await?);
    let request = PutPermission {
        configure: Field::Valid(args.configure.clone()),
        write: Field::Valid(args.write.clone()),
        read: Field::Valid(args.read.clone()),
    };
    put(&target, &path("permissions", &vhost, &user), &request).await?;
    let sentence = format!("set the permissions of {}", user_in_vhost(&user, &vhost));
    let permissions = Permission {
        user,
        vhost,
        configure: args.configure,
        write: args.write,
        read: args.read,
    };
    done(target.json, &json!(permissions), &sentence)
}

async fn clear(args: ClearArgs, before: TargetArgs) -> Result<(), Failure> {
    let mut target = args.target.or(before);
    let (user, vhost) = (args.user, target.take_vhost_or_default().await?);
    let path = path("permissions", &vhost, &user);
    target.http()?.delete(&path).await?;
    let document = json!({"user": user, "vhost": vhost, "cleared": true});
    let sentence = format!(
        "cleared the permissions of {}",
        user_in_vhost(&user, &vhost)
    );
    done(target.json, &document, &sentence)
}

async fn set_topic(args: SetTopicArgs, before: TargetArgs) -> Result<(), Failure> {
    let mut target = args.target.or(before);
    let (user, vhost) = (args.user, target.take_vhost_or_default().await?);
    let request = PutTopicPermission {
        exchange: Field::Valid(args.exchange.clone()),
        write: Field::Valid(args.write.clone()),
        read: Field::Valid(args.read.clone()),
    };
    put(&target, &path("topic-permissions", &vhost, &user), &request).await?;
    let sentence = format!(
        "set the topic permissions of {} for exchange {}",
        user_in_vhost(&user, &vhost),
        args.exchange
    );
    let permissions = TopicPermission {
        user,
        vhost,
        exchange: args.exchange,
        write: args.write,
        read: args.read,
    };
    done(target.json, &json!(permissions), &sentence)
}

async fn clear_topic(args: ClearTopicArgs, before: TargetArgs) -> Result<(), Failure> {
    let mut target = args.target.or(before);
    let (user, vhost) = (args.user, target.take_vhost_or_default().await?);
    let mut path = path("topic-permissions", &vhost, &user);
    if let Some(exchange) = &args.exchange {
        path.push('/');
        path.push_str(&segment(exchange));
    }
    target.http()?.delete(&path).await?;
    let document = json!({
        "user": user,
        "vhost": vhost,
        "exchange": args.exchange,
        "cleared": true,
    });
    let sentence = format!(
        "cleared the topic permissions of {}",
        user_in_vhost(&user, &vhost)
    );
    done(target.json, &document, &sentence)
}

/// `row` returns the cells of an entry, starting with its user and virtual host.
async fn list<T: DeserializeOwned>(
    mut args: ListArgs,
    before: TargetArgs,
    path: &str,
    columns: &[&str],
    row: fn(T) -> [String; 5],
) -> Result<(), Failure> {
    let mut target = args.target.or(before);
    target.login.claim_user(&mut args.user);
    let vhost = target.take_vhost();
    let http = target.http()?;
    let is = |found: &String, wanted: &Option<String>| wanted.as_ref().is_none_or(|it| it == found);
    let mut selected = Vec::new();
    for entry in decode::<Vec<Value>>(&http.read(path).await?)? {
        let cells = row(decode(&entry)?);
        if is(&cells[0], &args.user) && is(&cells[1], &vhost) {
            selected.push((entry, cells));
        }
    }
    if selected.is_empty() {
        // An empty list must not hide a misspelled name.
        for (list, name) in [("vhosts", &vhost), ("users", &args.user)] {
            if let Some(name) = name {
                http.read(&format!("/api/{list}/{}", segment(name))).await?;
            }
        }
    }
    let mut out = Output::new();
    if target.json {
        out.document(&selected.into_iter().map(|(entry, _)| entry).collect())?;
        return out.flush();
    }
    let headings: Vec<_> = columns.iter().map(|name| name.to_uppercase()).collect();
    let headings: Vec<_> = headings.iter().map(String::as_str).collect();
    let mut table = Table::new(&headings, &[]);
    for (_, cells) in selected {
        table.row(cells);
    }
    out.table(&table)?;
    out.flush()
}
