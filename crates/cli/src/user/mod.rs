//! `tanda user`: manages users, who log in with a password or a certificate.

mod password;

use clap::{Args, Subcommand};
use serde_json::json;
use tanda_api::{
    Field,
    user::{Authenticate, Authenticated, PutUser, Tags, User},
};

use password::PasswordArgs;

use crate::{
    confirm::ConfirmArgs,
    failure::Failure,
    health,
    http_client::{decode, segment},
    output::{Output, done},
    table::Table,
    target::TargetArgs,
};

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user; grant permissions with `tanda permission set`.
    Add(AddArgs),
    /// Delete a user and their permissions, and close their connections.
    Delete(DeleteArgs),
    /// List the users.
    List(ListArgs),
    /// Change a user's password and close their connections.
    SetPassword(SetPasswordArgs),
    /// Replace a user's tags.
    SetTags(SetTagsArgs),
    /// Check a user's password.
    Authenticate(AuthenticateArgs),
}

#[derive(Args, Debug)]
#[command(after_help = "\
The command prompts for the password, or reads it from standard input if that is not a terminal:
  tanda user add anna --tag monitoring < anna.password")]
pub(crate) struct AddArgs {
    /// User name
    name: String,
    /// Comma-separated user tags: administrator, monitoring, management, policymaker or
    /// impersonator
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Disable password login; the user can log in only with a certificate
    #[arg(long, conflicts_with_all = ["password", "password_file"])]
    no_password: bool,
    #[command(flatten)]
    password: PasswordArgs,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
pub(crate) struct DeleteArgs {
    /// User name
    name: String,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
pub(crate) struct SetPasswordArgs {
    /// User name
    name: String,
    #[command(flatten)]
    password: PasswordArgs,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
pub(crate) struct SetTagsArgs {
    /// User name
    name: String,
    /// New tags; omit to remove all tags
    tags: Vec<String>,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
pub(crate) struct AuthenticateArgs {
    /// User name
    name: String,
    #[command(flatten)]
    password: PasswordArgs,
    #[command(flatten)]
    target: TargetArgs,
}

pub(crate) async fn run(command: UserCommand, before: TargetArgs) -> Result<(), Failure> {
    match command {
        UserCommand::Add(args) => add(args, before).await,
        UserCommand::Delete(args) => delete(args, before).await,
        UserCommand::List(args) => list(args, before).await,
        UserCommand::SetPassword(args) => set_password(args, before).await,
        UserCommand::SetTags(args) => set_tags(args, before).await,
        UserCommand::Authenticate(args) => authenticate(args, before).await,
    }
}

fn path(name: &str) -> String {
    format!("/api/users/{}", segment(name))
}

fn split_tags(arguments: &[String]) -> Vec<String> {
    let lists = arguments.iter().map(String::as_str);
    let tags = lists.flat_map(tanda_text::split_list);
    tags.map(tanda_server::config::normalize_tag)
        .map(str::to_owned)
        .collect()
}

fn with_tags(tags: &[String]) -> PutUser {
    PutUser {
        tags: Field::Valid(Tags::List(tags.to_vec())),
        ..PutUser::default()
    }
}

async fn add(args: AddArgs, before: TargetArgs) -> Result<(), Failure> {
    let target = args.target.or(before);
    let api = target.http()?;
    let (name, tags) = (args.name, split_tags(&args.tags));
    // Otherwise a typo could change another user's password.
    if api.exists(&path(&name)).await? {
        return Err(Failure::Refused(format!(
            "user {name:?} already exists; change it with `tanda user set-password` or `tanda \
             user set-tags`"
        )));
    }
    let mut user = with_tags(&tags);
    if args.no_password {
        user.password_hash = Field::Valid(String::new());
    } else {
        user.password = Field::Valid(args.password.load()?);
    }
    api.put(&path(&name), &user).await?;
    // The user exists by now, so a failed health check does not fail the command.
    if let Ok(response) = api.read("/api/tanda/health").await
        && let Ok(health) = decode(&response)
    {
        health::note_warnings(&health);
    }
    let sentence = format!("created user {name}; grant permissions with `tanda permission set`");
    done(target.json, &json!({"name": name, "tags": tags}), &sentence)
}

async fn delete(args: DeleteArgs, before: TargetArgs) -> Result<(), Failure> {
    let target = args.target.or(before);
    let api = target.http()?;
    let name = args.name;
    args.confirm.ask(
        &format!("delete user {name:?}"),
        &format!("Delete user {name:?} and close their connections?"),
    )?;
    api.delete(&path(&name)).await?;
    let sentence = format!("deleted user {name}");
    done(
        target.json,
        &json!({"name": name, "deleted": true}),
        &sentence,
    )
}

async fn list(args: ListArgs, before: TargetArgs) -> Result<(), Failure> {
    let target = args.target.or(before);
    let mut users = target.http()?.read("/api/users").await?;
    // A list of users often ends up in logs and tickets.
    let all = users.as_array_mut().into_iter().flatten();
    for user in all.filter_map(serde_json::Value::as_object_mut) {
        user.retain(|key, _| !["password_hash", "hashing_algorithm", "limits"].contains(&&**key));
    }
    let mut out = Output::new();
    if target.json {
        out.document(&users)?;
        return out.flush();
    }
    let mut table = Table::new(&["USER", "PASSWORD", "TAGS"], &[]);
    for user in decode::<Vec<User>>(&users)? {
        let has = if user.has_password { "yes" } else { "none" };
        table.row([user.name, has.to_owned(), user.tags.join(", ")]);
    }
    out.table(&table)?;
    out.flush()
}

async fn set_password(args: SetPasswordArgs, before: TargetArgs) -> Result<(), Failure> {
    let target = args.target.or(before);
    let api = target.http()?;
    let name = args.name;
    api.read(&path(&name)).await?;
    let user = PutUser {
        password: Field::Valid(args.password.load()?),
        ..PutUser::default()
    };
    api.put(&path(&name), &user).await?;
    let sentence =
        format!("changed the password of user {name}; their connections must log in again");
    done(
        target.json,
        &json!({"name": name, "changed": "password"}),
        &sentence,
    )
}

async fn set_tags(args: SetTagsArgs, before: TargetArgs) -> Result<(), Failure> {
    let target = args.target.or(before);
    let api = target.http()?;
    let (name, tags) = (args.name, split_tags(&args.tags));
    api.read(&path(&name)).await?;
    api.put(&path(&name), &with_tags(&tags)).await?;
    let shown = if tags.is_empty() {
        "no tags".to_owned()
    } else {
        format!("the tags {}", tags.join(", "))
    };
    let sentence = format!("user {name} has {shown}");
    done(target.json, &json!({"name": name, "tags": tags}), &sentence)
}

async fn authenticate(args: AuthenticateArgs, before: TargetArgs) -> Result<(), Failure> {
    let target = args.target.or(before);
    let api = target.http()?;
    let name = args.name;
    let question = Authenticate {
        password: Field::Valid(args.password.load()?),
    };
    let path = format!("/api/tanda/users/{}/authenticate", segment(&name));
    let response: Authenticated = decode(&api.ask(&path, &question).await?)?;
    if !response.ok {
        return Err(Failure::Refused(format!(
            "no user {name:?} with this password"
        )));
    }
    let sentence = format!("the password of user {name} is correct");
    done(target.json, &json!({"name": name, "ok": true}), &sentence)
}
