//! `tanda migrate`: moves the definitions and messages of another broker to Tanda (ADR 23).
//!
//! ```text
//! source ─ AMQP deliveries ─► Pass ─ batches over HTTP ─► Tanda
//!        ◄─────── basic.ack ─      ◄─ the stored count ─
//! ```

mod api;
mod batch;
mod delay;
mod drain;
mod error;
mod migration;
mod pass;
mod plan;
mod refusals;
mod renewals;
mod retry;
mod routes;
mod seen;
mod sink;
mod source;
mod status;
mod summary;
mod tenants;
mod transfer;

use std::{
    rc::Rc,
    time::{Duration, Instant},
};

use clap::Args;
use serde_json::json;
use tokio::task::LocalSet;

use self::{
    api::Api,
    migration::Migration,
    plan::{Plan, PlanArgs},
    refusals::Refusals,
    renewals::Renewals,
    retry::Retries,
    source::{Source, SourceArgs},
    summary::Summary,
    transfer::Context,
};
use crate::{
    connect::Target,
    failure::Failure,
    input::{ConfirmArgs, StopSignals},
    output::Output,
    text::note,
};

#[derive(Args, Debug)]
pub(crate) struct MigrateArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// Report what works, what behaves differently and what cannot move, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Move the messages of all queues, compare the counts and exit. Without it, the command runs
    /// until Ctrl-C, and moves a queue's messages once all its consumers are on Tanda
    #[arg(long)]
    finish: bool,
    /// Unacknowledged messages per queue, which is the most that a failure duplicates
    #[arg(long, value_name = "N", default_value_t = 2000)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=16_000))]
    window: u16,
    /// Fail when a broker has been unavailable for this long
    #[arg(long, value_name = "DURATION", default_value = "5min")]
    #[arg(value_parser = tanda_text::parse_duration)]
    timeout: Duration,
    /// Read a stopped queue again. A refusal counts against its first message's delivery limit
    #[arg(long)]
    retry: bool,
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(crate) async fn run(args: MigrateArgs, mut target: Target) -> Result<(), Failure> {
    let (vhost, is_json) = (target.take_vhost(), target.json);
    let (address, http) = (args.source.resolve()?, target.http()?);
    http.check_broker().await?;
    let tanda = Rc::new(Api::of_target(http.clone(), vhost.clone()));
    let overview = tanda.read("/api/overview").await?;
    let source = Source::open(address, Rc::clone(&tanda), vhost).await?;
    let plan = Plan::prepare(args.plan, &source, &tanda, &overview, http).await?;
    let mut out = Output::new();
    if !is_json {
        plan.report.print(&mut out)?;
    } else if !args.dry_run {
        plan.report.print(&mut Output::stderr())?;
    }
    if args.dry_run {
        let sentence = "dry run: nothing was changed";
        return crate::output::done(is_json, &json!(plan.report), sentence);
    }
    plan.check_compatibility()?;
    let question = "Import the definitions, and move messages out of the source?";
    args.confirm.ask("migrate", question)?;
    let drain = Rc::clone(&plan.drain);
    let (mut report, refused_definitions) = plan.import(&tanda).await?;
    let context = Rc::new(Context {
        refused_definitions,
        drain,
        started_at: Instant::now(),
        refusals: Refusals::load(Rc::clone(&tanda), args.retry).await?,
        renewals: Renewals::default(),
        retries: Retries::new(args.timeout),
        source,
        tanda,
        window: args.window,
        is_finishing: args.finish,
    });
    let summary = Box::pin(LocalSet::new().run_until(move_messages(&context))).await?;
    let changes = plan::update_changes(&mut report, &context.source, &context.tanda).await;
    if is_json {
        out.document(&json!({"report": report, "queues": summary.queues}))?;
    } else {
        for change in changes {
            out.line(format_args!("at the source during this run: {change}"))?;
        }
        summary.print(&mut out)?;
    }
    out.flush()?;
    summary.result()?;
    if args.finish {
        context.refused_definitions.result()?;
    }
    Ok(())
}

async fn move_messages(context: &Rc<Context>) -> Result<Summary, Failure> {
    let mut signals = StopSignals::listen()?;
    let interrupted = async {
        signals.arrived().await;
        note("stopping after the messages in flight; press Ctrl-C again to stop at once");
        context.retries.stop();
        signals.arrived().await;
    };
    let work = async {
        let summary = Migration::new(Rc::clone(context)).run().await;
        context.source.close().await;
        summary
    };
    tokio::select! {
        summary = work => Ok(summary?),
        never = context.renewals.run(&context.tanda) => match never {},
        () = interrupted => {
            Err(Failure::Refused("interrupted; repeat the command to continue".to_owned()))
        }
    }
}
