//! A member's lifecycle (joining, joined or stopped), and the packets that each stage accepts.

use std::sync::Arc;

use bytes::Bytes;
use tanda_consensus::ReadId;
use tanda_forward::Multiplexer;
use tanda_model::{Millis, NodeId, OwnState};
use tanda_node::{BackgroundJob, BackgroundOutcome, Base, Follower};
use tanda_wal::Disk;

use crate::MemberConfig;
use crate::fitness::Observation;
use crate::groups::MetaLink;
use crate::leases::routes::RouteNotice;
use crate::member::peer_end::PeerEnd;
use crate::member::role::Role;
use crate::member::stop::Stop;
use crate::membership::configuration::{is_plain, is_valid_info};
use crate::membership::joining::{Joined, Joining};
use crate::membership::{Cx, GroupMembership, rise};
use crate::network::packet::{Applicant, Body, Envelope};

/// A member stops if only nodes of another cluster have answered it for this long after its start.
const OTHER_CLUSTER_MS: u64 = 3_000;

pub(crate) enum Stage<D: Disk> {
    Joining(Joining),
    Member(Box<GroupMembership<D>>),
    /// The member has stopped for this reason.
    Stopped(Stop),
}

/// The other state of the member that handling a packet needs.
pub(crate) struct PacketContext<'a> {
    pub(crate) multiplexer: &'a mut Multiplexer,
    /// Only in a data group.
    pub(crate) meta_link: Option<&'a MetaLink>,
    pub(crate) started_at: Millis,
    pub(crate) has_backup: bool,
}

impl<D: Disk> Stage<D> {
    pub(crate) fn of(cx: &mut Cx<'_, D>) -> Self {
        let Some(entries) = cx.role.entries() else {
            let has_data = cx
                .role
                .follower()
                .is_some_and(Follower::has_single_node_data);
            return Self::Joining(Joining::new(has_data));
        };
        match GroupMembership::new(cx.now, cx.config, entries) {
            Ok(it) => {
                (cx.out.cluster_id, cx.out.from) = (it.configuration.cluster_id, it.id);
                Self::Member(Box::new(it))
            }
            Err(problem) => Self::Stopped(problem),
        }
    }

    pub(crate) fn membership(&self) -> Option<&GroupMembership<D>> {
        if let Self::Member(it) = self {
            Some(it)
        } else {
            None
        }
    }

    pub(crate) fn membership_mut(&mut self) -> Option<&mut GroupMembership<D>> {
        if let Self::Member(it) = self {
            Some(it)
        } else {
            None
        }
    }

    /// Why the member has stopped, if it has.
    pub(crate) const fn stop(&self) -> Option<&Stop> {
        if let Self::Stopped(stop) = self {
            Some(stop)
        } else {
            None
        }
    }

    pub(crate) const fn is_removed(&self) -> bool {
        matches!(self, Self::Stopped(Stop::Removed))
    }

    /// The state to publish while the node is joining or has stopped.
    pub(crate) fn own_state(&self, config: &MemberConfig) -> OwnState {
        match self {
            Self::Joining(it) => OwnState::Joining(it.describe(config)),
            Self::Member(_) => OwnState::CatchingUp,
            Self::Stopped(stop) => OwnState::Stopped(stop.text().to_owned()),
        }
    }

    /// Runs one pass. Returns whether it has more work at once, and whether it was a tick.
    pub(crate) fn run(&mut self, cx: &mut Cx<'_, D>, disk: &Arc<D>) -> (bool, bool) {
        let result = match self {
            Self::Joining(it) => {
                // The store does not run: a snapshot would make an empty directory look used.
                let joined = it.run(cx.now, cx.config, cx.out);
                Ok((self.on_joined(cx, joined), true))
            }
            Self::Member(it) => {
                begin_reopening(it, cx, disk);
                it.run(cx)
            }
            Self::Stopped(_) => Ok((false, false)),
        };
        self.stop_on(cx, result).unwrap_or((false, true))
    }

    /// Calls [`GroupMembership::synchronize`] after a flush.
    pub(crate) fn synchronize(&mut self, cx: &mut Cx<'_, D>) {
        let result = self
            .membership_mut()
            .map_or(Ok(()), |it| it.synchronize(cx));
        self.stop_on(cx, result);
    }

    pub(crate) fn on_peer_ended(
        &mut self,
        cx: &mut Cx<'_, D>,
        end: &PeerEnd,
        context: PacketContext<'_>,
    ) {
        if let Some(it) = self.membership_mut() {
            end.apply(it, cx, context);
        }
    }

    pub(crate) fn on_background(&mut self, cx: &mut Cx<'_, D>, outcome: BackgroundOutcome<D>) {
        if cx.role.store().is_some() {
            return cx.role.on_background(cx.now, outcome);
        }
        let result = match (outcome.into_reopened(), self.membership_mut()) {
            (Some(Ok(follower)), Some(it)) => {
                *cx.role = Role::Follower(Box::new(follower));
                it.restart(cx)
            }
            (Some(Err(error)), Some(_)) => {
                Err(format!("this node cannot reopen its log: {error}").into())
            }
            (None, _) | (_, None) => Ok(()),
        };
        self.stop_on(cx, result);
    }

    pub(crate) fn on_packet(
        &mut self,
        cx: &mut Cx<'_, D>,
        bytes: &Bytes,
        context: PacketContext<'_>,
    ) {
        let Some((envelope, rest)) = Envelope::decode(bytes) else {
            return cx.out.note(
                "another node sent an invalid packet; run one release on all nodes".to_owned(),
            );
        };
        match self {
            Self::Joining(it) => {
                let joined = it.on_packet(envelope.body, cx.config, cx.out);
                self.on_joined(cx, joined);
            }
            Self::Member(it) => {
                let result =
                    receive(it, cx, envelope, rest, context).and_then(|()| it.synchronize(cx));
                self.stop_on(cx, result);
            }
            Self::Stopped(_) => {}
        }
    }

    /// Returns whether the stage changed.
    fn on_joined(&mut self, cx: &mut Cx<'_, D>, joined: Option<Joined>) -> bool {
        let (Some(joined), Some(follower)) = (joined, cx.role.follower_mut()) else {
            return false;
        };
        match joined {
            Joined::Founded(configuration) => follower.found(configuration.encode()),
            Joined::Admitted(configuration) => follower.begin_install(Base {
                configuration: configuration.encode().into(),
                ..Base::default()
            }),
            Joined::Refused(problem) => {
                *self = Self::Stopped(problem.into());
                return true;
            }
        }
        *self = Self::of(cx);
        true
    }

    pub(crate) fn stop_on<T>(&mut self, cx: &mut Cx<'_, D>, result: Result<T, Stop>) -> Option<T> {
        let problem = match result {
            Ok(value) => return Some(value),
            Err(problem) => problem,
        };
        *self = Self::Stopped(problem);
        *cx.role = match cx.role.take() {
            Role::Leader(it) => Role::Follower(Box::new(Follower::deposed(it.node))),
            other @ (Role::Follower(_) | Role::Closed(_)) => other,
        };
        None
    }
}

/// Reopens a deposed leader's log as a follower, once its writes and any leadership transfer have
/// finished. Recovery can be slow, so it runs in the background while the node serves its clients.
fn begin_reopening<D: Disk>(it: &mut GroupMembership<D>, cx: &mut Cx<'_, D>, disk: &Arc<D>) {
    let is_done =
        |it: &Follower<D>| it.is_deposed() && it.is_idle() && it.store().undurable_bytes() == 0;
    if cx.role.follower().is_some_and(is_done) && !it.group().is_leader() && !it.is_leaving {
        drop(cx.role.take());
        let (disk, config) = (Arc::clone(disk), cx.config.node.clone());
        it.reopening = Some(BackgroundJob::reopen(disk, config, cx.now));
    }
}

/// Warns about a node of another cluster. Fails if that node is in `cluster.join` and no peer of
/// this cluster has answered since the start.
fn on_other_cluster<D: Disk>(
    it: &GroupMembership<D>,
    cx: &mut Cx<'_, D>,
    (address, cluster_id): (&str, u128),
    started_at: Millis,
) -> Result<(), String> {
    let problem = other_cluster(address, cluster_id, it);
    if !it.peers.has_heard_any()
        && started_at.after_ms(OTHER_CLUSTER_MS) <= cx.now
        && cx.config.join.iter().any(|it| it == address)
    {
        return Err(problem);
    }
    cx.out.note(problem);
    Ok(())
}

#[expect(clippy::too_many_lines, reason = "the match lists every packet")]
fn receive<D: Disk>(
    it: &mut GroupMembership<D>,
    cx: &mut Cx<'_, D>,
    envelope: Envelope,
    rest: Bytes,
    context: PacketContext<'_>,
) -> Result<(), Stop> {
    let (cluster_id, from, to) = (envelope.cluster_id, envelope.from, envelope.to);
    if rise::must_ignore(it, cx, from, &envelope.body) {
        return Ok(());
    }
    let is_own_cluster = cluster_id == it.configuration.cluster_id;
    let is_for_us =
        is_own_cluster && [it.id, NodeId(0)].contains(&to) && ![it.id, NodeId(0)].contains(&from);
    let is_member = is_for_us && !it.configuration.was_removed(from);
    let is_peer = is_member && it.peers.get(from).is_some();
    let may_forward = context.meta_link.map_or_else(
        || is_member && it.configuration.nodes.contains_key(&from),
        |it| it.admits(cluster_id, from) && to == it.host,
    );
    match envelope.body {
        Body::Join(applicant) if is_valid_info(&applicant.info) => {
            answer_applicant(it, cx, *applicant)
        }
        Body::Status(status) if is_valid_info(&status.info) && is_member => {
            // A node can restart so soon that the links never find its listener closed.
            if let Some(end) = it.on_status(cx.now, from, *status)
                && context.meta_link.is_none()
            {
                end.apply_to_node(it, cx, context);
            }
        }
        Body::Status(status) if is_valid_info(&status.info) && is_for_us => {
            let address = status.info.address.as_str();
            cx.out.send((from, address.into()), Body::Removed, &[]);
        }
        Body::Status(status) if is_valid_info(&status.info) && !is_own_cluster => {
            answer_other_cluster(it, cx, &status.info.address, cluster_id);
        }
        Body::OtherCluster(address) if !is_own_cluster && is_plain(&address) => {
            on_other_cluster(it, cx, (&address, cluster_id), context.started_at)?;
        }
        Body::Removed if is_for_us && to == it.id => return Err(Stop::Removed),
        Body::Raft(message) if is_member => it.on_raft(cx, from, &message, rest),
        Body::Digest(id, digest) if is_member && it.group().leader() == Some(from.0) => {
            it.lease.on_digest(id, digest);
        }
        Body::Heard(nodes) if is_peer => it.fitness.reachability.on_report(from, nodes),
        Body::Timings(report) if is_peer => it.fitness.timings.on_report(cx.now, from, report),
        Body::Fitness(report, ms) if is_peer => {
            it.fitness.reports.on_report(cx.now, from, report, ms)
        }
        Body::LinkProbe if is_peer => it.fitness.links.on_probe(from),
        Body::Graces(term, graces) if is_member => it.graces = Some((term, graces)),
        Body::Routes(id, notice) if is_member => on_routes(it, cx, from, id, notice),
        Body::RoutesSeen(revision) if is_member => it.peers.on_routes_seen(from, revision),
        Body::Transfer(transfer) if is_member => {
            observe_part(it, cx, from, rest.len());
            it.on_transfer(cx, from, transfer, rest, !context.has_backup);
        }
        Body::Upstream(upstream) if may_forward => {
            let leadership = cx.role.leadership_mut();
            if leadership.is_some_and(|it| it.gateway.on_upstream(cx.now, from, upstream)) {
                it.fitness
                    .observe(cx.now, Observation::Gap { from }, cx.out);
            }
        }
        Body::Downstream(group, downstream) if is_member => {
            if (context.multiplexer).on_downstream(cx.now, (group, from), downstream) {
                it.fitness
                    .observe(cx.now, Observation::Gap { from }, cx.out);
            }
        }
        Body::Raft(_)
        | Body::Status(_)
        | Body::Upstream(_)
        | Body::Downstream(..)
        | Body::Transfer(_)
        | Body::Join(_)
        | Body::NoCluster(_)
        | Body::NotYet(_)
        | Body::Welcome(_)
        | Body::Removed
        | Body::Digest(..)
        | Body::OtherVersion(_)
        | Body::Heard(_)
        | Body::Graces(..)
        | Body::Routes(..)
        | Body::RoutesSeen(_)
        | Body::Timings(_)
        | Body::Fitness(..)
        | Body::LinkProbe
        | Body::OtherCluster(_) => {}
    }
    Ok(())
}

fn observe_part<D: Disk>(
    it: &mut GroupMembership<D>,
    cx: &mut Cx<'_, D>,
    from: NodeId,
    bytes: usize,
) {
    let from = it.configuration.host_of(from);
    it.fitness
        .observe(cx.now, Observation::SnapshotPart { from, bytes }, cx.out);
}

fn answer_other_cluster<D: Disk>(
    it: &GroupMembership<D>,
    cx: &mut Cx<'_, D>,
    address: &str,
    cluster_id: u128,
) {
    cx.out.note(other_cluster(address, cluster_id, it));
    let own = cx.config.info.address.clone();
    cx.out.send_to_address(address, Body::OtherCluster(own));
}

fn on_routes<D: Disk>(
    it: &mut GroupMembership<D>,
    cx: &mut Cx<'_, D>,
    from: NodeId,
    id: Option<ReadId>,
    notice: RouteNotice,
) {
    if id.is_none() {
        it.peers
            .send(cx.out, from, Body::RoutesSeen(notice.revision));
    }
    let asked_at = id.and_then(|id| it.lease.asked_at(cx.now, id));
    it.route_lease.on_notice(notice, asked_at);
}

/// Answers a request to join. A leader also queues the applicant for admission.
fn answer_applicant<D: Disk>(it: &GroupMembership<D>, cx: &mut Cx<'_, D>, applicant: Applicant) {
    let address = applicant.info.address.clone();
    if !applicant.info.supports(it.configuration.version) {
        let answer = Body::OtherVersion(it.configuration.version);
        return cx.out.send_to_address(&address, answer);
    }
    if it.configuration.id_of(applicant.instance).is_some() {
        return cx
            .out
            .send_to_address(&address, Body::Welcome(it.configuration.clone()));
    }
    let leader = it
        .group()
        .leader()
        .and_then(|id| it.configuration.nodes.get(&NodeId(id)));
    cx.out.send_to_address(
        &address,
        Body::NotYet(leader.map(|node| node.info.address.clone())),
    );
    if let Some(leadership) = cx.role.leadership_mut().filter(|_| !applicant.has_data) {
        leadership.changes.on_applicant(applicant);
    }
}

fn other_cluster<D: Disk>(address: &str, cluster_id: u128, it: &GroupMembership<D>) -> String {
    format!(
        "the node at {address} belongs to cluster {cluster_id:032x}, and this node to cluster \
         {:032x}; correct --cluster-join, or delete the data directory of the node that should \
         join the other",
        it.configuration.cluster_id
    )
}
