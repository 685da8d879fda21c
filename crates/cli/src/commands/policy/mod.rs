//! `tanda policy`: manages policies and operator policies.

mod definition;
mod report;
mod write;

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tanda_api::policy::{Policy, PolicyStatus};

use crate::{
    args::verb::{Create, Verb},
    connect::{HttpClient, Target, decode, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{Cell, Listing, Selection, cells, done, json_or_text},
    resources::losses,
};
use write::{SetArgs, UpdateArgs};

/// A dry run inspects each affected queue.
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(10 * 60);

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// Create a policy, and apply it to the matching queues and exchanges.
    Create(Box<Create<SetArgs>>),
    /// List the policies and operator policies.
    List(ListArgs),
    /// Show a policy, and the queues and exchanges that it applies to.
    Show(NameArgs),
    /// Change a policy; keys and options that are not given keep their value.
    Update(Box<UpdateArgs>),
    /// Delete a policy.
    Delete(ClearArgs),
    /// Create a policy, or replace it as a whole.
    Set(Box<SetArgs>),
}

#[derive(Args, Debug)]
pub(crate) struct NameArgs {
    /// Policy name
    name: String,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ClearArgs {
    /// Policy name
    name: String,
    /// Report which queues would lose jobs, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Args, Debug)]
struct ScopeArgs {
    /// Use an operator policy, which caps the limits of policies and queue arguments
    #[arg(long)]
    operator: bool,
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// List only the operator policies
    #[arg(long)]
    operator: bool,
    #[command(flatten)]
    selection: Selection,
}

pub(crate) async fn run(command: PolicyCommand, target: Target) -> Result<(), Failure> {
    match command {
        PolicyCommand::Set(args) => write::set(Verb::Set, *args, target).await,
        PolicyCommand::Create(it) => write::set(it.verb(), it.args, target).await,
        PolicyCommand::Update(args) => write::update(*args, target).await,
        PolicyCommand::List(args) => list(args, target).await,
        PolicyCommand::Show(args) => {
            let policy = Remote::new(args.name, args.scope, target).await?;
            policy.print(&policy.status().await?)
        }
        PolicyCommand::Delete(args) => {
            let policy = Remote::new(args.name, args.scope, target).await?;
            if args.dry_run {
                policy.status().await?;
                return policy.dry_run("clear", &json!({})).await;
            }
            policy.clear(args.confirm).await
        }
    }
}

async fn list(args: ListArgs, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost().map(|it| format!("/{}", segment(&it)));
    let api = target.http()?;
    let columns = &[
        "POLICY",
        "VHOST",
        "PATTERN",
        "APPLIES TO",
        "PRIORITY",
        "DEFINITION",
    ];
    let mut listing = Listing::new(columns, &[]);
    for is_operator in [false, true].into_iter().filter(|it| *it || !args.operator) {
        let path = format!(
            "/api/{}{}",
            collection(is_operator),
            vhost.as_deref().unwrap_or("")
        );
        for mut row in decode::<Vec<Value>>(&api.read(&path).await?)? {
            let policy: Policy = decode(&row)?;
            let mark = if is_operator { " (operator)" } else { "" };
            let objects = report::objects(&policy);
            let texts = [
                format!("{}{mark}", policy.name),
                policy.vhost.unwrap_or_default(),
                policy.pattern,
                objects,
            ];
            let priority = Cell::number(policy.priority, policy.priority.to_string());
            let definition = Value::Object(policy.definition).to_string().into();
            if let Some(fields) = row.as_object_mut() {
                fields.insert("operator".to_owned(), is_operator.into());
            }
            listing.add(row, cells(texts, [priority, definition]));
        }
    }
    listing.print(&args.selection, target.json)
}

const fn collection(is_operator: bool) -> &'static str {
    if is_operator {
        "operator-policies"
    } else {
        "policies"
    }
}

/// One policy on the broker.
struct Remote {
    api: HttpClient,
    vhost: String,
    name: String,
    is_operator: bool,
    is_json: bool,
}

impl Remote {
    async fn new(name: String, scope: ScopeArgs, mut target: Target) -> Result<Self, Failure> {
        let vhost = target.take_vhost_or_default().await?;
        Ok(Self {
            api: target.http()?,
            vhost,
            name,
            is_operator: scope.operator,
            is_json: target.json,
        })
    }

    fn path(&self) -> String {
        let (vhost, name) = (segment(&self.vhost), segment(&self.name));
        format!("/api/{}/{vhost}/{name}", collection(self.is_operator))
    }

    /// The field of a queue that names a policy of this kind.
    const fn field(&self) -> &'static str {
        if self.is_operator {
            "operator_policy"
        } else {
            "policy"
        }
    }

    fn status_path(&self) -> String {
        let (vhost, name) = (segment(&self.vhost), segment(&self.name));
        let collection = collection(self.is_operator);
        format!("/api/tanda/vhosts/{vhost}/{collection}/{name}")
    }

    async fn status(&self) -> Result<Value, Failure> {
        self.api.read(&self.status_path()).await
    }

    /// `action` is `set` or `clear`.
    fn precheck<'a>(&'a self, action: &str, body: &'a Value) -> losses::Precheck<'a> {
        losses::Precheck {
            api: &self.api,
            path: format!("{}/dry-run/{action}", self.status_path()),
            body,
            action: format!("{action} policy {:?}", self.name),
        }
    }

    async fn dry_run(mut self, action: &str, body: &Value) -> Result<(), Failure> {
        self.api.set_timeout(DRY_RUN_TIMEOUT);
        let path = self.precheck(action, body).path;
        let answer = self.api.ask(&path, body).await?;
        let found = decode(&answer)?;
        let mut notes = report::displaced(&found);
        notes.extend(report::affected_exchanges(&found));
        losses::report(&answer, &notes, self.is_json)
    }

    fn print(&self, status: &Value) -> Result<(), Failure> {
        json_or_text(self.is_json, status, |out| {
            let mut rows =
                report::rows(&decode(status)?, &self.field().replace('_', " ")).into_iter();
            rows.try_for_each(|(label, value)| out.line(format_args!("{label:<17}{value}")))
        })
    }

    async fn clear(&self, confirm: ConfirmArgs) -> Result<(), Failure> {
        // Unlike RabbitMQ's 404, this request's error names what is missing.
        let status: PolicyStatus = decode(&self.status().await?)?;
        self.precheck("clear", &json!({})).confirm(confirm).await?;
        self.api.delete(&self.path()).await?;
        let queues: Vec<_> = status.queues.iter().map(|it| &it.name).collect();
        let document =
            json!({"name": self.name, "vhost": self.vhost, "deleted": true, "queues": queues});
        let mut sentence = format!("deleted {} {}", self.field().replace('_', " "), self.name);
        let exchanges = status.exchanges.iter().map(|it| &it.name);
        if let Some(names) = report::names(queues.into_iter().chain(exchanges).collect()) {
            sentence = format!("{sentence}, which applied to {names}");
        }
        done(self.is_json, &document, &sentence)
    }
}
