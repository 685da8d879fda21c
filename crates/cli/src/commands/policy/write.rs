//! `tanda policy create`, `update` and `set`.

use clap::Args;
use serde_json::{Value, json};
use tanda_api::policy::{Policy, PolicyStatus};

use super::{Remote, ScopeArgs, collection, definition::DefinitionArgs, report};
use crate::{
    args::{
        settings::{Given, Setting, parse_name},
        verb::{Object, Verb},
    },
    connect::{Target, decode, queue_path, segment},
    failure::Failure,
    input::ConfirmArgs,
    resources::{effective_settings::Effective, losses},
    text::note,
};

/// Each check of a queue's settings is a request.
const CHECKED_QUEUES_MAX: usize = 50;

#[derive(Args, Debug)]
pub(crate) struct SetArgs {
    /// Policy name
    name: String,
    /// Regular expression, which may match anywhere in a name, like '^orders\.'
    pattern: String,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    /// Policy name
    name: String,
    /// Regular expression, which may match anywhere in a name, like '^orders\.'
    #[arg(long)]
    pattern: Option<String>,
    /// Remove these comma-separated keys; may be repeated
    #[arg(long, value_name = "KEY", value_delimiter = ',')]
    unset: Vec<String>,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Args, Debug)]
struct CommonArgs {
    #[command(flatten)]
    definition: DefinitionArgs,
    /// queues, classic_queues, quorum_queues, fila_queues, exchanges or all. Only with fila_queues
    /// does every key affect the type fila [default of a new policy: queues; all if it has
    /// alternate-exchange]
    #[arg(long, value_name = "OBJECTS")]
    apply_to: Option<String>,
    /// Of the policies that match a name, only the one with the highest priority applies [default
    /// of a new policy: 0]
    #[arg(long, allow_negative_numbers = true)]
    priority: Option<i64>,
    /// Report which queues would lose jobs, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    scope: ScopeArgs,
}

pub(super) async fn set(verb: Verb, args: SetArgs, target: Target) -> Result<(), Failure> {
    let (common, name) = (args.common, args.name.as_str());
    let definition = common.definition.build()?;
    if definition.is_empty() {
        let text = "the policy sets nothing: pass a JSON definition, or a flag such as \
                    --tenant-header or --max-length";
        return Err(Failure::Usage(text.to_owned()));
    }
    let is_for_exchanges = definition.contains_key("alternate-exchange");
    let default = if is_for_exchanges { "all" } else { "queues" };
    let body = Policy {
        pattern: args.pattern,
        apply_to: common.apply_to.unwrap_or_else(|| default.to_owned()),
        priority: common.priority.unwrap_or(0),
        definition,
        ..Policy::default()
    };
    let policy = Remote::new(name.to_owned(), common.scope, target).await?;
    let change = Change::begin(policy, common.dry_run).await?;
    let exists = async { Ok(change.stored.is_some()) };
    let object = Object::new("policy", name);
    if verb.proceeds(object, exists, change.policy.is_json).await? {
        change.apply(&body, common.confirm).await?;
    }
    Ok(())
}

pub(super) async fn update(args: UpdateArgs, target: Target) -> Result<(), Failure> {
    let (common, name) = (args.common, args.name.as_str());
    let keys = common.definition.build()?;
    let has_option =
        args.pattern.is_some() || common.apply_to.is_some() || common.priority.is_some();
    if keys.is_empty() && args.unset.is_empty() && !has_option {
        let text = "nothing to change: pass a key, --unset, --pattern, --apply-to or --priority";
        return Err(Failure::Usage(text.to_owned()));
    }
    let policy = Remote::new(name.to_owned(), common.scope, target).await?;
    let change = Change::begin(policy, common.dry_run).await?;
    let mut old = change
        .stored
        .clone()
        .ok_or_else(|| Object::new("policy", name).missing())?;
    for text in &args.unset {
        let setting = parse_name(text);
        let key = setting.as_ref().map_or(text.as_str(), |it| it.name());
        if keys.contains_key(key) {
            return Err(Failure::Usage(format!(
                "{key} is both set and unset; remove one"
            )));
        }
        if let (None, Err(problem)) = (old.definition.remove(key), setting) {
            return Err(Failure::Usage(format!("cannot unset {text:?}: {problem}")));
        }
    }
    old.definition.extend(keys);
    if old.definition.is_empty() {
        let text = "the policy would set nothing; remove it with `tanda policy delete`";
        return Err(Failure::Usage(text.to_owned()));
    }
    let body = Policy {
        pattern: args.pattern.unwrap_or(old.pattern),
        queue_types: old.queue_types.filter(|_| common.apply_to.is_none()),
        apply_to: common.apply_to.unwrap_or(old.apply_to),
        priority: common.priority.unwrap_or(old.priority),
        definition: old.definition,
        ..Policy::default()
    };
    change.apply(&body, common.confirm).await
}

/// A policy that is about to be written, with the state before.
struct Change {
    policy: Remote,
    is_dry_run: bool,
    stored: Option<Policy>,
    /// The queues of the virtual host with their policies.
    queues: Value,
}

impl Change {
    async fn begin(policy: Remote, is_dry_run: bool) -> Result<Self, Failure> {
        let vhost = segment(&policy.vhost);
        // This request comes first, because its error names a missing virtual host.
        let queues = format!("/api/queues/{vhost}?columns=name,{}", policy.field());
        let queues = policy.api.read(&queues).await?;
        let all = format!("/api/{}/{vhost}", collection(policy.is_operator));
        let all: Vec<Policy> = decode(&policy.api.read(&all).await?)?;
        let stored = all.into_iter().find(|it| it.name == policy.name);
        Ok(Self {
            policy,
            is_dry_run,
            stored,
            queues,
        })
    }

    async fn apply(self, body: &Policy, confirm: ConfirmArgs) -> Result<(), Failure> {
        let policy = self.policy;
        let fairness_key = |it: &Policy| it.definition.get(Setting::FairnessKey.name()).cloned();
        let has_new_key = fairness_key(body) != self.stored.as_ref().and_then(fairness_key);
        if let Some(old) = self.stored.filter(|it| it.queue_types != body.queue_types) {
            note(format_args!(
                "this replaces a policy for {} with one for {}; --apply-to selects a queue type",
                report::objects(&old),
                body.apply_to
            ));
        }
        if self.is_dry_run {
            return policy.dry_run("set", &json!(body)).await;
        }
        let found = policy
            .precheck("set", &json!(body))
            .confirm(confirm)
            .await?;
        policy.api.put(&policy.path(), body).await?;
        if has_new_key {
            losses::note_old_fairness_keys(found.queues.iter().map(|it| it.messages).sum());
        }
        let status = policy.status().await?;
        policy.print(&status)?;
        let status: PolicyStatus = decode(&status)?;
        report::replaced(&status, &self.queues, policy.field())
            .iter()
            .for_each(note);
        let sets = |it: Setting| body.definition.contains_key(it.name());
        let needs_target = sets(Setting::MaxAttempts) || sets(Setting::DeadLetterQueue);
        let has_needs = needs_target || sets(Setting::DedupKey);
        if has_needs || sets(Setting::RetryMax) {
            for queue in status.queues.iter().take(CHECKED_QUEUES_MAX) {
                let path = queue_path(Some(&policy.vhost), &queue.name);
                // The policy is stored by now, so a failed read does not fail the command.
                let Ok(settings) = Effective::read(&policy.api, &path).await else {
                    continue;
                };
                settings.warn_of_policy_cap();
                if needs_target {
                    settings.warn(&Given::new());
                } else if has_needs {
                    settings.warn_of_need(Setting::DedupKey);
                }
            }
        }
        Ok(())
    }
}
