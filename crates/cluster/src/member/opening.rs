//! Recovers a member's data directory, and checks it against the settings.

use std::sync::Arc;

use tanda_model::Millis;
use tanda_node::{Follower, RecoveryProgress};
use tanda_wal::Disk;

use crate::MemberConfig;
use crate::groups::Hosting;
use crate::member::role::Role;
use crate::member::stage::Stage;
use crate::member::stop::{REMOVED, Stop};
use crate::membership::Cx;
use crate::membership::joining::{HAS_DATA, recover_single_node};
use crate::network::packet::Outbox;
use crate::view::published::PublishedState;

/// Why a member cannot start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The data directory cannot be recovered.
    #[error(transparent)]
    Node(#[from] tanda_node::OpenError),
    /// The data directory does not fit the settings, or cannot be converted. The text says why,
    /// and what to do.
    #[error("{0}")]
    Refused(String),
    /// The member's group has removed it.
    #[error("{REMOVED}")]
    Removed,
}

impl OpenError {
    /// Whether a replica's data is of no further use. Its group may have removed it just before the
    /// node stopped.
    #[must_use]
    pub fn is_useless(&self) -> bool {
        match self {
            Self::Node(error) => error.is_damage(),
            Self::Refused(_) => false,
            Self::Removed => true,
        }
    }
}

/// The state in which a member starts.
pub(crate) struct Opened<D: Disk> {
    pub(crate) role: Role<D>,
    pub(crate) stage: Stage<D>,
    pub(crate) out: Outbox,
    pub(crate) published: PublishedState,
}

impl<D: Disk> Opened<D> {
    pub(crate) fn recover(
        disk: &Arc<D>,
        config: &mut MemberConfig,
        now: Millis,
        progress: &mut dyn FnMut(RecoveryProgress),
    ) -> Result<Self, OpenError> {
        let has_groups = config.info.shards > 0;
        config.node.engine.has_groups = has_groups;
        config.node.engine.has_policy_leases = has_groups;
        let mut follower = Follower::open(Arc::clone(disk), config.node.clone(), now, progress)?;
        if follower.has_single_node_data() {
            if !config.init {
                return Err(OpenError::Refused(HAS_DATA.to_owned()));
            }
            drop(follower);
            recover_single_node(disk, config, now)?;
            follower = Follower::open(Arc::clone(disk), config.node.clone(), now, progress)?;
        }
        if follower.store().entries().is_none() && !config.init && config.join.is_empty() {
            let problem = "the data directory belongs to no cluster; pass --cluster-init to \
                found one, or --cluster-join with the address of a member";
            return Err(OpenError::Refused(problem.to_owned()));
        }
        let (mut role, mut out) = (Role::Follower(Box::new(follower)), Outbox::default());
        out.group = config.group();
        let mut published = PublishedState::default();
        if out.group.is_meta() {
            published.hosting = Hosting::new(&config.stored_groups);
        }
        let stage = Stage::of(&mut Cx {
            now,
            role: &mut role,
            config,
            out: &mut out,
            published: &published,
            plan: None,
        });
        if let Stage::Stopped(stop) = stage {
            return Err(match stop {
                Stop::Removed => OpenError::Removed,
                Stop::Failed(problem) => OpenError::Refused(problem),
            });
        }
        Ok(Self {
            role,
            stage,
            out,
            published,
        })
    }
}
