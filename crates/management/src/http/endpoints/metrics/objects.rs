//! The series of every queue, exchange, connection and channel.
//!
//! As in RabbitMQ, a node reports its own connections and the queues that it leads. The meta
//! group's leader reports exchanges. A sum over all nodes thus counts everything once.

use std::{collections::BTreeMap, sync::Arc};

use tanda_model::{
    QueueKind, VhostId, VhostInfo,
    manage::routing::{
        BindingCursor, BindingFilter, ExchangeSample, ReadBindings, SampleExchanges,
    },
};
use tanda_runtime::client::ClientError;
use tokio::time::timeout;

use super::{LEADER_TIMEOUT, catalog, selection::Selection};
use crate::http::cluster;
use crate::http::principal::Principal;
use crate::http::prometheus::families::{Families, Labels};
use crate::http::protocol::Problem;
use crate::http::state::ApiState;
use crate::http::views::queue_rows::{self, QueueRow};
use crate::{blocking, listing};

/// One scrape of `/metrics/per-object` or `/metrics/detailed`.
#[derive(Clone)]
pub(super) struct ObjectScrape {
    pub(super) state: Arc<ApiState>,
    pub(super) principal: Principal,
    pub(super) selection: Selection,
}

/// What the meta group has reported. Parts that the scrape does not need are empty.
#[derive(Default)]
struct Topology {
    vhosts: BTreeMap<VhostId, String>,
    exchanges: Vec<ExchangeSample>,
    /// The number of bindings by their source.
    bindings: BTreeMap<(VhostId, Arc<str>), u64>,
}

impl ObjectScrape {
    /// Appends the series to `head`. Like `/metrics`, it succeeds with the node's own series after
    /// a failed log or a lost quorum.
    pub(super) async fn text(self, head: String) -> Result<String, Problem> {
        if let Some(vhosts) = self.vhosts().await? {
            match self.with_engines(vhosts, head.clone()).await {
                Err(problem) if problem.is_unavailable() => {}
                result => return result,
            }
        }
        let text = blocking::run(move || self.encode(head, &Topology::default(), Vec::new()));
        text.await?
    }

    /// The selected virtual hosts; `None` if the node cannot serve requests.
    async fn vhosts(&self) -> Result<Option<Vec<VhostInfo>>, Problem> {
        let listed = listing::vhosts(&self.state.client);
        let all = match cluster::view(&self.state) {
            None if self.state.status().await?.failed.is_some() => None,
            None => Some(listed.await?),
            Some(view) if !super::is_serving(&view) => None,
            Some(_) => timeout(LEADER_TIMEOUT, listed)
                .await
                .ok()
                .and_then(Result::ok),
        };
        Ok(all.map(|all| {
            all.into_iter()
                .filter(|it| self.includes(&it.name))
                .collect()
        }))
    }

    fn includes(&self, vhost: &str) -> bool {
        self.selection.has_vhost(vhost) && self.principal.can_monitor_vhost(vhost)
    }

    async fn with_engines(
        &self,
        mut vhosts: Vec<VhostInfo>,
        head: String,
    ) -> Result<String, Problem> {
        let (topology, this) = (self.topology(&vhosts).await?, self.clone());
        if !self.selection.needs(catalog::QUEUES) {
            vhosts.clear();
        }
        queue_rows::with_queues(&self.state, &self.principal, vhosts, move |rows| {
            this.encode(head, &topology, rows)
        })
        .await?
    }

    async fn topology(&self, vhosts: &[VhostInfo]) -> Result<Topology, ClientError> {
        let (client, selection) = (&self.state.client, &self.selection);
        let mut topology = Topology {
            vhosts: vhosts.iter().map(|it| (it.id, it.name.clone())).collect(),
            ..Topology::default()
        };
        let vhost = listing::only(vhosts);
        let needs_bindings = selection.names(catalog::EXCHANGE_BINDINGS);
        let needs_exchanges = needs_bindings
            || selection.names(catalog::EXCHANGE_NAMES)
            || selection.needs(catalog::EXCHANGES) && self.leads_meta_group();
        let mut next = needs_exchanges.then_some(0);
        while let Some(from) = next {
            let slice = client.ask(SampleExchanges { vhost, from }).await?;
            topology.exchanges.extend(slice.items);
            next = slice.next;
        }
        let mut next = needs_bindings.then(BindingCursor::default);
        while let Some(cursor) = next.take() {
            let filter = BindingFilter {
                vhost,
                ..BindingFilter::default()
            };
            if let Some(slice) = client.ask(ReadBindings { filter, cursor }).await? {
                for binding in slice.items {
                    *topology
                        .bindings
                        .entry((binding.vhost, binding.source))
                        .or_default() += 1;
                }
                next = slice.next;
            }
        }
        Ok(topology)
    }

    fn leads_meta_group(&self) -> bool {
        cluster::view(&self.state).is_none_or(|it| it.is_leader())
    }

    fn encode(
        &self,
        mut text: String,
        topology: &Topology,
        queues: Vec<QueueRow<'_>>,
    ) -> Result<String, Problem> {
        let mut out = Families::default();
        self.add_queues(&mut out, queues);
        self.add_connections(&mut out);
        if self.leads_meta_group() {
            self.selection
                .add(&mut out, catalog::EXCHANGES, topology.exchanges());
        }
        if self.principal.can_monitor() {
            let logins = self.state.authenticator.attempts.list().into_iter();
            let logins = logins.map(|it| (vec![("protocol", it.protocol.clone())], it));
            self.selection.add(&mut out, catalog::LOGINS, logins);
        }
        out.append_to(&mut text, Some(self.selection.prefix()))?;
        topology
            .families(&self.selection)
            .append_to(&mut text, Some("rabbitmq_cluster"))?;
        Ok(text)
    }

    fn add_queues(&self, out: &mut Families, mut rows: Vec<QueueRow<'_>>) {
        rows.retain(|row| {
            !row.is_unavailable
                && row
                    .cluster
                    .is_none_or(|it| it.leader_of(row.sample.group) == it.own_id)
        });
        let labels = |it: &QueueRow<'_>| {
            vec![
                ("vhost", it.vhost.to_owned()),
                ("queue", it.sample.name.to_string()),
            ]
        };
        let queues = rows.iter().map(|it| (labels(it), it.running()));
        self.selection.add(out, catalog::QUEUES, queues);
        if !self.selection.has_any(catalog::QUEUE_INFO) {
            return;
        }
        let family = out.family("queue_info", "The type of each queue that this node leads");
        for row in &rows {
            let kind = match row.sample.kind {
                QueueKind::Classic => "rabbit_classic_queue",
                QueueKind::Quorum => "rabbit_quorum_queue",
            };
            let mut labels = labels(row);
            labels.extend([("queue_type", kind.into()), ("membership", "leader".into())]);
            family.add(labels, 1.0);
        }
    }

    fn add_connections(&self, out: &mut Families) {
        let entries = self.state.registry.entries();
        let all = entries.iter().map(|it| (&it.name, it.status()));
        let all: Vec<_> = all
            .filter(|(_, status)| self.includes(&status.session.vhost))
            .collect();
        // RabbitMQ uses the label `channel` for connections too.
        let labels = |vhost: &str, name| vec![("vhost", vhost.to_owned()), ("channel", name)];
        let connections = all
            .iter()
            .map(|(name, it)| (labels(&it.session.vhost, name.to_string()), &**it));
        self.selection.add(out, catalog::CONNECTIONS, connections);
        let channels = all.iter().flat_map(|(name, status)| {
            let (vhost, channels) = (&status.session.vhost, status.session.channels.iter());
            channels.map(move |it| (labels(vhost, format!("{name} ({})", it.number)), it))
        });
        self.selection.add(out, catalog::CHANNELS, channels);
    }
}

impl Topology {
    fn exchanges(&self) -> impl Iterator<Item = (Labels, &ExchangeSample)> {
        self.exchanges.iter().filter_map(|it| {
            let vhost = self.vhosts.get(&it.vhost)?.clone();
            Some((
                vec![("vhost", vhost), ("exchange", it.info.name.clone())],
                it,
            ))
        })
    }

    /// The series that are the same on every node.
    fn families(&self, selection: &Selection) -> Families {
        let mut out = Families::default();
        let named = || {
            let all = self
                .exchanges()
                .filter(|(_, exchange)| !exchange.info.name.is_empty());
            all.map(|(mut labels, it)| {
                labels.push(("type", it.info.kind.name().to_owned()));
                (labels, it)
            })
        };
        if selection.names(catalog::VHOST_STATUS) {
            let family = out.family("vhost_status", "1 while the node serves the virtual host");
            for name in self.vhosts.values() {
                family.add(vec![("vhost", name.clone())], 1.0);
            }
        }
        if selection.names(catalog::EXCHANGE_NAMES) {
            let family = out.family("exchange_name", "1 for each exchange");
            named().for_each(|(labels, _)| family.add(labels, 1.0));
        }
        if selection.names(catalog::EXCHANGE_BINDINGS) {
            let family = out.family("exchange_bindings", "Bindings with this source");
            for (labels, it) in named() {
                let count = self.bindings.get(&(it.vhost, it.info.name.as_str().into()));
                family.add(labels, count.copied().unwrap_or_default() as f64);
            }
        }
        out
    }
}
