//! Finds a connection by its name, on whichever node has it.

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use tanda_api::connection::Connection;
use tanda_model::ConnId;

use super::{row::ConnectionRow, visible};
use crate::http::auth::AuthContext;
use crate::http::peers::{Call, Nodes, Replies};
use crate::http::protocol::{Problem, Row};
use crate::http::state::ApiState;
use crate::http::views::{
    connection_names::Names,
    connection_selection::{Owner, Selection},
};

pub(super) struct Found {
    pub(super) node: Nodes,
    /// Selects this connection alone, and no later one with the same addresses.
    pub(super) selection: Selection,
    pub(super) owner: Owner,
    pub(super) connection: Connection,
}

/// A connection that the principal may not see is not found.
pub(super) async fn find(
    state: &ApiState,
    auth: &AuthContext,
    name: &str,
) -> Result<Found, Problem> {
    let mut selection = visible(auth)?;
    let (nodes, addresses) = Names::of(state).resolve(name);
    selection.addresses = Some(addresses.to_owned());
    let Replies { by_node, missing } = nodes.ask(state, FindConnection(selection.clone())).await?;
    let matches = by_node
        .into_iter()
        .filter_map(|(node, found)| Some((node, found?)));
    let mut matches: Vec<_> = matches.collect();
    let names: Vec<_> = matches
        .iter()
        .map(|(_, found)| &*found.connection.name)
        .collect();
    if names.len() > 1 {
        return Err(Problem::new(
            StatusCode::CONFLICT,
            "ambiguous_name",
            format!("several nodes have a connection {name:?}"),
            format!("use one of the names {names:?}"),
        ));
    }
    // A name without its node could also mean a connection of a missing node.
    if names != [name] {
        missing.check(&format!("the state of the connection {name:?} is unknown"))?;
    }
    let not_found = || Problem::not_found(format!("there is no connection named {name:?}"));
    let (node, it) = matches.pop().ok_or_else(not_found)?;
    selection.conn = Some(it.conn);
    Ok(Found {
        node: Nodes::One(node),
        selection,
        owner: it.owner,
        connection: it.connection,
    })
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FindConnection(Selection);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Match {
    conn: ConnId,
    owner: Owner,
    connection: Connection,
}

impl Call for FindConnection {
    const METHOD: &str = "connections.find";
    type Reply = Option<Match>;

    async fn answer(self, state: &ApiState) -> Result<Option<Match>, Problem> {
        // An address can be reused before the task of its earlier connection has noticed the close.
        let newest = self.0.entries(&state.registry).pop();
        let names = Names::of(state);
        let row = newest.map(|it| ConnectionRow::new(it, &names, &state.clock));
        Ok(row.map(|it| Match {
            conn: it.entry.conn,
            owner: Owner::of(&it.status),
            connection: it.json(),
        }))
    }
}
