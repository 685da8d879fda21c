//! Reads bindings from the engine and formats them.

use axum::response::Response;
use data_encoding::BASE64URL_NOPAD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest, Sha256};
use tanda_api::topology::{Binding, DestinationType};
use tanda_model::manage::routing::{BindingCursor, BindingFilter, BindingRow, ReadBindings};

use super::lists::{Vhosts, render};
use crate::arguments;
use crate::http::auth::{AuthContext, scope::permission_name};
use crate::http::protocol::{Pages, Problem, Query, Row, SortKey};
use crate::http::state::ApiState;

/// The bytes that are percent-encoded in a path segment and in a `properties_key`.
pub(super) const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// The bindings that match a filter.
pub(super) struct BindingList {
    vhosts: Vhosts,
    slices: Vec<Vec<BindingRow>>,
}

impl BindingList {
    /// Fails with 404 if the filter names a queue or an exchange that does not exist.
    pub(super) async fn read(
        state: &ApiState,
        vhosts: Vhosts,
        mut filter: BindingFilter,
    ) -> Result<Self, Problem> {
        filter.vhost = vhosts.only;
        let (mut slices, mut next) = (Vec::new(), Some(BindingCursor::default()));
        while let Some(cursor) = next {
            let filter = filter.clone();
            let slice = state.client.ask(ReadBindings { filter, cursor }).await?;
            let slice = slice.ok_or_else(|| Problem::not_found("no such queue or exchange"))?;
            slices.push(slice.items);
            next = slice.next;
        }
        Ok(Self { vhosts, slices })
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = NamedBinding<'_>> {
        self.slices.iter().flatten().filter_map(|row| {
            let vhost = self.vhosts.name(row.vhost)?;
            Some(NamedBinding { vhost, row })
        })
    }

    /// Lists the bindings that the caller may see: those with a permission on both ends.
    pub(super) async fn respond(
        self,
        auth: AuthContext,
        query: Option<&str>,
    ) -> Result<Response, Problem> {
        let pages = Pages::read(query)?;
        let is_paged = Query::read(query)?.text("page").is_some();
        render(move || {
            let may = |vhost, name| {
                let name = permission_name(name);
                auth.principal.has_any_permission(vhost, name)
            };
            let visible = self.rows().filter(|NamedBinding { vhost, row }| {
                (row.source.is_empty() || may(vhost, &row.source)) && may(vhost, &row.destination)
            });
            let mut rows: Vec<_> = visible.collect();
            // Sorting everything would take most of a page's time. The engine's order is stable.
            if !is_paged {
                rows.sort_by_key(|NamedBinding { vhost, row }| {
                    (
                        *vhost,
                        &*row.source,
                        row.is_to_exchange,
                        &*row.destination,
                        &*row.key,
                    )
                });
            }
            pages.rows(&rows)
        })
        .await
    }
}

#[derive(Clone, Copy)]
pub(super) struct NamedBinding<'a> {
    vhost: &'a str,
    pub(super) row: &'a BindingRow,
}

impl NamedBinding<'_> {
    /// Identifies the binding among those with the same ends: the encoded key, and `~` with a
    /// digest if there are arguments.
    pub(super) fn properties_key(&self) -> String {
        let BindingRow { key, args, .. } = self.row;
        let key = utf8_percent_encode(key, ENCODED).to_string();
        let key = key.replace("%20", "+");
        match Sha256::digest(args).first_chunk::<9>() {
            Some(digest) if !args.is_empty() => format!("{key}~{}", BASE64URL_NOPAD.encode(digest)),
            _ if key.is_empty() => "~".to_owned(),
            _ => key,
        }
    }
}

impl Row for NamedBinding<'_> {
    type Json = Binding;

    fn name(&self) -> &str {
        &self.row.destination
    }

    fn json(&self) -> Binding {
        let row = self.row;
        Binding {
            source: row.source.to_string(),
            vhost: Some(self.vhost.to_owned()),
            destination: row.destination.to_string(),
            destination_type: if row.is_to_exchange {
                DestinationType::Exchange
            } else {
                DestinationType::Queue
            },
            routing_key: row.key.to_string(),
            arguments: arguments::decode(&row.args),
            properties_key: Some(self.properties_key()),
        }
    }

    fn sort_key(&self, path: &str) -> Option<SortKey<'_>> {
        Some(SortKey::from(match path {
            "vhost" => self.vhost,
            "source" => &self.row.source,
            "destination" => &self.row.destination,
            "destination_type" if self.row.is_to_exchange => "exchange",
            "destination_type" => "queue",
            "routing_key" => &self.row.key,
            _ => return None,
        }))
    }
}
