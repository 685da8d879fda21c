//! The overview of RabbitMQ's management API. Documented in `docs/reference/management-api.md`.

pub(crate) mod node_totals;

use tanda_api::{
    overview::{ExchangeType, ObjectTotals, Overview, QueueTotals},
    rates::{ChurnRates, MessageStats, Rate},
};
use tanda_model::{
    ExchangeKind, VhostInfo,
    manage::monitor::{BrokerReadings, Depths, ReadBroker, Readings},
};

use self::node_totals::NodeTotals;
use crate::http::auth::AuthContext;
use crate::http::cluster;
use crate::http::peers::Missing;
use crate::http::principal::{self, Principal};
use crate::http::protocol::{Json, Problem};
use crate::http::queries::{self, scan};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::{queue_json::message_stats, queue_rows};
use crate::listing;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/overview", "Show broker totals", show)
        .error_object();
}

async fn show(state: Api, auth: AuthContext) -> Result<(Missing, Json<Overview>), Problem> {
    let principal = &auth.principal;
    let mut vhosts = listing::vhosts(&state.client).await?;
    vhosts.retain(|it| principal.can_see_vhost(&it.name));
    let exchanges = count_exchanges(&state, principal, &vhosts).await?;
    let broker = state.client.ask(ReadBroker {}).await?;
    let (depths, unavailable, message_stats) = if principal::sees_all_queues(principal) {
        let mut scan = scan::QueueScan::begin(&state.client).await;
        let mut depths = scan.sum().await?;
        let unavailable = scan.unavailable_queues(None).await?.len() as u64;
        depths.queues += unavailable;
        (depths, unavailable, broker_stats(&broker))
    } else {
        visible_totals(&state, principal, vhosts).await?
    };
    let (totals, missing) = match principal.can_monitor() {
        true => NodeTotals::sum(&state)
            .await
            .map(|(totals, missing)| (Some(totals), missing))?,
        false => (None, Missing::default()),
    };
    let mut overview = Overview {
        product_name: "Tanda".to_owned(),
        product_version: env!("CARGO_PKG_VERSION").to_owned(),
        rabbitmq_version: state.behaviour.rabbitmq_version.to_owned(),
        management_version: state.behaviour.rabbitmq_version.to_owned(),
        compatibility: state.config.compatibility.name().to_owned(),
        erlang_version: String::new(),
        erlang_full_version: String::new(),
        cluster_name: queries::cluster_name(&state).await?,
        node: cluster::own_name(&state),
        rates_mode: "basic".to_owned(),
        disable_stats: false,
        statistics_db_event_queue: 0,
        exchange_types: ExchangeKind::ALL.into_iter().map(exchange_type).collect(),
        object_totals: ObjectTotals {
            exchanges,
            queues: depths.queues,
            unavailable_queues: Some(unavailable).filter(|it| *it > 0),
            consumers: depths.consumers,
            connections: totals.as_ref().map(|it| it.connections),
            channels: totals.as_ref().map(|it| it.channels),
        },
        queue_totals: queue_totals(&depths),
        message_stats,
        churn_rates: totals.as_ref().map(|it| churn(it, &broker)),
        listeners: None,
        contexts: None,
        missing_nodes: missing.nodes(),
    };
    (overview.listeners, overview.contexts) = totals.map(|it| (it.listeners, it.contexts)).unzip();
    Ok((missing, Json(overview)))
}

async fn count_exchanges(
    state: &ApiState,
    principal: &Principal,
    vhosts: &[VhostInfo],
) -> Result<u64, Problem> {
    let all = listing::exchanges(&state.client, vhosts).await?;
    let count = |vhost: &VhostInfo| {
        let own = all.get(&vhost.id).into_iter().flatten();
        own.filter(|it| principal.has_any_permission(&vhost.name, &it.name))
            .count() as u64
    };
    Ok(vhosts.iter().map(count).sum())
}

/// Sums over the queues that the caller can access, with the number of unavailable ones.
async fn visible_totals(
    state: &ApiState,
    principal: &Principal,
    vhosts: Vec<VhostInfo>,
) -> Result<(Depths, u64, MessageStats), Problem> {
    queue_rows::with_queues(state, principal, vhosts, |rows| {
        let (mut depths, mut readings) = (Depths::default(), Readings::ZERO);
        let unavailable = rows.iter().filter(|it| it.is_unavailable).count() as u64;
        for row in rows {
            depths = depths + row.sample.depths;
            readings += row.sample.readings();
        }
        (depths, unavailable, message_stats(&readings))
    })
    .await
}

fn broker_stats(broker: &BrokerReadings) -> MessageStats {
    message_stats(&broker.queues)
        .publish(broker.publish)
        .confirm(broker.confirm)
        .drop_unroutable(broker.dropped)
        .return_unroutable(broker.returned)
}

fn queue_totals(depths: &Depths) -> QueueTotals {
    let [all, ready, unacked] = depths.rates.map(|rate| Rate { rate });
    QueueTotals {
        messages: depths.messages,
        messages_details: all,
        messages_ready: depths.ready,
        messages_ready_details: ready,
        messages_unacknowledged: depths.unacked,
        messages_unacknowledged_details: unacked,
        messages_delayed: depths.delayed,
        messages_throttled: depths.throttled,
        messages_behind: depths.behind,
        messages_parked: depths.parked,
        message_bytes: depths.bytes,
    }
}

fn churn(totals: &NodeTotals, broker: &BrokerReadings) -> ChurnRates {
    ChurnRates::default()
        .connection_created(totals.connections_opened)
        .connection_closed(totals.connections_closed)
        .channel_created(totals.channels_opened)
        .channel_closed(totals.channels_closed)
        .queue_declared(broker.queues_declared)
        .queue_created(broker.queues_created)
        .queue_deleted(broker.queues_deleted)
}

fn exchange_type(kind: ExchangeKind) -> ExchangeType {
    let name = kind.name();
    ExchangeType {
        name: name.to_owned(),
        description: format!("{name} exchange"),
        enabled: true,
    }
}
