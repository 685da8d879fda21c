//! Serves Fila, FireMQ and Amaquet on connections that the HTTP API has upgraded.

use std::sync::Arc;

use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tanda_api::upgrade;
use tanda_management::http::{
    Problem, SessionEndpoint, SessionLogin, SessionUpgrade, UpgradedConnection, transfer,
};
use tanda_model::VhostId;
use tanda_runtime::listen::{
    ConnectionSlot, Socket, connection_limit::ConnectionLimit, startup_gate::StartupGate,
};
use tokio::sync::watch;

use super::{
    Amaquet, Fila, Fire, Protocol, ProtocolService, connection::Connection, stream::Stream,
};

/// A protocol whose session can take its login from an HTTP request.
pub(super) trait Upgradable: Protocol {
    fn upgraded(session: Self::Session, login: SessionLogin) -> Self::Session;
}

/// The services of the protocols.
#[derive(Clone)]
pub(crate) struct Upgrades {
    /// Takes the ID of `fila.vhost`, which is known only when the gate opens.
    pub(crate) fila: Arc<dyn Fn(VhostId) -> ProtocolService<Fila> + Send + Sync>,
    pub(crate) fire: Arc<ProtocolService<Fire>>,
    pub(crate) amaquet: Arc<ProtocolService<Amaquet>>,
    pub(crate) gate: StartupGate,
    /// The limit of the messaging listeners.
    pub(crate) connection_limit: Arc<ConnectionLimit>,
}

impl SessionEndpoint for Upgrades {
    fn accept(
        &self,
        upgrade: SessionUpgrade,
        slot: Arc<ConnectionSlot>,
        stop: watch::Receiver<bool>,
    ) -> Result<UpgradedConnection, Problem> {
        let (permit, services) = (transfer(&slot, &self.connection_limit)?, self.clone());
        Ok(Box::pin(async move {
            match upgrade.protocol {
                upgrade::Protocol::Fila => {
                    let fila = (services.fila)(services.gate.fila_vhost().await);
                    serve(Arc::new(fila), upgrade, slot, stop).await;
                }
                upgrade::Protocol::FireMq => serve(services.fire, upgrade, slot, stop).await,
                upgrade::Protocol::Amaquet => serve(services.amaquet, upgrade, slot, stop).await,
            }
            drop(permit);
        }))
    }
}

async fn serve<P: Upgradable>(
    service: Arc<ProtocolService<P>>,
    upgrade: SessionUpgrade,
    slot: Arc<ConnectionSlot>,
    stop: watch::Receiver<bool>,
) {
    let Some((socket, read)) = reclaim(upgrade.socket).await else {
        return;
    };
    let connection = Connection::new(service, Stream::Socket(socket), slot, stop);
    Box::pin(connection.upgraded(upgrade.login, &read).run()).await;
}

/// Recovers the socket, and any bytes read after the request.
pub(super) async fn reclaim(upgrade: OnUpgrade) -> Option<(Socket, Vec<u8>)> {
    match upgrade.await.map(Upgraded::downcast::<TokioIo<Socket>>) {
        Ok(Ok(parts)) => return Some((parts.io.into_inner(), parts.read_buf.to_vec())),
        Ok(Err(upgraded)) => tracing::error!(
            ?upgraded,
            "bug: an upgraded connection has an unexpected socket type"
        ),
        Err(error) => tracing::debug!(%error, "a connection closed during its upgrade"),
    }
    None
}
