//! `tanda policy`: manages policies and operator policies.

mod definition;
pub(crate) mod losses;
mod report;

pub(crate) use definition::parse_ms;

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tanda_api::policy::{Policy, PolicyStatus};

use crate::{
    failure::Failure,
    http_client::{HttpClient, decode, segment},
    note::note,
    output::{Output, done},
    table::Table,
    target::TargetArgs,
};
use definition::DefinitionArgs;

/// A dry run inspects each affected queue.
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(10 * 60);

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// Create or replace a policy, and apply it to the matching queues and exchanges.
    Set(Box<SetArgs>),
    /// List the policies and operator policies.
    List(ListArgs),
    /// Show a policy, and the queues and exchanges that it applies to.
    Show(NameArgs),
    /// Delete a policy.
    Clear(ClearArgs),
}

#[derive(Args, Debug)]
pub(crate) struct SetArgs {
    /// Policy name
    name: String,
    /// Regular expression, which may match anywhere in a name, like '^orders\.'
    pattern: String,
    #[command(flatten)]
    definition: DefinitionArgs,
    /// queues, classic_queues, quorum_queues, exchanges or all [default: queues; all if the
    /// definition has alternate-exchange]
    #[arg(long, value_name = "OBJECTS")]
    apply_to: Option<String>,
    /// Of the policies that match a name, only the one with the highest priority applies
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    priority: i64,
    /// Report which queues would lose messages, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    scope: ScopeArgs,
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
    /// Report which queues would lose messages, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Args, Debug)]
struct ScopeArgs {
    /// Use an operator policy, which caps the limits of policies and queue arguments
    #[arg(long)]
    operator: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// List only the operator policies
    #[arg(long)]
    operator: bool,
    #[command(flatten)]
    target: TargetArgs,
}

pub(crate) async fn run(command: PolicyCommand, before: TargetArgs) -> Result<(), Failure> {
    match command {
        PolicyCommand::Set(args) => set(*args, before).await,
        PolicyCommand::List(args) => list(args, before).await,
        PolicyCommand::Show(args) => {
            let policy = Remote::new(args.name, args.scope, before).await?;
            policy.print(&policy.status().await?)
        }
        PolicyCommand::Clear(args) => {
            let policy = Remote::new(args.name, args.scope, before).await?;
            if args.dry_run {
                policy.status().await?;
                return policy.dry_run("clear", &json!({})).await;
            }
            policy.clear().await
        }
    }
}

async fn set(args: SetArgs, before: TargetArgs) -> Result<(), Failure> {
    let definition = args.definition.build().map_err(Failure::Usage)?;
    let is_for_exchanges = definition.contains_key("alternate-exchange");
    let default = if is_for_exchanges { "all" } else { "queues" };
    let body = Policy {
        pattern: args.pattern,
        apply_to: args.apply_to.unwrap_or_else(|| default.to_owned()),
        priority: args.priority,
        definition,
        ..Policy::default()
    };
    let policy = Remote::new(args.name, args.scope, before).await?;
    // This request comes first, because its error names a missing virtual host.
    let queues = format!(
        "/api/queues/{}?columns=name,{}",
        segment(&policy.vhost),
        policy.field()
    );
    let previous = policy.api.read(&queues).await?;
    let stored = format!(
        "/api/{}/{}",
        collection(policy.is_operator),
        segment(&policy.vhost)
    );
    let stored: Vec<Policy> = decode(&policy.api.read(&stored).await?)?;
    if let Some(old) = stored
        .iter()
        .find(|it| it.name == policy.name && it.queue_types.is_some())
    {
        note(format_args!(
            "this replaces a policy for {} with one for {}; --apply-to selects a queue type",
            report::objects(old),
            body.apply_to
        ));
    }
    if args.dry_run {
        return policy.dry_run("set", &json!(body)).await;
    }
    policy.api.put(&policy.path(), &body).await?;
    let status = policy.status().await?;
    policy.print(&status)?;
    for line in report::replaced(&decode(&status)?, &previous, policy.field()) {
        note(format_args!("{line}"));
    }
    Ok(())
}

async fn list(args: ListArgs, before: TargetArgs) -> Result<(), Failure> {
    let mut target = args.target.or(before);
    let vhost = target.take_vhost().map(|it| format!("/{}", segment(&it)));
    let api = target.http()?;
    let mut rows = Vec::new();
    let columns = [
        "POLICY",
        "VHOST",
        "PATTERN",
        "APPLIES TO",
        "PRIORITY",
        "DEFINITION",
    ];
    let mut table = Table::new(&columns, &[]);
    for is_operator in [false, true].into_iter().filter(|it| *it || !args.operator) {
        let path = format!(
            "/api/{}{}",
            collection(is_operator),
            vhost.as_deref().unwrap_or("")
        );
        for mut row in decode::<Vec<Value>>(&api.read(&path).await?)? {
            let it: Policy = decode(&row)?;
            let mark = if is_operator { " (operator)" } else { "" };
            let objects = report::objects(&it);
            table.row([
                format!("{}{mark}", it.name),
                it.vhost.unwrap_or_default(),
                it.pattern,
                objects,
                it.priority.to_string(),
                Value::Object(it.definition).to_string(),
            ]);
            if let Some(fields) = row.as_object_mut() {
                fields.insert("operator".to_owned(), is_operator.into());
            }
            rows.push(row);
        }
    }
    let mut out = Output::new();
    if target.json {
        out.document(&rows.into())?;
    } else {
        out.table(&table)?;
    }
    out.flush()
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
    async fn new(name: String, scope: ScopeArgs, before: TargetArgs) -> Result<Self, Failure> {
        let mut target = scope.target.or(before);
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

    /// The caller has found the objects in the path, so a 404 means that the route is missing.
    async fn dry_run(mut self, action: &str, body: &Value) -> Result<(), Failure> {
        self.api.timeout = DRY_RUN_TIMEOUT;
        let path = format!("{}/dry-run/{action}", self.status_path());
        let answer = match self.api.ask(&path, body).await {
            Err(Failure::NotFound(_)) => {
                let text = "this broker has no dry run for policies, and nothing was changed; \
                            upgrade it to 0.1.2 or later";
                return Err(Failure::Refused(text.to_owned()));
            }
            answer => answer?,
        };
        let mut out = Output::new();
        if self.is_json {
            out.document(&answer)?;
        } else {
            out.line("dry run: nothing was changed")?;
            losses::print(&mut out, &decode(&answer)?)?;
        }
        out.flush()
    }

    fn print(&self, status: &Value) -> Result<(), Failure> {
        let mut out = Output::new();
        if self.is_json {
            out.document(status)?;
            return out.flush();
        }
        let status: PolicyStatus = decode(status)?;
        for (label, value) in report::rows(&status, &self.field().replace('_', " ")) {
            out.line(format_args!("{label:<17}{value}"))?;
        }
        out.flush()
    }

    async fn clear(&self) -> Result<(), Failure> {
        // Unlike RabbitMQ's 404, this request's error names what is missing.
        let status: PolicyStatus = decode(&self.status().await?)?;
        self.api.delete(&self.path()).await?;
        let queues: Vec<_> = status.queues.iter().map(|it| &it.name).collect();
        let document =
            json!({"name": self.name, "vhost": self.vhost, "deleted": true, "queues": queues});
        let mut sentence = format!("deleted {} {}", self.field().replace('_', " "), self.name);
        if let Some(names) = report::names(queues) {
            sentence = format!("{sentence}, which applied to {names}");
        }
        done(self.is_json, &document, &sentence)
    }
}
