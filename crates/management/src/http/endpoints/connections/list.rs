//! Lists the connections or channels of several nodes.

use std::sync::Arc;

use axum::{
    extract::RawQuery,
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use tanda_api::topology::Listing;

use super::{
    channels::{ChannelRow, channels_of},
    row::ConnectionRow,
};
use crate::blocking;
use crate::http::cluster;
use crate::http::peers::{Call, Missing, Nodes};
use crate::http::principal::Principal;
use crate::http::protocol::{Pages, Part, Problem, Spread};
use crate::http::state::ApiState;
use crate::http::views::{connection_names::Names, connection_selection::Selection};

pub(super) type Listed = Result<(Missing, Response), Problem>;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum ListKind {
    Connections,
    Channels,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ListRows {
    kind: ListKind,
    selection: Selection,
    query: Option<String>,
    spread: Spread,
}

impl ListRows {
    pub(super) fn new(kind: ListKind, selection: Selection, query: RawQuery) -> Self {
        Self {
            kind,
            selection,
            query: query.0,
            spread: Spread::SeveralNodes,
        }
    }

    pub(super) async fn respond(
        mut self,
        state: &ApiState,
        principal: &Principal,
        nodes: Nodes,
    ) -> Listed {
        let pages = Pages::read(self.query.as_deref())?;
        let _permit = state.connection_lists.acquire(principal).await;
        if cluster::is_alone(state) {
            self.spread = Spread::OneNode;
        }
        let (parts, missing) = nodes.ask(state, self).await?.into_parts();
        blocking::run(move || merge(pages, parts, missing)).await?
    }
}

impl Call for ListRows {
    const METHOD: &str = "connections.list";
    type Reply = Part;

    async fn answer(self, state: &ApiState) -> Result<Part, Problem> {
        let (names, clock) = (Names::of(state), state.clock.clone());
        let registry = Arc::clone(&state.registry);
        blocking::run(move || {
            let pages = Pages::read(self.query.as_deref())?;
            let entries = self.selection.entries(&registry).into_iter();
            let rows = entries.map(|it| ConnectionRow::new(it, &names, &clock));
            let rows: Vec<_> = rows.collect();
            match self.kind {
                ListKind::Connections => Part::of(pages, &rows, |it| it.connected_at, self.spread),
                ListKind::Channels => {
                    let rows: Vec<_> = rows.iter().flat_map(channels_of).collect();
                    Part::of(pages, &rows, ChannelRow::connected_at, self.spread)
                }
            }
        })
        .await?
    }
}

/// A page gets the field `missing_nodes`. A whole list is an array, which has only the header.
pub(super) fn merge(pages: Pages, parts: impl Iterator<Item = Part>, missing: Missing) -> Listed {
    let mut listing = Part::merge(pages, parts)?;
    if let Listing::Page(page) = &mut listing {
        page.missing_nodes = missing.nodes();
    }
    Ok((missing, axum::Json(listing).into_response()))
}
