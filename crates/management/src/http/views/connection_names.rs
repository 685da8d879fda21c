//! Names connections, uniquely in a cluster.
//!
//! RabbitMQ's `client -> broker` can occur on two nodes, for example on loopback or in containers.
//! A name therefore ends with its node, unless only that node advertises the broker's address.

use std::{borrow::Cow, collections::BTreeMap, net::SocketAddr};

use tanda_model::{ClusterView, NodeId};

use crate::http::cluster;
use crate::http::peers::Nodes;
use crate::http::state::ApiState;

const SEPARATOR: &str = " on ";

pub(crate) struct Names {
    /// The name of this node.
    pub(crate) node: String,
    own_id: Option<NodeId>,
    /// Whether lists contain the connections of several nodes.
    is_shared: bool,
    /// The node that advertises each address; `None` if several do.
    owners: BTreeMap<SocketAddr, Option<NodeId>>,
}

impl Names {
    pub(crate) fn of(state: &ApiState) -> Self {
        Self::new(&cluster::view(state).unwrap_or_default())
    }

    fn new(view: &ClusterView) -> Self {
        let mut owners = BTreeMap::new();
        for node in &view.nodes {
            for address in
                (node.info.listeners.iter()).filter_map(|(_, address)| address.parse().ok())
            {
                let owner = owners.entry(address).or_insert(Some(node.id));
                owner.take_if(|it| *it != node.id);
            }
        }
        Self {
            node: cluster::name(view.own_id),
            own_id: view.own_id,
            is_shared: view.nodes.len() > 1,
            owners,
        }
    }

    /// The name of this node's connection with these `addresses`, of which `local` is the second.
    pub(crate) fn name<'a>(&self, addresses: &'a str, local: SocketAddr) -> Cow<'a, str> {
        if !self.is_shared || self.owners.get(&local) == Some(&self.own_id) {
            return addresses.into();
        }
        format!("{addresses}{SEPARATOR}{}", self.node).into()
    }

    /// The nodes that can have the connection with this name, and the addresses in the name.
    pub(crate) fn resolve<'a>(&self, name: &'a str) -> (Nodes, &'a str) {
        if let Some((addresses, node)) = name.split_once(SEPARATOR)
            && let Some(node) = cluster::id_of(node)
        {
            return (Nodes::One(node), addresses);
        }
        let local = name
            .split_once(" -> ")
            .and_then(|(_, address)| address.parse().ok());
        let owner = local.and_then(|it: SocketAddr| *self.owners.get(&it)?);
        let owner = owner.filter(|_| self.is_shared);
        (owner.map_or(Nodes::All, Nodes::One), name)
    }
}

/// The name of a channel, or of the connection if `number` is 0.
pub(crate) fn channel_name(connection: &str, number: u16) -> String {
    match number {
        0 => connection.to_owned(),
        _ => format!("{connection} ({number})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::cluster;

    fn names(own: u64) -> Names {
        let mut view = cluster::tests::view(tanda_model::OwnState::Current, Some(1), &[]);
        view.own_id = Some(NodeId(own));
        for node in &mut view.nodes {
            let addresses = [format!("10.0.0.{}:1", node.id), "[::1]:2".to_owned()];
            node.info.listeners = addresses.map(|it| (String::new(), it)).into();
        }
        Names::new(&view)
    }

    #[test]
    fn equal_addresses_on_two_nodes_get_names_that_select_their_node() {
        for local in ["10.0.0.1:1", "[::1]:2", "172.17.0.2:1"] {
            let addresses = format!("10.9.9.9:9 -> {local}");
            for node in [1, 2] {
                let name = names(node).name(&addresses, local.parse().unwrap());
                assert_eq!(name == addresses, (node, local) == (1, "10.0.0.1:1"));
                let expected = (Nodes::One(NodeId(node)), addresses.as_str());
                assert_eq!(names(3).resolve(&name), expected);
            }
        }
        for name in ["a -> [::1]:2", "a -> b on tanda@02", ""] {
            assert_eq!(names(1).resolve(name), (Nodes::All, name));
        }
    }
}
