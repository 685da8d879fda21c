//! Lists, shows, declares and deletes exchanges.

use axum::{
    extract::{Path, RawQuery},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::{
    Field,
    rates::MessageStats,
    routing::PutExchange,
    topology::{Dependents, Exchange, Listing, RecentKey, Unroutable},
};
use tanda_model::{
    ExchangeKind, ExchangeSpec, Permission as Granted, VhostId,
    admin::admin_call,
    manage::routing::{ExchangeSample, SampleExchange, SampleExchanges},
};
use tanda_session::login::Permission;
use tanda_wire::amqp::Table;

use super::{
    fields::{arguments, flag},
    lists::{Vhosts, render},
};
use crate::http::auth::{
    AuthContext,
    permission_filter::PermissionFilter,
    scope::{Scope, declared, exchange_name, no_exchange, permission_name},
};
use crate::http::buffered_body::BufferedBody;
use crate::http::condition::Condition;
use crate::http::principal::Principal;
use crate::http::protocol::{
    Columns, EmptyAnswer, Json, LIST_OPTIONS, Pages, Problem, Query, Row, SortKey, bad, object,
};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::{definitions::dependents, listing};

type ExchangePath = Path<(String, String)>;

pub(super) fn routes(routes: &mut Routes) {
    for path in ["/api/exchanges", "/api/exchanges/{vhost}"] {
        routes
            .get(path, "List exchanges", list)
            .query(LIST_OPTIONS)
            .query(&[PermissionFilter::PARAMETER])
            .returns::<Listing<Exchange>>()
            .error_object();
    }
    let path = "/api/exchanges/{vhost}/{name}";
    routes
        .get(path, "Show an exchange", one)
        .query(&[(
            "dependents",
            "If true, also lists the objects whose settings name the exchange",
        )])
        .returns::<Exchange>();
    routes
        .put(path, "Declare an exchange", put)
        .conditional()
        .body::<PutExchange>();
    routes.delete(path, "Delete an exchange", remove).query(&[(
        "if-unused",
        "If true, fails while the exchange has bindings",
    )]);
}

async fn list(
    state: Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let pages = Pages::read(query.as_deref())?;
    let permitted = PermissionFilter::read(&Query::read(query.as_deref())?)?;
    let vhosts = Vhosts::find(&state, vhost.as_ref().map(|it| it.as_str())).await?;
    let (mut all, mut next, vhost) = (Vec::new(), Some(0), vhosts.only);
    while let Some(from) = next {
        let slice = state.client.ask(SampleExchanges { vhost, from }).await?;
        all.push(slice.items);
        next = slice.next;
    }
    render(move || {
        let principal = &auth.principal;
        let rows = all.iter().flatten().filter_map(|sample| {
            let vhost = vhosts.name(sample.vhost)?;
            let name = permission_name(&sample.info.name);
            let may = principal.has_any_permission(vhost, name)
                && permitted.includes(principal, vhost, name);
            may.then_some(ExchangeRow {
                vhost,
                sample,
                principal,
            })
        });
        let mut rows: Vec<_> = rows.collect();
        rows.sort_unstable_by_key(|it| (it.vhost, &it.sample.info.name));
        pages.rows(&rows)
    })
    .await
}

async fn one(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): ExchangePath,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let query = Query::read(query.as_deref())?;
    let vhosts = Vhosts::of_object(&state, &auth, &vhost, &name).await?;
    let found = sample(&state, vhosts.only.unwrap_or_default(), &name).await?;
    let row = ExchangeRow {
        vhost: &vhost,
        sample: &*found.ok_or_else(|| no_exchange(&name))?,
        principal: &auth.principal,
    };
    let mut json = row.json();
    if query.is("dependents")? {
        json.dependents = Some(visible_dependents(&state, &auth.principal, &vhost, &name).await?);
    }
    Ok(match Columns::read(&query) {
        None => Json(json).into_response(),
        Some(columns) => Json(columns.of(&json)).into_response(),
    })
}

async fn visible_dependents(
    state: &ApiState,
    principal: &Principal,
    vhost: &str,
    name: &str,
) -> Result<Dependents, Problem> {
    let info = vhosts::find(state, vhost).await?;
    let found = dependents::of_exchange(&state.client, &info, name.to_owned()).await?;
    let mut found = found.map_err(|error| bad(error.text))?;
    let count = |it: &Dependents| it.queues.len() + it.exchanges.len() + it.policies.len();
    let all = count(&found);
    found
        .queues
        .retain(|it| principal.has_any_permission(vhost, it));
    found
        .exchanges
        .retain(|it| principal.has_any_permission(vhost, it));
    found.policies.retain(|_| principal.can_see_vhost(vhost));
    found.hidden = (all - count(&found)) as u64;
    Ok(found)
}

async fn put(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): ExchangePath,
    condition: Condition,
    body: BufferedBody,
) -> EmptyAnswer {
    let scope = Scope::new(auth, "DeclareExchange", &vhost, &name);
    let body: PutExchange = object(&body)?;
    let args = arguments(body.arguments)?;
    let table = Table::new(&args).unwrap_or_default();
    let vhost = scope
        .open(&state, |it| it.authorize_exchange(&name, table))
        .await?;
    let spec = ExchangeSpec {
        vhost,
        name: exchange_name(&name).to_owned(),
        kind: match body.kind {
            Field::Absent => ExchangeKind::Direct.name().to_owned(),
            Field::Valid(kind) => kind,
            Field::Invalid(_) => return Err(bad("the field \"type\" must be a string")),
        },
        durable: flag(&body.durable, "durable")?,
        auto_delete: flag(&body.auto_delete, "auto_delete")?,
        internal: flag(&body.internal, "internal")?,
        passive: false,
        args,
    };
    let exists = async || Ok(sample(&state, vhost, &name).await?.is_some());
    let _guard = condition
        .check(format!("the exchange {name:?}"), exists())
        .await?;
    let existed = exists().await?;
    scope.finish(
        state
            .client
            .ask(admin_call::DeclareExchange { spec })
            .await?,
    )?;
    Ok(declared(existed))
}

async fn remove(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): ExchangePath,
    RawQuery(query): RawQuery,
) -> EmptyAnswer {
    let scope = Scope::new(auth, "DeleteExchange", &vhost, &name);
    let vhost = scope
        .open(&state, |it| {
            it.authorize(Permission::Configure, "exchange", &name)
        })
        .await?;
    let request = admin_call::DeleteExchange {
        vhost,
        name: exchange_name(&name).to_owned(),
        if_unused: Query::read(query.as_deref())?.is("if-unused")?,
    };
    if sample(&state, vhost, &name).await?.is_none() {
        return Err(no_exchange(&name));
    }
    scope.finish(state.client.ask(request).await?)?;
    Ok(StatusCode::NO_CONTENT)
}

async fn sample(
    state: &ApiState,
    vhost: VhostId,
    in_path: &str,
) -> Result<Option<Box<ExchangeSample>>, Problem> {
    let name = exchange_name(in_path).to_owned();
    Ok(state.client.ask(SampleExchange { vhost, name }).await?)
}

struct ExchangeRow<'a> {
    vhost: &'a str,
    sample: &'a ExchangeSample,
    principal: &'a Principal,
}

impl ExchangeRow<'_> {
    /// Routing keys are a part of other clients' messages, so they need the read permission.
    fn recent_keys(&self) -> Vec<RecentKey> {
        let (principal, name) = (self.principal, permission_name(self.name()));
        if !principal.has_permission(Granted::Consume, self.vhost, name) {
            return Vec::new();
        }
        let keys = self.sample.recent_keys.iter().map(|it| RecentKey {
            key: it.key.clone(),
            count: it.count,
            last_at_ms: it.last_at.0,
        });
        keys.collect()
    }
}

impl Row for ExchangeRow<'_> {
    type Json = Exchange;

    fn name(&self) -> &str {
        &self.sample.info.name
    }

    fn json(&self) -> Exchange {
        let ExchangeSample { info, rates, .. } = self.sample;
        let stats = MessageStats::default()
            .publish_in(rates.publish_in)
            .publish_out(rates.publish_out)
            .drop_unroutable(rates.dropped)
            .return_unroutable(rates.returned);
        let applied = self.sample.policy.as_ref();
        Exchange {
            policy: applied.and_then(|it| it.policy.as_deref().map(str::to_owned)),
            watches: Some(info.watches),
            message_stats: Some(stats),
            unroutable: Some(Unroutable {
                count: rates.dropped.total + rates.returned.total,
                recent_keys: self.recent_keys(),
            }),
            ..listing::exchange_json(Some(self.vhost), info)
        }
    }

    fn sort_key(&self, path: &str) -> Option<SortKey<'_>> {
        let rates = &self.sample.rates;
        Some(match path {
            "vhost" => self.vhost.into(),
            "type" => self.sample.info.kind.name().into(),
            "message_stats.publish_in" => rates.publish_in.total.into(),
            "message_stats.publish_out" => rates.publish_out.total.into(),
            "message_stats.publish_in_details.rate" => rates.publish_in.rate_milli.into(),
            "message_stats.publish_out_details.rate" => rates.publish_out.rate_milli.into(),
            "unroutable.count" => (rates.dropped.total + rates.returned.total).into(),
            _ => return None,
        })
    }
}
