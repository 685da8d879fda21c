//! Finds the connections of consumers, which the engine knows only by their IDs.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use tanda_model::{ConnId, manage::consumers::ConsumerInfo};
use tanda_runtime::registry::{Entry, Snapshot};

use super::{
    connection_names::Names,
    connection_selection::{Access, Owner},
};
use crate::http::peers::{Call, Missing, Nodes};
use crate::http::principal::Principal;
use crate::http::protocol::Problem;
use crate::http::state::ApiState;
use crate::{arguments, blocking, collections::CollectTree};

/// So many IDs fit into one request. For more, the nodes describe all their connections.
const IDS_MAX: usize = 2048;

/// What a consumer shows of its connection.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Client {
    pub(crate) name: String,
    pub(crate) given_name: Option<String>,
    pub(crate) node: String,
    pub(crate) protocol: String,
    pub(crate) owner: Owner,
    pub(crate) vhost: String,
    pub(crate) peer: SocketAddr,
}

impl Client {
    pub(crate) fn new(entry: &Entry, names: &Names) -> Self {
        let status = entry.status();
        Self {
            name: names.name(&entry.name, entry.transport.local).into_owned(),
            given_name: client_name(&status),
            node: names.node.clone(),
            protocol: entry.transport.protocol.to_owned(),
            owner: Owner::of(&status),
            vhost: status.session.vhost.clone(),
            peer: entry.transport.peer,
        }
    }
}

/// The IDs of each process start with a random prefix, so they differ between nodes.
#[derive(Default)]
pub(crate) struct Clients(pub(crate) BTreeMap<ConnId, Arc<Client>>);

impl Clients {
    pub(crate) async fn of(
        state: &ApiState,
        consumers: &[ConsumerInfo],
    ) -> Result<(Self, Missing), Problem> {
        Self::find(state, consumers.iter().map(|it| it.conn).collect_tree()).await
    }

    pub(crate) async fn find(
        state: &ApiState,
        conns: BTreeSet<ConnId>,
    ) -> Result<(Self, Missing), Problem> {
        let conns = Some(conns).filter(|it| it.len() <= IDS_MAX);
        let replies = Nodes::All.ask(state, DescribeClients { conns }).await?;
        let (clients, missing) = replies.into_parts();
        Ok((Self(clients.flatten().collect_tree()), missing))
    }

    /// The name of a connection, if the principal may see it.
    pub(crate) fn name(&self, conn: ConnId, principal: &Principal) -> Option<String> {
        Some(self.visible(conn, principal)?.name.clone())
    }

    /// The name that the client gave its connection, if the principal may see it.
    pub(crate) fn client_name(&self, conn: ConnId, principal: &Principal) -> Option<String> {
        self.visible(conn, principal)?.given_name.clone()
    }

    fn visible(&self, conn: ConnId, principal: &Principal) -> Option<&Client> {
        let client = self.0.get(&conn)?;
        let is_visible = Access::to_see(principal).includes(&client.owner, &client.vhost);
        is_visible.then_some(client)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DescribeClients {
    /// `None` selects all connections.
    conns: Option<BTreeSet<ConnId>>,
}

impl Call for DescribeClients {
    const METHOD: &str = "connections.describe";
    type Reply = Vec<(ConnId, Arc<Client>)>;

    async fn answer(self, state: &ApiState) -> Result<Self::Reply, Problem> {
        let (names, registry) = (Names::of(state), Arc::clone(&state.registry));
        let describe = move |it: Arc<Entry>| (it.conn, Arc::new(Client::new(&it, &names)));
        let Some(conns) = self.conns else {
            let all = move || Ok(registry.entries().into_iter().map(describe).collect());
            return blocking::run(all).await?;
        };
        let entries = conns.into_iter().filter_map(|it| registry.find(it));
        Ok(entries.map(describe).collect())
    }
}

/// The client property `connection_name`.
pub(crate) fn client_name(status: &Snapshot) -> Option<String> {
    let properties = arguments::decode(&status.session.client_properties);
    properties
        .get("connection_name")?
        .as_str()
        .map(str::to_owned)
}
