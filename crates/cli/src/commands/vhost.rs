//! `tanda vhost`: manages virtual hosts.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tanda_api::{
    user::Tags,
    vhost::{PutVhost, Vhost},
};

use crate::{
    args::verb::{Create, Object, Verb},
    connect::{Target, decode, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{Listing, Selection, deleted, done, would},
    text::counted,
};

#[derive(Debug, Subcommand)]
pub(crate) enum VhostCommand {
    /// Create a virtual host.
    Create(Create<AddArgs>),
    /// List the virtual hosts with their metadata.
    List(Selection),
    /// Show a virtual host.
    Show(ShowArgs),
    /// Change a virtual host's metadata; options that are not given keep their value.
    Update(AddArgs),
    /// Delete a virtual host with all its queues, exchanges, jobs and permissions.
    Delete(DeleteArgs),
    /// Create a virtual host, or update it if it exists.
    Add(AddArgs),
}

#[derive(Args, Debug)]
pub(crate) struct AddArgs {
    /// Virtual host name
    name: String,
    /// Free text that describes the virtual host
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Comma-separated labels; '' removes all
    #[arg(long)]
    tags: Option<String>,
    /// The type of a queue that is declared without x-queue-type; existing queues keep theirs
    #[arg(long, value_name = "TYPE", value_parser = ["classic", "quorum"], ignore_case = true)]
    default_queue_type: Option<String>,
}

impl AddArgs {
    fn body(&self) -> PutVhost {
        PutVhost {
            description: self.description.clone(),
            tags: self.tags.clone().map(Tags::CommaSeparated),
            default_queue_type: self.default_queue_type.clone(),
        }
    }
}

#[derive(Args, Debug)]
pub(crate) struct DeleteArgs {
    /// Virtual host name
    name: String,
    /// Count the jobs, and delete nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ShowArgs {
    /// Virtual host name
    name: String,
}

pub(crate) async fn run(command: VhostCommand, target: Target) -> Result<(), Failure> {
    match command {
        VhostCommand::Add(args) => add(Verb::Set, args, target).await,
        VhostCommand::Create(it) => add(it.verb(), it.args, target).await,
        VhostCommand::Show(args) => show(args, target).await,
        VhostCommand::Update(args) => update(args, target).await,
        VhostCommand::Delete(args) => delete(args, target).await,
        VhostCommand::List(selection) => list(selection, target).await,
    }
}

fn path(name: &str) -> String {
    format!("/api/vhosts/{}", segment(name))
}

async fn add(verb: Verb, args: AddArgs, target: Target) -> Result<(), Failure> {
    let body = args.body();
    let name = args.name;
    let (api, path) = (target.http()?, path(&name));
    if !verb
        .proceeds(Object::new("vhost", &name), api.exists(&path), target.json)
        .await?
    {
        return Ok(());
    }
    api.put(&path, &body).await?;
    let sentence =
        format!("virtual host {name} is ready; grant access with `tanda permission set --vhost`");
    done(target.json, &json!({ "name": name }), &sentence)
}

async fn update(args: AddArgs, target: Target) -> Result<(), Failure> {
    let body = args.body();
    if json!(body) == json!({}) {
        let text = "nothing to change: pass --description, --tags or --default-queue-type";
        return Err(Failure::Usage(text.to_owned()));
    }
    let (api, path) = (target.http()?, path(&args.name));
    // The request below would create a virtual host whose name is misspelled.
    api.read(&path).await?;
    api.put(&path, &body).await?;
    let sentence = format!("updated virtual host {}", args.name);
    done(target.json, &api.read(&path).await?, &sentence)
}

async fn delete(args: DeleteArgs, target: Target) -> Result<(), Failure> {
    let api = target.http()?;
    let name = args.name;
    if args.dry_run {
        let Vhost { messages, .. } = decode(&api.read(&path(&name)).await?)?;
        let action = format!(
            "delete virtual host {name} with {}",
            counted(messages, "job")
        );
        let document = json!({"name": name, "deleted": false, "messages": messages});
        return would(target.json, document, &action);
    }
    args.confirm.ask(
        &format!("delete virtual host {name:?}"),
        &format!("Permanently delete virtual host {name:?} and everything in it?"),
    )?;
    api.delete(&path(&name)).await?;
    deleted(target.json, "virtual host", &name)
}

async fn list(selection: Selection, target: Target) -> Result<(), Failure> {
    let vhosts = target.http()?.read("/api/vhosts").await?;
    listing(decode(&vhosts)?)?.print(&selection, target.json)
}

async fn show(args: ShowArgs, target: Target) -> Result<(), Failure> {
    let vhost = target.http()?.read(&path(&args.name)).await?;
    listing(vec![vhost])?.show(&[], target.json)
}

fn listing(vhosts: Vec<Value>) -> Result<Listing, Failure> {
    let mut listing = Listing::new(&["VHOST", "DEFAULT QUEUE TYPE", "TAGS", "DESCRIPTION"], &[]);
    for object in vhosts {
        let vhost: Vhost = decode(&object)?;
        listing.add(
            object,
            [
                vhost.name,
                vhost.default_queue_type,
                vhost.tags.join(", "),
                vhost.description,
            ],
        );
    }
    Ok(listing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_virtual_host_is_one_segment() {
        assert_eq!(path("/"), "/api/vhosts/%2F");
    }
}
