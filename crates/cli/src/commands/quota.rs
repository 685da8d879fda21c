//! `tanda quota`: limits what a virtual host, a user or an API key may use.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use hyper::Method;
use serde_json::{Value, json};
use tanda_api::quota::Quota;

use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    output::{Listing, Selection, cells, done},
};

const LIMITS: [&str; 5] = [
    "max-connections",
    "max-channels",
    "max-queues",
    "max-stored-bytes",
    "max-publish-rate",
];

#[derive(Debug, Subcommand)]
pub(crate) enum QuotaCommand {
    /// List all limits with their use.
    List(Selection),
    /// Show the use of a virtual host, user or API key, and its limits.
    Show(SubjectArgs),
    /// Set limits; those that are not given keep their value.
    #[command(visible_alias = "set")]
    Update(SetArgs),
    /// Remove limits.
    Delete(ClearArgs),
}

#[derive(Args, Debug)]
pub(crate) struct SubjectArgs {
    /// What the quota applies to
    #[arg(value_parser = ["vhost", "user", "key"])]
    kind: String,
    /// Name of the virtual host or user, or ID of the API key
    name: String,
}

#[derive(Args, Debug)]
pub(crate) struct SetArgs {
    /// Open connections
    #[arg(long, value_name = "N")]
    max_connections: Option<u64>,
    /// Open AMQP channels
    #[arg(long, value_name = "N")]
    max_channels: Option<u64>,
    /// Queues in the virtual host, or created by the user or key
    #[arg(long, value_name = "N")]
    max_queues: Option<u64>,
    /// Size of the jobs in those queues, like 10GiB
    #[arg(long, value_name = "SIZE", value_parser = tanda_text::parse_size)]
    max_stored_bytes: Option<u64>,
    /// Published jobs per second, over all connections
    #[arg(long, value_name = "N")]
    max_publish_rate: Option<u64>,
    #[command(flatten)]
    subject: SubjectArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ClearArgs {
    #[command(flatten)]
    subject: SubjectArgs,
    /// The limits to remove [default: all]
    #[arg(value_name = "LIMIT", value_parser = LIMITS)]
    limits: Vec<String>,
}

/// A limit's name, and its new value or `None` to remove it.
type Change = (String, Option<u64>);

pub(crate) async fn run(command: QuotaCommand, target: Target) -> Result<(), Failure> {
    let (subject, changes) = match command {
        QuotaCommand::List(selection) => return list(selection, target).await,
        QuotaCommand::Show(subject) => (subject, Vec::new()),
        QuotaCommand::Update(args) => {
            let changes = args.changes()?;
            (args.subject, changes)
        }
        QuotaCommand::Delete(ClearArgs { subject, limits }) => {
            let is_named = |name: &&str| limits.iter().any(|it| it.eq_ignore_ascii_case(name));
            let names = LIMITS
                .into_iter()
                .filter(|it| limits.is_empty() || is_named(it));
            (subject, names.map(|it| (it.to_owned(), None)).collect())
        }
    };
    let (api, kind) = (target.http()?, subject.kind.to_ascii_lowercase());
    let path = format!("/api/tanda/quotas/{kind}/{}", segment(&subject.name));
    let quota = if changes.is_empty() {
        api.read(&path).await?
    } else {
        let body = json!({ "limits": BTreeMap::from_iter(changes) });
        api.call(Method::PATCH, &path, Some(&body)).await?
    };
    if target.json {
        return done(true, &quota, "");
    }
    listing(vec![quota], |_| true)?.print(&Selection::default(), false)
}

impl SetArgs {
    fn changes(&self) -> Result<Vec<Change>, Failure> {
        let values = [
            self.max_connections,
            self.max_channels,
            self.max_queues,
            self.max_stored_bytes,
            self.max_publish_rate,
        ];
        if values.iter().all(Option::is_none) {
            let text = format!("nothing to set: pass one of --{}", LIMITS.join(", --"));
            return Err(Failure::Usage(text));
        }
        let given = LIMITS
            .into_iter()
            .zip(values)
            .filter(|(_, value)| value.is_some());
        Ok(given
            .map(|(name, value)| (name.to_owned(), value))
            .collect())
    }
}

async fn list(selection: Selection, target: Target) -> Result<(), Failure> {
    let quotas = decode(&target.http()?.read("/api/tanda/quotas").await?)?;
    listing(quotas, Option::is_some)?.print(&selection, target.json)
}

/// Has a row for each limit whose value `is_shown` accepts.
fn listing(quotas: Vec<Value>, is_shown: fn(&Option<u64>) -> bool) -> Result<Listing, Failure> {
    let mut listing = Listing::new(&["KIND", "NAME", "LIMIT"], &["VALUE", "USED", "REFUSALS"]);
    for object in quotas {
        let quota: Quota = decode(&object)?;
        let rows = quota
            .limits
            .iter()
            .filter(|it| is_shown(&it.limit))
            .map(|it| {
                let texts = [quota.kind.to_string(), quota.name.clone(), it.name.clone()];
                cells(texts, [it.limit, it.used, Some(it.refusals)])
            });
        listing.add_rows(object, rows);
    }
    Ok(listing)
}
