//! Lists the connections or channels of several nodes.

use std::sync::Arc;

use axum::{
    extract::RawQuery,
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use tanda_api::topology::Listing;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    task::spawn_blocking,
};

use super::{
    channels::{ChannelRow, channels_of},
    names::Names,
    row::ConnectionRow,
    selection::Selection,
};
use crate::http::{
    ApiState,
    pagination::{Pages, Part, Spread},
    peers::{self, Call, Missing, Nodes},
    principal::Principal,
    problem::Problem,
};

/// Concurrent lists of each class of callers. A list holds a reply of every node.
const LISTS_MAX: usize = 4;

pub(super) type Listed = Result<(Missing, Response), Problem>;

/// Limits concurrent lists. Monitoring has its own share, so that tenants cannot delay it.
#[derive(Debug)]
pub(crate) struct ListLimit {
    monitoring: Semaphore,
    tenants: Semaphore,
}

impl Default for ListLimit {
    fn default() -> Self {
        Self {
            monitoring: Semaphore::new(LISTS_MAX),
            tenants: Semaphore::new(LISTS_MAX),
        }
    }
}

impl ListLimit {
    pub(super) async fn acquire(&self, principal: &Principal) -> Option<SemaphorePermit<'_>> {
        match principal.can_monitor() {
            true => self.monitoring.acquire().await.ok(),
            false => self.tenants.acquire().await.ok(),
        }
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum ListKind {
    Connections,
    Channels,
}

#[derive(Debug, Serialize, Deserialize)]
pub(in crate::http) struct ListRows {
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
        if peers::is_alone(state) {
            self.spread = Spread::OneNode;
        }
        let (parts, missing) = nodes.ask(state, self).await?.into_parts();
        in_background(move || merge(pages, parts, missing)).await
    }
}

impl Call for ListRows {
    const METHOD: &str = "connections.list";
    type Reply = Part;

    async fn answer(self, state: &ApiState) -> Result<Part, Problem> {
        let (names, clock) = (Names::of(state), state.clock.clone());
        let registry = Arc::clone(&state.registry);
        in_background(move || {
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
        .await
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

/// Runs work on a long list on another thread, where it delays no connection's task.
pub(super) async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let result = spawn_blocking(work).await;
    result.unwrap_or_else(|_| Err(Problem::stopped()))
}
