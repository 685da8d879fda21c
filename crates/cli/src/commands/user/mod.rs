//! `tanda user`: manages users, who log in with a password or a certificate.

mod password;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tanda_api::{
    Field,
    user::{Authenticate, Authenticated, PutUser, Tags, User},
};

use password::PasswordArgs;

use crate::{
    args::verb::{Create, Object, Verb},
    connect::{Target, decode, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{Listing, Selection, deleted, done},
    resources::health,
};

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user; grant permissions with `tanda permission set`.
    #[command(after_help = "\
The command prompts for the password, or reads it from standard input if that is not a terminal:
  tanda user create anna --tag monitoring < anna.password")]
    Create(Create<UserArgs>),
    /// List the users.
    List(Selection),
    /// Show a user.
    Show(ShowArgs),
    /// Replace a user's tags or password; --tag '' removes all tags.
    Update(UserArgs),
    /// Delete a user and their permissions, and close their connections.
    Delete(DeleteArgs),
    /// Change a user's password and close their connections.
    SetPassword(SetPasswordArgs),
    /// Replace a user's tags.
    SetTags(SetTagsArgs),
    /// Check a user's password.
    Authenticate(AuthenticateArgs),
}

#[derive(Args, Debug)]
pub(crate) struct UserArgs {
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
}

#[derive(Args, Debug)]
pub(crate) struct DeleteArgs {
    /// User name
    name: String,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ShowArgs {
    /// User name
    name: String,
}

#[derive(Args, Debug)]
pub(crate) struct SetPasswordArgs {
    /// User name
    name: String,
    #[command(flatten)]
    password: PasswordArgs,
}

#[derive(Args, Debug)]
pub(crate) struct SetTagsArgs {
    /// User name
    name: String,
    /// New tags; omit to remove all tags
    tags: Vec<String>,
}

#[derive(Args, Debug)]
pub(crate) struct AuthenticateArgs {
    /// User name
    name: String,
    #[command(flatten)]
    password: PasswordArgs,
}

pub(crate) async fn run(command: UserCommand, target: Target) -> Result<(), Failure> {
    match command {
        UserCommand::Create(it) => create(it.verb(), it.args, target).await,
        UserCommand::Show(args) => show(args, target).await,
        UserCommand::Update(args) => update(args, target).await,
        UserCommand::Delete(args) => delete(args, target).await,
        UserCommand::List(selection) => list(selection, target).await,
        UserCommand::SetPassword(args) => set_password(args, target).await,
        UserCommand::SetTags(args) => set_tags(args, target).await,
        UserCommand::Authenticate(args) => authenticate(args, target).await,
    }
}

fn path(name: &str) -> String {
    format!("/api/users/{}", segment(name))
}

/// Refuses a misspelled tag, which the broker would store although it grants nothing.
fn parse_tags(arguments: &[String]) -> Result<Vec<String>, Failure> {
    let lists = arguments.iter().map(String::as_str);
    let parse = |tag: &str| {
        let known = tanda_runtime::config::normalize_tag(tag);
        if known != tag {
            return Err(format!(
                "the tag {tag:?} would grant nothing; use {known:?}"
            ));
        }
        if tag.contains(char::is_whitespace) {
            return Err(format!(
                "the tag {tag:?} has a space; separate tags with commas"
            ));
        }
        Ok(tag.to_owned())
    };
    let tags: Result<_, _> = lists.flat_map(tanda_text::split_list).map(parse).collect();
    tags.map_err(Failure::Usage)
}

fn with_tags(tags: &[String]) -> PutUser {
    PutUser {
        tags: Field::Valid(Tags::List(tags.to_vec())),
        ..PutUser::default()
    }
}

async fn create(verb: Verb, args: UserArgs, target: Target) -> Result<(), Failure> {
    let api = target.http()?;
    let (name, tags) = (args.name, parse_tags(&args.tags)?);
    // Otherwise a typo could change another user's password.
    let object = Object::new("user", &name);
    if !verb
        .proceeds(object, api.exists(&path(&name)), target.json)
        .await?
    {
        return Ok(());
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

async fn delete(args: DeleteArgs, target: Target) -> Result<(), Failure> {
    let api = target.http()?;
    let name = args.name;
    args.confirm.ask(
        &format!("delete user {name:?}"),
        &format!("Delete user {name:?} and close their connections?"),
    )?;
    api.delete(&path(&name)).await?;
    deleted(target.json, "user", &name)
}

async fn list(selection: Selection, target: Target) -> Result<(), Failure> {
    let users = target.http()?.read("/api/users").await?;
    listing(decode(&users)?)?.print(&selection, target.json)
}

async fn show(args: ShowArgs, target: Target) -> Result<(), Failure> {
    let user = target.http()?.read(&path(&args.name)).await?;
    listing(vec![user])?.show(&[], target.json)
}

fn listing(users: Vec<Value>) -> Result<Listing, Failure> {
    let mut listing = Listing::new(&["USER", "PASSWORD", "TAGS"], &[]);
    for mut object in users {
        // The output often ends up in logs and tickets.
        if let Some(user) = object.as_object_mut() {
            user.retain(|key, _| {
                !["password_hash", "hashing_algorithm", "limits"].contains(&&**key)
            });
        }
        let user: User = decode(&object)?;
        let has = if user.has_password { "yes" } else { "none" };
        listing.add(object, [user.name, has.to_owned(), user.tags.join(", ")]);
    }
    Ok(listing)
}

async fn update(args: UserArgs, target: Target) -> Result<(), Failure> {
    let mut user = match args.tags.as_slice() {
        [] => PutUser::default(),
        tags => with_tags(&parse_tags(tags)?),
    };
    if args.no_password {
        user.password_hash = Field::Valid(String::new());
    } else if args.password.is_given() {
        user.password = Field::Valid(args.password.load()?);
    } else if args.tags.is_empty() {
        let text = "nothing to change: pass --tag, --password-file or --no-password; `tanda user \
                    set-password` prompts for a password";
        return Err(Failure::Usage(text.to_owned()));
    }
    let name = args.name;
    let api = target.http()?;
    api.read(&path(&name)).await?;
    api.put(&path(&name), &user).await?;
    done(
        target.json,
        &json!({"name": name, "updated": true}),
        &format!("updated user {name}"),
    )
}

async fn set_password(args: SetPasswordArgs, target: Target) -> Result<(), Failure> {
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

async fn set_tags(args: SetTagsArgs, target: Target) -> Result<(), Failure> {
    let api = target.http()?;
    let (name, tags) = (args.name, parse_tags(&args.tags)?);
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

async fn authenticate(args: AuthenticateArgs, target: Target) -> Result<(), Failure> {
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
