//! A node that belongs to no cluster yet.

use std::collections::BTreeSet;
use std::sync::Arc;

use tanda_model::Millis;
use tanda_node::Node;
use tanda_wal::Disk;

use crate::membership::configuration::{
    ClusterConfiguration, check_version, is_plain, is_valid_info,
};
use crate::membership::rise::admission_problem;
use crate::network::packet::{Applicant, Body, Outbox};
use crate::{MemberConfig, OpenError};

const ASK_MS: u64 = 100;

/// The error of a node that would have to discard its data to join.
pub(crate) const HAS_DATA: &str = "the data directory holds a single node's data, which joining a \
    cluster would discard; join with an empty directory, or found a new cluster from this one with \
    --cluster-init";

pub(crate) struct Joining {
    has_data: bool,
    ask_at: Millis,
    /// The nodes in `join` that have no cluster and will let this node found one.
    yielding: BTreeSet<String>,
    /// `Some` once a cluster is known to exist. The inner value is its leader's address.
    found: Option<Option<String>>,
}

/// How joining ends.
pub(crate) enum Joined {
    Founded(ClusterConfiguration),
    Admitted(ClusterConfiguration),
    Refused(String),
}

impl Joining {
    pub(crate) const fn new(has_data: bool) -> Self {
        Self {
            has_data,
            ask_at: Millis(0),
            yielding: BTreeSet::new(),
            found: None,
        }
    }

    pub(crate) const fn next_deadline(&self) -> Millis {
        self.ask_at
    }

    pub(crate) fn run(
        &mut self,
        now: Millis,
        config: &MemberConfig,
        out: &mut Outbox,
    ) -> Option<Joined> {
        let may_found = config.init && !config.has_belonged;
        if may_found && self.found.is_none() && self.awaited(config).next().is_none() {
            let mut configuration =
                ClusterConfiguration::of_founder(config.instance(), config.info.clone());
            configuration.version = config.implied_version.unwrap_or(configuration.version);
            return Some(Joined::Founded(configuration));
        }
        if self.ask_at <= now {
            self.ask_at = now.after_ms(ASK_MS);
            let leader = self
                .found
                .iter()
                .flatten()
                .filter(|it| !config.join.contains(it));
            for address in config.join.iter().chain(leader) {
                out.send_to_address(address, Body::Join(self.applicant(config, address)));
            }
        }
        None
    }

    pub(crate) fn on_packet(
        &mut self,
        body: Body,
        config: &MemberConfig,
        out: &mut Outbox,
    ) -> Option<Joined> {
        match body {
            Body::Join(other) if is_valid_info(&other.info) && !config.has_belonged => {
                let answer = Body::NoCluster(self.applicant(config, &other.dialled));
                out.send_to_address(&other.info.address, answer);
            }
            Body::NoCluster(other) if config.join.contains(&other.dialled) => {
                // If several nodes may found the cluster, one with data wins, then the lowest
                // instance ID.
                let own = (!self.has_data, config.instance());
                if !other.may_found || own <= (!other.has_data, other.instance) {
                    self.yielding.insert(other.dialled);
                }
            }
            Body::NotYet(_) if self.has_data => return Some(Joined::Refused(HAS_DATA.to_owned())),
            Body::NotYet(Some(leader)) if !is_plain(&leader) => {}
            Body::NotYet(leader) => self.found = Some(leader.or_else(|| self.found.take()?)),
            Body::Welcome(configuration) if configuration.is_valid() && !self.has_data => {
                configuration.id_of(config.instance())?;
                let is_old = config.group().is_meta() && configuration.raised().is_some();
                return Some(match is_old {
                    true => Joined::Refused(admission_problem(configuration.version)),
                    false => Joined::Admitted(configuration),
                });
            }
            Body::OtherVersion(version) => {
                return check_version(&config.info, version)
                    .err()
                    .map(Joined::Refused);
            }
            Body::Raft(_)
            | Body::Status(_)
            | Body::Upstream(_)
            | Body::Downstream(..)
            | Body::Transfer(_)
            | Body::Join(_)
            | Body::NoCluster(_)
            | Body::Welcome(_)
            | Body::Removed
            | Body::Digest(..)
            | Body::Heard(_)
            | Body::Graces(..)
            | Body::Routes(..)
            | Body::RoutesSeen(_)
            | Body::Timings(_)
            | Body::Fitness(..)
            | Body::LinkProbe
            | Body::OtherCluster(_) => {}
        }
        None
    }

    /// Describes for the operator what the node is waiting for.
    pub(crate) fn describe(&self, config: &MemberConfig) -> String {
        let list = |all: Vec<&str>| all.join(", ");
        match &self.found {
            Some(Some(leader)) => format!("waiting for the leader at {leader} to admit this node"),
            Some(None) => {
                "waiting for the cluster to elect a leader, which admits this node".to_owned()
            }
            None if config.has_belonged => format!(
                "this node has lost its data, and waits for its cluster at {}",
                list(config.join.iter().map(String::as_str).collect())
            ),
            None if config.init && self.awaited(config).next().is_none() => {
                "founding a new cluster".to_owned()
            }
            None if config.init => format!(
                "waiting for {} to say whether a cluster exists, or to found one",
                list(self.awaited(config).collect())
            ),
            None => format!(
                "waiting for a cluster at {}; start one node with --cluster-init",
                list(config.join.iter().map(String::as_str).collect())
            ),
        }
    }

    fn awaited<'a>(&'a self, config: &'a MemberConfig) -> impl Iterator<Item = &'a str> {
        let others = config.join.iter().filter(|it| **it != config.info.address);
        others
            .filter(|it| !self.yielding.contains(*it))
            .map(String::as_str)
    }

    fn applicant(&self, config: &MemberConfig, dialled: &str) -> Box<Applicant> {
        Box::new(Applicant {
            instance: config.instance(),
            info: config.info.clone(),
            may_found: config.init,
            has_data: self.has_data,
            dialled: dialled.to_owned(),
        })
    }
}

/// Opens the directory once as a single node before converting it to a cluster member. Only a
/// single node's recovery deletes transient queues and moves the delivery journal into the log.
pub(crate) fn recover_single_node<D: Disk>(
    disk: &Arc<D>,
    config: &MemberConfig,
    now: Millis,
) -> Result<(), OpenError> {
    let mut node = Node::open(Arc::clone(disk), config.node.clone(), now)?;
    while let Some(job) = node.take_flush() {
        node.on_flushed(now, job.run());
    }
    let store = node.store();
    let is_waiting = store.undurable_bytes() > 0;
    let problem = store.failed().map(str::to_owned);
    let problem = problem.or_else(|| store.storage_problem().filter(|_| is_waiting));
    problem.map_or(Ok(()), |it| {
        Err(OpenError::Refused(format!(
            "the log cannot be converted: {it}; repair the disk and start again"
        )))
    })
}
