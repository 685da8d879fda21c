//! `tanda permission` and `tanda topic-permission`.

use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::{Value, json};
use tanda_api::{
    Field,
    user::{Permission, PutPermission, PutTopicPermission, TopicPermission},
};

use crate::{
    args::verb::{Create, Object, Verb},
    connect::{Target, decode, segment},
    failure::Failure,
    output::{Listing, Selection, done},
};

#[derive(Debug, Subcommand)]
pub(crate) enum PermissionCommand {
    /// Give a user access to a virtual host.
    Create(Create<SetArgs>),
    /// List permissions.
    List(ListArgs),
    /// Show a user's permissions in a virtual host.
    Show(UserArgs),
    /// Replace a user's existing permissions in a virtual host.
    Update(SetArgs),
    /// Remove a user's access to a virtual host.
    #[command(visible_alias = "clear")]
    Delete(UserArgs),
    /// Create or replace a user's permissions in a virtual host.
    Set(SetArgs),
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
}

#[derive(Args, Debug)]
pub(crate) struct UserArgs {
    /// User name
    user: String,
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// List only this user's permissions. With a password flag and no --username, this is the user
    /// to log in as instead
    #[arg(long, value_name = "USER")]
    user: Option<String>,
    #[command(flatten)]
    selection: Selection,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TopicPermissionCommand {
    /// Restrict the routing keys that a user may use with an exchange.
    Create(Create<SetTopicArgs>),
    /// List topic permissions.
    List(ListArgs),
    /// Show a user's topic permissions in a virtual host.
    Show(TopicArgs),
    /// Replace a user's existing topic permissions for an exchange.
    Update(SetTopicArgs),
    /// Remove a user's topic permissions, allowing any routing key.
    #[command(visible_alias = "clear")]
    Delete(TopicArgs),
    /// Create or replace a user's topic permissions for an exchange.
    Set(SetTopicArgs),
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
}

#[derive(Args, Debug)]
pub(crate) struct TopicArgs {
    /// User name
    user: String,
    /// Only for this exchange
    exchange: Option<String>,
}

pub(crate) async fn run(command: PermissionCommand, target: Target) -> Result<(), Failure> {
    match command {
        PermissionCommand::Create(it) => set(it.verb(), it.args, target).await,
        PermissionCommand::List(args) => list(args, target, &PERMISSIONS).await,
        PermissionCommand::Show(args) => show(args, target).await,
        PermissionCommand::Update(args) => set(Verb::Update, args, target).await,
        PermissionCommand::Delete(args) => clear(args, target).await,
        PermissionCommand::Set(args) => set(Verb::Set, args, target).await,
    }
}

pub(crate) async fn run_topic(
    command: TopicPermissionCommand,
    target: Target,
) -> Result<(), Failure> {
    match command {
        TopicPermissionCommand::Create(it) => set_topic(it.verb(), it.args, target).await,
        TopicPermissionCommand::List(args) => list(args, target, &TOPIC_PERMISSIONS).await,
        TopicPermissionCommand::Show(args) => show_topic(args, target).await,
        TopicPermissionCommand::Update(args) => set_topic(Verb::Update, args, target).await,
        TopicPermissionCommand::Delete(args) => clear_topic(args, target).await,
        TopicPermissionCommand::Set(args) => set_topic(Verb::Set, args, target).await,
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

async fn set(verb: Verb, args: SetArgs, mut target: Target) -> Result<(), Failure> {
    let (user, vhost) = (args.user, target.take_vhost_or_default().await?);
    let wanted = [Some(&user), Some(&vhost)];
    let exists = async { Ok(!PERMISSIONS.read(&target, &wanted).await?.is_empty()) };
    if !verb
        .proceeds(PERMISSIONS.of(&user), exists, target.json)
        .await?
    {
        return Ok(());
    }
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

async fn clear(args: UserArgs, mut target: Target) -> Result<(), Failure> {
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

async fn set_topic(verb: Verb, args: SetTopicArgs, mut target: Target) -> Result<(), Failure> {
    let (user, vhost) = (args.user, target.take_vhost_or_default().await?);
    let wanted = [Some(&user), Some(&vhost), Some(&args.exchange)];
    let exists = async { Ok(!TOPIC_PERMISSIONS.read(&target, &wanted).await?.is_empty()) };
    if !verb
        .proceeds(TOPIC_PERMISSIONS.of(&user), exists, target.json)
        .await?
    {
        return Ok(());
    }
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

async fn clear_topic(args: TopicArgs, mut target: Target) -> Result<(), Failure> {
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

async fn show(args: UserArgs, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost_or_default().await?;
    let found = PERMISSIONS
        .read(&target, &[Some(&args.user), Some(&vhost)])
        .await?;
    if found.is_empty() {
        return Err(PERMISSIONS.of(&args.user).missing());
    }
    found.show(&[], target.json)
}

async fn show_topic(args: TopicArgs, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost_or_default().await?;
    let wanted = [Some(&args.user), Some(&vhost), args.exchange.as_ref()];
    let found = TOPIC_PERMISSIONS.read(&target, &wanted).await?;
    if found.is_empty() {
        return Err(TOPIC_PERMISSIONS.of(&args.user).missing());
    }
    found.print(&Selection::default(), target.json)
}

async fn list(mut args: ListArgs, mut target: Target, kind: &Kind) -> Result<(), Failure> {
    target.login.claim_user(&mut args.user);
    let vhost = target.take_vhost();
    let found = kind
        .read(&target, &[args.user.as_ref(), vhost.as_ref()])
        .await?;
    found.print(&args.selection, target.json)
}

struct Kind {
    noun: &'static str,
    /// The JSON fields, in upper case.
    columns: &'static [&'static str; 5],
}

const PERMISSIONS: Kind = Kind {
    noun: "permission",
    columns: &["USER", "VHOST", "CONFIGURE", "WRITE", "READ"],
};
const TOPIC_PERMISSIONS: Kind = Kind {
    noun: "topic-permission",
    columns: &["USER", "VHOST", "EXCHANGE", "WRITE", "READ"],
};

impl Kind {
    const fn of<'a>(&self, user: &'a str) -> Object<'a> {
        Object::new(self.noun, user)
    }

    /// The entries whose first columns have the wanted values.
    async fn read(&self, target: &Target, wanted: &[Option<&String>]) -> Result<Listing, Failure> {
        let api = target.http()?;
        let mut listing = Listing::new(self.columns, &[]);
        for entry in decode::<Vec<Value>>(&api.read(&format!("/api/{}s", self.noun)).await?)? {
            let field = |name: &str| entry.get(name.to_lowercase())?.as_str();
            let cells = self
                .columns
                .map(|it| field(it).unwrap_or_default().to_owned());
            if cells
                .iter()
                .zip(wanted)
                .all(|(cell, it)| it.is_none_or(|it| it == cell))
            {
                listing.add(entry, cells);
            }
        }
        // An empty list must not hide a misspelled name.
        for (list, name) in ["users", "vhosts"].iter().zip(wanted) {
            if let Some(name) = name.filter(|_| listing.is_empty()) {
                api.read(&format!("/api/{list}/{}", segment(name))).await?;
            }
        }
        Ok(listing)
    }
}
