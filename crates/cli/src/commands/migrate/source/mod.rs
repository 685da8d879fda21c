//! The broker that the messages come from.

mod address;
pub(super) mod connection;

use std::{cell::RefCell, collections::VecDeque, rc::Rc};

use serde_json::Value;
use tanda_api::identity::Identity;

pub(super) use self::address::SourceArgs;
use self::{
    address::{Listener, SourceAddress},
    connection::{Connection, Counts, Greeting},
};
use super::{
    api::{Api, QueueName, text},
    error::Error,
};
use crate::failure::Failure;

const IDLE_CONNECTIONS_MAX: usize = 32;

pub(super) struct Source {
    pub(super) api: Api,
    pub(super) overview: Value,
    amqp: Listener,
    target: Rc<Api>,
    /// The least recently used first.
    idle: RefCell<VecDeque<Connection>>,
}

impl Source {
    pub(super) async fn open(
        address: SourceAddress,
        target: Rc<Api>,
        vhost: Option<String>,
    ) -> Result<Self, Failure> {
        let api = Api::of_source(address.http_client(), address.prefix.clone(), vhost);
        check_not_target(api.identity().await?.as_ref(), &target, "--from").await?;
        let overview = api.read("/api/overview").await?;
        let source = Self {
            amqp: address.into_amqp(&overview)?,
            api,
            overview,
            target,
            idle: RefCell::default(),
        };
        source.dial().await?;
        Ok(source)
    }

    pub(super) fn is_rabbitmq(&self) -> bool {
        !text(&self.overview, "erlang_version").is_empty()
    }

    pub(super) async fn counts(&self, queue: &QueueName) -> Result<Counts, Error> {
        let mut connection = self.connect(&queue.vhost).await?;
        let counts = connection.counts(&queue.name).await;
        self.release(connection, counts).await
    }

    /// An idle connection, or a new one.
    pub(super) async fn connect(&self, vhost: &str) -> Result<Connection, Error> {
        if let Some(idle) = self.take_idle(|it| it.vhost == vhost && !it.is_heartbeat_due()) {
            return Ok(idle);
        }
        let mut connection = Box::pin(self.dial()).await?;
        connection.log_in(&self.amqp, vhost).await?;
        Ok(connection)
    }

    /// Keeps a connection for reuse, unless its last `result` is an error.
    pub(super) async fn release<T>(
        &self,
        connection: Connection,
        result: Result<T, Error>,
    ) -> Result<T, Error> {
        match &result {
            Ok(_) => self.idle.borrow_mut().push_back(connection),
            // The other connections have probably failed too.
            Err(Error::Unavailable(_)) => self.idle.borrow_mut().clear(),
            Err(_) => connection.close().await,
        }
        let is_full = self.idle.borrow().len() > IDLE_CONNECTIONS_MAX;
        if let Some(oldest) = self.take_idle(|_| is_full) {
            oldest.close().await;
        }
        result
    }

    /// Closes the idle connections that would need a heartbeat.
    pub(super) async fn close_unused(&self) {
        while let Some(connection) = self.take_idle(Connection::is_heartbeat_due) {
            connection.close().await;
        }
    }

    pub(super) async fn close(&self) {
        for connection in self.idle.take() {
            connection.close().await;
        }
    }

    fn take_idle(&self, wanted: impl Fn(&Connection) -> bool) -> Option<Connection> {
        let mut idle = self.idle.borrow_mut();
        idle.iter().position(wanted).and_then(|at| idle.remove(at))
    }

    /// Checks the listener before every login, because the source's host name may be pointed at
    /// the target during a migration.
    async fn dial(&self) -> Result<Connection, Error> {
        let mut connection = Connection::dial(&self.amqp).await?;
        let greeting = connection.greet().await?;
        let name = format!("the AMQP listener at {}", self.amqp.authority());
        if !self.is_own(&greeting, &name).await? {
            return Err(Error::Permanent(format!(
                "{name} does not belong to {}; pass that broker's listener with --from-amqp",
                self.api
            )));
        }
        Ok(connection)
    }

    async fn is_own(&self, greeting: &Greeting, name: &str) -> Result<bool, Error> {
        if greeting.is_rabbitmq {
            let expected = text(&self.overview, "cluster_name");
            return Ok(self.is_rabbitmq() && greeting.cluster_name == expected);
        }
        let found = Connection::dial(&self.amqp).await?.identity().await?;
        check_not_target(
            found.as_ref(),
            &self.target,
            &format!("{name} (--from-amqp)"),
        )
        .await?;
        Ok(match (found, self.api.identity().await?) {
            (Some(found), Some(expected)) => found.is_same_broker(&expected),
            (None, None) => !self.is_rabbitmq(),
            (Some(_), None) | (None, Some(_)) => false,
        })
    }
}

async fn check_not_target(
    source: Option<&Identity>,
    target: &Api,
    name: &str,
) -> Result<(), Error> {
    let address = target.authority();
    match target.identity().await? {
        None => Err(Error::Permanent(format!(
            "the target at {address} is not Tanda; name the target with --url"
        ))),
        Some(it) if source.is_some_and(|source| source.is_same_broker(&it)) => {
            Err(Error::Permanent(format!(
                "the source is the target: {name} and {address} (--url) are the same broker"
            )))
        }
        Some(_) => Ok(()),
    }
}
