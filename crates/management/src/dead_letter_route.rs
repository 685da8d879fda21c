//! Finds the queues that a queue's dead letters can reach.

use std::{collections::BTreeSet, sync::Arc};

use tanda_model::{
    ExchangeKind, Millis, VhostId,
    manage::routing::{
        BindingCursor, BindingFilter, BindingRow, ExchangeSample, ReadBindings, RouteTrace,
        SampleExchange, TestRoute,
    },
    parameter::definition::ALTERNATE_EXCHANGE,
    settings::DeadLetterTarget,
};
use tanda_runtime::client::ClientError;
use tanda_session::{Permits, amqp::SingleMessage, login::Unrestricted};
use tanda_wire::amqp::{Properties, ShortStr};

use crate::{admin::Admin, arguments};

/// The most exchanges that one search visits.
const EXCHANGES_MAX: usize = 64;
/// The most bindings that it reads of each.
const BINDINGS_MAX: usize = 10_000;

/// Where dead letters go.
#[derive(Clone, Debug, Default)]
pub(crate) struct Route {
    /// A queue that the settings name need not exist.
    pub(crate) queues: BTreeSet<String>,
    /// False if a dead letter's own routing key or headers may match no binding.
    pub(crate) takes_all: bool,
}

/// Searches the bindings of one virtual host.
pub(crate) struct RouteFinder<'a, A> {
    pub(crate) client: &'a mut A,
    pub(crate) vhost: VhostId,
}

impl Route {
    fn to(queues: impl IntoIterator<Item = String>) -> Self {
        let queues = BTreeSet::from_iter(queues);
        Self {
            takes_all: !queues.is_empty(),
            queues,
        }
    }
}

impl<A: Admin> RouteFinder<'_, A> {
    pub(crate) async fn find(
        &mut self,
        queue: &str,
        target: &DeadLetterTarget,
    ) -> Result<Route, ClientError> {
        let (exchange, key) = match target {
            DeadLetterTarget::None => return Ok(Route::default()),
            DeadLetterTarget::Paired => return Ok(Route::to([format!("{queue}.dlq")])),
            DeadLetterTarget::Exchange { name, routing_key } => (name, routing_key.as_deref()),
        };
        if exchange.is_empty() {
            // A message that was sent to a queue has that queue's name as its routing key.
            return Ok(Route::to([key.unwrap_or(queue).to_owned()]));
        }
        if let Some(key) = key
            && let Some(trace) = self.trace(exchange, key).await?
            && self.route_by_key(&trace.exchanges).await?
        {
            return Ok(Route::to(trace.queues.iter().map(ToString::to_string)));
        }
        self.follow_bindings(exchange).await
    }

    /// Routes a message without headers; `None` if that fails.
    async fn trace(
        &mut self,
        exchange: &str,
        key: &str,
    ) -> Result<Option<RouteTrace>, ClientError> {
        const NO_PROPERTIES: [u8; 2] = [0; 2];
        let build = || {
            let message = SingleMessage {
                exchange: ShortStr::try_from(exchange).ok()?,
                routing_key: ShortStr::try_from(key).ok()?,
                properties: Properties::decode(&NO_PROPERTIES).ok()?,
                body: &[],
            };
            let permits = Permits {
                identity: &Unrestricted::new(""),
                vhost: "",
            };
            message.into_batch(self.vhost, permits, Millis(0)).ok()
        };
        let Some(batch) = build() else {
            return Ok(None);
        };
        Ok(self.client.ask(TestRoute { batch }).await?.ok())
    }

    /// Whether the exchanges treat all messages with one routing key alike.
    async fn route_by_key(&mut self, exchanges: &[Arc<str>]) -> Result<bool, ClientError> {
        use ExchangeKind::{Direct, Fanout, Topic};
        for name in exchanges.iter().take(EXCHANGES_MAX) {
            let kind = self.exchange(name).await?.map(|it| routing_kind(&it));
            if !matches!(kind, Some(Direct | Fanout | Topic)) {
                return Ok(false);
            }
        }
        Ok(exchanges.len() <= EXCHANGES_MAX)
    }

    /// Collects every queue that some message could reach.
    async fn follow_bindings(&mut self, first: &str) -> Result<Route, ClientError> {
        let (mut route, mut visited) = (Route::default(), BTreeSet::new());
        let mut open = vec![(first.to_owned(), true)];
        while visited.len() < EXCHANGES_MAX
            && let Some((name, receives_all)) = open.pop()
        {
            if name.is_empty() || !visited.insert((name.clone(), receives_all)) {
                continue;
            }
            let Some(exchange) = self.exchange(&name).await? else {
                continue;
            };
            let (kind, bindings) = (routing_kind(&exchange), self.bindings(&name).await?);
            if !bindings.iter().any(|it| matches_all(kind, it)) {
                let receives_rest = receives_all && !bindings.iter().any(|it| it.is_to_exchange);
                open.extend(alternate(&exchange).map(|it| (it, receives_rest)));
            }
            for binding in bindings {
                let takes_all = receives_all && matches_all(kind, &binding);
                if binding.is_to_exchange {
                    open.push((binding.destination.to_string(), takes_all));
                } else {
                    route.queues.insert(binding.destination.to_string());
                    route.takes_all |= takes_all;
                }
            }
        }
        Ok(route)
    }

    async fn exchange(&mut self, name: &str) -> Result<Option<Box<ExchangeSample>>, ClientError> {
        let (vhost, name) = (self.vhost, name.to_owned());
        self.client.ask(SampleExchange { vhost, name }).await
    }

    async fn bindings(&mut self, source: &str) -> Result<Vec<BindingRow>, ClientError> {
        let (mut all, mut next) = (Vec::new(), Some(BindingCursor::default()));
        while let Some(cursor) = next.take().filter(|_| all.len() < BINDINGS_MAX) {
            let filter = BindingFilter {
                vhost: Some(self.vhost),
                source: Some(source.to_owned()),
                destination: None,
            };
            if let Some(slice) = self.client.ask(ReadBindings { filter, cursor }).await? {
                all.extend(slice.items);
                next = slice.next;
            }
        }
        Ok(all)
    }
}

/// Whether an exchange with this binding routes every message.
fn matches_all(kind: ExchangeKind, binding: &BindingRow) -> bool {
    match kind {
        ExchangeKind::Fanout | ExchangeKind::ConsistentHash | ExchangeKind::LocalRandom => true,
        ExchangeKind::Topic => &*binding.key == "#",
        ExchangeKind::Direct | ExchangeKind::Headers | ExchangeKind::Delayed => false,
    }
}

/// A delayed exchange routes as another type.
fn routing_kind(exchange: &ExchangeSample) -> ExchangeKind {
    let info = &exchange.info;
    let name = text(&info.args, "x-delayed-type").filter(|_| info.kind == ExchangeKind::Delayed);
    let mut kinds = ExchangeKind::ALL.into_iter();
    kinds
        .find(|it| Some(it.name()) == name.as_deref())
        .unwrap_or(info.kind)
}

fn alternate(exchange: &ExchangeSample) -> Option<String> {
    text(&exchange.info.args, ALTERNATE_EXCHANGE)
        .or_else(|| text(&exchange.policy.as_ref()?.definition, ALTERNATE_EXCHANGE))
}

fn text(table: &[u8], key: &str) -> Option<String> {
    arguments::decode(table)
        .get(key)?
        .as_str()
        .map(str::to_owned)
}
