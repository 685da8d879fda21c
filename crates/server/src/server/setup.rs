//! Writes what the configuration specifies, and then opens the gate for clients: the bootstrap key,
//! the first user, `fila.vhost`, `[[users]]` and `load_definitions`.
//!
//! Every step can be repeated, and all nodes of a cluster may run it at once.

use std::{future::pending, sync::Arc, time::Duration};

use tanda_management::definitions::{self, ConfiguredUsers};
use tanda_model::{ClusterView, Feature, OwnState, VhostId};
use tanda_runtime::{
    client::LocalClient,
    config::ConfiguredSecret,
    login::{
        keys::{self, BootstrapError},
        users::{self, Authenticator, GuestRules},
    },
};
use tokio::{sync::watch, time::sleep};

use super::{StartError, listeners::ListenerDeps};

/// How long a restarted node holds its clients for an election.
const QUORUM_WAIT: Duration = Duration::from_secs(3);

type View = watch::Receiver<Arc<ClusterView>>;

pub(super) struct Setup {
    deps: ListenerDeps,
    bootstrap_secret: Option<ConfiguredSecret>,
}

impl Setup {
    pub(super) const fn new(
        deps: ListenerDeps,
        bootstrap_secret: Option<ConfiguredSecret>,
    ) -> Self {
        Self {
            deps,
            bootstrap_secret,
        }
    }

    pub(super) async fn run(&self) -> Result<(), StartError> {
        let ListenerDeps {
            config,
            client,
            authenticator,
            ..
        } = &self.deps;
        if let Some(secret) = &self.bootstrap_secret {
            let created = keys::bootstrap(client, secret).await;
            created.map_err(StartError::Bootstrap)?;
        }
        let users = authenticator.newest().users;
        let failed_file = |problem| StartError::Definitions {
            path: config.load_definitions.clone().unwrap_or_default(),
            problem,
        };
        if !users.is_seeded() {
            let created = definitions::create_defined_guest(config, client).await;
            created.map_err(failed_file)?;
        }
        if !users::seed(client, &users, config.default_user.as_ref()).await {
            return Err(StartError::Bootstrap(BootstrapError::Storage));
        }
        self.init_guest_rules();
        let fila_vhost = definitions::ensure_vhost(&config.fila_vhost, client).await;
        let fila_vhost = fila_vhost.map_err(StartError::FilaVhost)?;
        let broker = definitions::Broker {
            client,
            authenticator,
        };
        let configured = ConfiguredUsers::read(&config.users).map_err(StartError::Users)?;
        let is_recorded = configured.apply(&users, broker).await;
        if !is_recorded.map_err(StartError::Users)? {
            let authenticator = Arc::clone(authenticator);
            tokio::spawn(record_once_finalized(
                configured,
                client.clone(),
                authenticator,
            ));
        }
        if let Some(path) = &config.load_definitions {
            let loaded = definitions::load_file(path, config, broker).await;
            loaded.map_err(failed_file)?;
        }
        self.advise();
        self.open(fila_vhost);
        Ok(())
    }

    /// Runs the setup once there is a quorum, and resumes it whenever the quorum returns.
    pub(super) async fn run_in_cluster(mut self, view: View) -> Result<(), StartError> {
        self.deps.client = self.deps.client.retrying();
        let is_restart = !matches!(view.borrow().own_state, OwnState::Joining(_));
        let setup = async {
            self.wait_for_turn(view.clone()).await;
            self.run().await
        };
        let fallback = async {
            if is_restart {
                self.open_without_quorum(view.clone()).await;
            }
            pending().await
        };
        tokio::select! {
            outcome = setup => outcome,
            never = fallback => never,
        }
    }

    /// Only the leader creates the first user, after its bootstrap key. A node with other options
    /// could otherwise create guest, or serve clients without credentials, before the founder does.
    async fn wait_for_turn(&self, mut view: View) {
        let mut principals = self.deps.shard.principals();
        loop {
            let is_seeded = principals.borrow_and_update().users.is_seeded();
            let now = Arc::clone(&view.borrow_and_update());
            if now.own_state == OwnState::Current
                && has_groups(&now, is_seeded)
                && (is_seeded || now.is_leader())
            {
                return;
            }
            tokio::select! {
                Ok(()) = view.changed() => {}
                Ok(()) = principals.changed() => {}
                else => pending().await,
            }
        }
    }

    /// Lets operators and clients see why the cluster is down, with this node's own users and keys.
    async fn open_without_quorum(&self, view: View) {
        let ListenerDeps {
            config,
            shard,
            authenticator,
            ..
        } = &self.deps;
        loop {
            sleep(QUORUM_WAIT).await;
            let is_stale = view.borrow().own_state == OwnState::Stale;
            if is_stale
                && authenticator.newest().users.is_seeded()
                && let Some(fila_vhost) = shard.find_vhost(&config.fila_vhost).await
            {
                return self.open(fila_vhost);
            }
        }
    }

    fn init_guest_rules(&self) {
        let ListenerDeps {
            config,
            authenticator,
            ..
        } = &self.deps;
        authenticator.init_guest_rules(|| GuestRules::of(config, &authenticator.newest().users));
    }

    /// Warns if clients need no credentials, or cannot get any.
    fn advise(&self) {
        let ListenerDeps {
            config,
            authenticator,
            clock,
            ..
        } = &self.deps;
        let (authentication, newest) = (authenticator.authentication(), authenticator.newest());
        keys::advise(config, authentication, &newest, clock.wall_now());
        let names = self.deps.addresses.iter().map(|(name, _)| *name);
        let warning = users::open_listeners_warning(config, authentication, &newest.users, names);
        if let Some(warning) = warning {
            tracing::warn!("{warning}");
        }
        let mut addresses = self.deps.addresses.iter();
        let is_public =
            addresses.any(|(name, it)| name.starts_with("amqp") && !it.ip().is_loopback());
        if is_public && authenticator.has_only_local_guest() {
            tracing::warn!(
                "guest is the only user, and cannot log in from other containers or machines. To \
                 admit guest, also on an existing volume, set RABBITMQ_DEFAULT_USER=guest and \
                 RABBITMQ_DEFAULT_PASS=guest; anyone who reaches the port is then an \
                 administrator. Otherwise, set them to another login for a new data directory, \
                 or run `tanda user create`"
            );
        }
    }

    fn open(&self, fila_vhost: VhostId) {
        if !self.deps.gate.is_open() {
            self.init_guest_rules();
            self.deps.shard.note_serving();
            self.deps.gate.open(fila_vhost);
        }
    }
}

/// Without this record, the next start could not tell which entries of `[[users]]` have changed.
async fn record_once_finalized(
    configured: ConfiguredUsers,
    client: LocalClient,
    authenticator: Arc<Authenticator>,
) {
    let Some(mut view) = client.cluster() else {
        return;
    };
    let finalized = view.wait_for(|it| Feature::AppliedUsers.is_in(it.version));
    if finalized.await.is_err() {
        return;
    }
    let broker = definitions::Broker {
        client: &client,
        authenticator: &authenticator,
    };
    if let Err(problem) = configured.record(broker).await {
        tracing::warn!(
            "cannot record [[users]]: {problem}; restart this node before you edit them"
        );
    }
}

/// Whether the setup and the first clients find their queues. A node of a running cluster does not
/// wait, because a group without a quorum must block no other.
fn has_groups(view: &ClusterView, is_seeded: bool) -> bool {
    let shards = view
        .nodes
        .iter()
        .map(|it| usize::from(it.info.shards))
        .sum::<usize>();
    let led = view.groups.iter().filter(|it| it.leader.is_some()).count();
    if view.nodes.len() == 1 {
        led >= shards
    } else {
        is_seeded || led >= shards.min(1)
    }
}
