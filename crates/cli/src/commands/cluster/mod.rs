//! `tanda cluster`: shows the nodes, drains or removes one, moves the leadership, and finalizes an
//! upgrade.

mod force_recover;
mod placement;
mod removal;
mod status;

use std::{
    io::{self, IsTerminal},
    time::{Duration, Instant},
};

use clap::{Args, Subcommand};
use hyper::Method;
use serde_json::json;
use tanda_api::cluster::{Cluster, Placement, RebalancingMode, SetRebalancing};
use tokio::time::{sleep, timeout};

use crate::{
    connect::{HttpClient, Target, decode, queue_path, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{Progress, done},
    text::note,
};

const PATH: &str = "/api/tanda/cluster";
const MOVE_POLL: Duration = Duration::from_millis(500);
/// Longer than the broker waits for a drain.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(360);

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the nodes, groups and queues as one node sees them; this needs no quorum.
    #[command(visible_alias = "status")]
    Show(StatusArgs),
    /// Move all leaders off a node and keep them away, before you stop the node.
    Drain(DrainArgs),
    /// Move a queue to a group that the given node leads.
    Move(MoveArgs),
    /// Allow or stop the automatic moves of queues, replicas and leaders between nodes.
    #[command(subcommand)]
    Rebalance(RebalanceCommand),
    /// Remove a node for good; it can rejoin only with an empty data directory.
    Remove(RemoveArgs),
    /// Raise the cluster version once all nodes are upgraded; they cannot be downgraded afterwards.
    Finalize(ConfirmArgs),
    /// Continue from one stopped node after a majority has lost its data; this may lose jobs.
    ForceRecover(force_recover::ForceRecoverArgs),
}

#[derive(Args, Debug)]
pub(crate) struct StatusArgs {
    /// List all queues, however many there are
    #[arg(long)]
    queues: bool,
}

#[derive(Args, Debug)]
pub(crate) struct DrainArgs {
    /// Node ID, as printed by `cluster status`
    node: u64,
    /// End the drain, so that the node may lead again
    #[arg(long)]
    cancel: bool,
}

#[derive(Args, Debug)]
pub(crate) struct MoveArgs {
    /// Queue name
    queue: String,
    /// Node ID, as printed by `cluster status`
    node: u64,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RebalanceCommand {
    /// Enable rebalancing.
    On,
    /// Disable rebalancing until it is enabled again.
    Off,
    /// Disable rebalancing for a time.
    Pause {
        /// Length of the pause, such as 30m
        #[arg(value_name = "DURATION", value_parser = crate::text::parse_ms)]
        duration_ms: u64,
    },
}

#[derive(Args, Debug)]
pub(crate) struct RemoveArgs {
    /// Node ID, as printed by `cluster status`
    node: u64,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(crate) async fn run(command: ClusterCommand, target: Target) -> Result<(), Failure> {
    match command {
        ClusterCommand::Show(args) => status::run(&target, args.queues).await,
        ClusterCommand::Drain(args) => drain(args, target).await,
        ClusterCommand::Move(args) => move_leader(args, target).await,
        ClusterCommand::Rebalance(command) => rebalance(command, target).await,
        ClusterCommand::ForceRecover(_) if target.has_login_or_vhost() => Err(Failure::Usage(
            "force-recover works on a data directory, and takes no --url, login or --vhost"
                .to_owned(),
        )),
        ClusterCommand::ForceRecover(args) => force_recover::run(&args, target.json),
        ClusterCommand::Remove(args) => remove(args, target).await,
        ClusterCommand::Finalize(args) => finalize(args, target).await,
    }
}

async fn drain(args: DrainArgs, target: Target) -> Result<(), Failure> {
    let node = args.node;
    let (mut api, path) = (target.http()?, format!("{PATH}/nodes/{node}/drain"));
    api.set_timeout(CHANGE_TIMEOUT);
    let sentence = if args.cancel {
        api.delete(&path).await?;
        format!("node {node} may lead again")
    } else {
        api.put(&path, &json!({})).await?;
        format!("drained node {node}; undo this with `tanda cluster drain {node} --cancel`")
    };
    let document = json!({"node": node, "draining": !args.cancel});
    done(target.json, &document, &sentence)
}

async fn move_leader(args: MoveArgs, mut target: Target) -> Result<(), Failure> {
    let node = args.node;
    let queue = queue_path(target.take_vhost().as_deref(), &args.queue);
    let mut api = target.http()?;
    // Only the broker knows the default virtual host.
    let found = api.read(&queue).await?;
    let vhost = found.get("vhost").and_then(|it| it.as_str());
    let vhost = vhost.unwrap_or("/");
    let path = format!(
        "{PATH}/queues/{}/{}/leader/{node}",
        segment(vhost),
        segment(&args.queue)
    );
    let body = json!({});
    // A copy takes as long as its queue needs.
    api.set_timeout(Duration::MAX);
    tokio::select! {
        result = api.put(&path, &body) => drop(result?),
        failure = follow_move(&api, vhost, &args.queue) => return Err(failure),
    }
    let sentence = format!("node {node} leads {}", args.queue);
    let document = json!({"queue": args.queue, "leader": node});
    done(target.json, &document, &sentence)
}

/// Shows the progress of a move. Returns only if the node has stopped answering.
async fn follow_move(api: &HttpClient, vhost: &str, queue: &str) -> Failure {
    let (path, mut progress) = (format!("{PATH}/queues"), Progress::new("copied"));
    let least = if io::stderr().is_terminal() {
        MOVE_POLL
    } else {
        CHANGE_TIMEOUT
    };
    let mut took = Duration::ZERO;
    loop {
        // The meta leader lists all queues for each poll.
        sleep(least.max(took * 20)).await;
        let began = Instant::now();
        let Ok(response) = timeout(CHANGE_TIMEOUT, api.read(&path)).await else {
            return Failure::Refused(
                "the node has stopped answering, and the move may continue; run `tanda cluster \
                 status` on another node"
                    .to_owned(),
            );
        };
        took = began.elapsed();
        let placement = response.ok().and_then(|it| decode::<Placement>(&it).ok());
        let mut queues = placement.unwrap_or_default().queues.into_iter();
        let found = queues.find(|it| it.vhost == vhost && it.name == queue);
        if let Some(it) = found.and_then(|it| it.move_progress) {
            progress.at(it.messages_copied, Some(it.messages));
        }
    }
}

async fn rebalance(command: RebalanceCommand, target: Target) -> Result<(), Failure> {
    let (mode, pause_ms) = match command {
        RebalanceCommand::On => (RebalancingMode::Enabled, None),
        RebalanceCommand::Off => (RebalancingMode::Disabled, None),
        RebalanceCommand::Pause { duration_ms } => (RebalancingMode::Paused, Some(duration_ms)),
    };
    let sentence = format!("rebalancing is {mode}");
    let body = SetRebalancing { mode, pause_ms };
    let path = format!("{PATH}/rebalancing");
    target.http()?.put(&path, &body).await?;
    done(target.json, &json!(body), &sentence)
}

async fn remove(args: RemoveArgs, target: Target) -> Result<(), Failure> {
    let node = args.node;
    let api = target.http()?;
    // The removal reports its own errors, and a node that has been removed answers nothing else.
    let cluster = api.read(PATH).await.and_then(|it| decode(&it));
    if let Some(warning) = cluster.ok().and_then(|it| removal::warning(&it, node)) {
        note(warning);
    }
    args.confirm.ask(
        &format!("remove node {node}"),
        &format!("Permanently remove node {node} from the cluster?"),
    )?;
    // Each request waits some seconds for the node's replicas to move.
    let mut announced = String::new();
    let path = format!("{PATH}/nodes/{node}");
    let request = || api.call_unless("retiring", Method::DELETE, &path, None);
    while request().await?.is_none() {
        // The node that answers may be the one that was just removed.
        let cluster = api.read(PATH).await.and_then(|it| decode(&it));
        if let Some(obstacle) = cluster.ok().and_then(|it| removal::obstacle(&it, node))
            && announced != obstacle
        {
            note(&obstacle);
            announced = obstacle;
        }
    }
    let document = json!({"node": node, "removed": true});
    done(target.json, &document, &format!("removed node {node}"))
}

async fn finalize(confirm: ConfirmArgs, target: Target) -> Result<(), Failure> {
    let api = target.http()?;
    let cluster: Cluster = decode(&api.read(PATH).await?)?;
    let version = cluster.newest_version();
    let sentence = if version > cluster.version {
        confirm.ask(
            "finalize the upgrade",
            &format!(
                "Raise the cluster to version {version}? Earlier releases then cannot run it."
            ),
        )?;
        api.put(&format!("{PATH}/version"), &json!({})).await?;
        format!("the cluster now runs version {version}")
    } else if cluster.clustered {
        format!("the cluster runs version {version} already")
    } else {
        "this broker is a single node, whose upgrades need no finalizing".to_owned()
    };
    done(target.json, &json!({"version": version}), &sentence)
}
