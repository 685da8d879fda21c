//! Serves one HTTP connection.

mod availability;
mod peer_calls;
mod router;
mod starting;

use std::{
    convert::Infallible,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    Router,
    body::Body,
    http::{HeaderValue, Method, Request, Response, Uri, header},
    response::IntoResponse,
};
use hyper::{
    body::{Body as _, Incoming},
    server::conn::http1,
    service::Service as _,
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use parking_lot::Mutex;
use tanda_runtime::listen::{ConnectionSlot, Service, Socket, stop_requested};
use tokio::{sync::watch, task::JoinSet};

use super::{
    deps::ApiDeps,
    endpoints::reports::WatchUpgrade,
    endpoints::upgrade::{SessionEndpoint, SessionUpgrade, UpgradedConnection, transfer},
    protocol::{
        Peer, Problem,
        activity::{Activity, RequestBody, ResponseBody, Reuse},
        cookie::OverTls,
    },
    state::ApiState,
};

/// Timeout for a request head, including the idle time between requests on a keep-alive connection.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
const HEAD_BYTES_MAX: usize = 16 << 10;
const CLOSE: HeaderValue = HeaderValue::from_static("close");

/// The HTTP listener's service.
pub struct HttpService {
    state: Arc<ApiState>,
    /// Built for the first request, which keeps a broker that gets none smaller.
    router: OnceLock<TowerToHyperService<Router>>,
    web_socket: Option<Box<dyn UpgradeEndpoint>>,
    sessions: Box<dyn SessionEndpoint>,
}

/// A path at which a connection switches from HTTP to another protocol.
pub trait UpgradeEndpoint: Send + Sync {
    /// The path of the handshake.
    fn path(&self) -> &str;

    /// Accepts a handshake.
    ///
    /// # Errors
    /// The response that refuses it.
    fn handshake(
        &self,
        request: &mut Request<Incoming>,
        slot: Arc<ConnectionSlot>,
        stop: watch::Receiver<bool>,
    ) -> Result<(Response<()>, UpgradedConnection), Problem>;
}

/// State shared by the requests of one connection.
struct HttpConnection {
    peer: Peer,
    tls: OverTls,
    slot: Arc<ConnectionSlot>,
    activity: Arc<Activity>,
    upgraded: Mutex<Option<UpgradedConnection>>,
}

impl HttpService {
    /// Creates the service, and adds its background work to `tasks`.
    pub fn start(
        deps: ApiDeps,
        web_socket: Option<Box<dyn UpgradeEndpoint>>,
        sessions: Box<dyn SessionEndpoint>,
        tasks: &mut JoinSet<()>,
    ) -> Self {
        let state = Arc::new(ApiState::new(deps));
        tasks.spawn(peer_calls::serve_peers(Arc::clone(&state)));
        state.monitor.start(tasks);
        Self {
            state,
            router: OnceLock::new(),
            web_socket,
            sessions,
        }
    }

    fn router(&self) -> &TowerToHyperService<Router> {
        let build = || TowerToHyperService::new(router::router(Arc::clone(&self.state)));
        self.router.get_or_init(build)
    }

    async fn answer(
        &self,
        conn: &HttpConnection,
        mut request: Request<Incoming>,
    ) -> Response<Body> {
        conn.activity.on_progress();
        if let Err(problem) = starting::hold(&self.state, &mut request).await {
            return problem.into_response();
        }
        if let Some(endpoint) = &self.web_socket
            && request.uri().path() == endpoint.path()
        {
            let (slot, stop) = (Arc::clone(&conn.slot), self.state.stop.clone());
            let enabled = self.state.check_upgrades();
            return match enabled.and_then(|()| endpoint.handshake(&mut request, slot, stop)) {
                Err(problem) => problem.into_response(),
                Ok((response, upgraded)) => {
                    *conn.upgraded.lock() = Some(upgraded);
                    response.map(|()| Body::empty())
                }
            };
        }
        // Here the slash would turn an empty exchange name into all of a user's exchanges.
        let is_ambiguous = request.method() == Method::DELETE
            && request.uri().path().starts_with("/api/topic-permissions/");
        if !is_ambiguous {
            trim_trailing_slash(request.uri_mut());
        }
        request.extensions_mut().insert(conn.peer);
        request.extensions_mut().insert(conn.tls);
        request.extensions_mut().insert(Arc::clone(&conn.activity));
        let activity = Arc::clone(&conn.activity);
        let is_read = Arc::new(AtomicBool::new(request.body().is_end_stream()));
        let request = request.map(|body| RequestBody {
            body,
            activity,
            is_read: Arc::clone(&is_read),
            piece_bytes: 0,
        });
        let Ok(mut response) = self.router().call(request).await;
        if let Some(upgrade) = response.extensions_mut().remove::<SessionUpgrade>() {
            match self
                .sessions
                .accept(upgrade, Arc::clone(&conn.slot), self.state.stop.clone())
            {
                Ok(upgraded) => *conn.upgraded.lock() = Some(upgraded),
                Err(problem) => response = problem.into_response(),
            }
        }
        if let Some(upgrade) = response.extensions_mut().remove::<WatchUpgrade>() {
            match transfer(&conn.slot, &self.state.messaging_limit) {
                Ok(permit) => {
                    let served = upgrade.serve(Arc::clone(&self.state));
                    *conn.upgraded.lock() = Some(Box::pin(async { (served.await, permit).0 }));
                }
                Err(problem) => response = problem.into_response(),
            }
        }
        // `hyper` may close a connection with an unread body without saying so, and the client's
        // next request on it would then fail.
        if !is_read.load(Ordering::Relaxed) {
            response.headers_mut().insert(header::CONNECTION, CLOSE);
        }
        response
    }
}

impl HttpConnection {
    /// Keeps the connection alive only while half of the listener is free for new ones. An upgraded
    /// connection has already left the listener.
    fn respond(&self, mut response: Response<Body>) -> Response<ResponseBody> {
        let reuse = if self.slot.is_crowded() {
            response.headers_mut().insert(header::CONNECTION, CLOSE);
            Reuse::Close
        } else {
            Reuse::KeepAlive
        };
        response.map(|body| ResponseBody::new(body, reuse, Arc::clone(&self.activity)))
    }
}

/// RabbitMQ ignores a slash at the end of an API path, and its tools rely on that.
fn trim_trailing_slash(uri: &mut Uri) {
    let Some(path) = uri
        .path()
        .strip_suffix('/')
        .filter(|it| it.starts_with("/api/"))
    else {
        return;
    };
    let query = uri.query().map(|it| format!("?{it}")).unwrap_or_default();
    if let Ok(trimmed) = format!("{path}{query}").parse() {
        *uri = trimmed;
    }
}

impl Service for HttpService {
    async fn serve(
        self: Arc<Self>,
        socket: Socket,
        slot: Arc<ConnectionSlot>,
        mut stop: watch::Receiver<bool>,
    ) {
        let conn = HttpConnection {
            peer: Peer(Some(socket.client_addr())),
            tls: OverTls(socket.is_tls()),
            activity: Activity::new(Arc::clone(&slot)),
            slot,
            upgraded: Mutex::default(),
        };
        let service = hyper::service::service_fn(|request| async {
            Ok::<_, Infallible>(conn.respond(self.answer(&conn, request).await))
        });
        let served = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_TIMEOUT)
            .max_buf_size(HEAD_BYTES_MAX)
            .serve_connection(TokioIo::new(socket), service)
            .with_upgrades();
        let mut served = std::pin::pin!(served);
        let ended = tokio::select! {
            ended = served.as_mut() => ended,
            () = conn.activity.stalled() => {
                tracing::debug!("closed an HTTP connection whose client stalled");
                return;
            }
            () = stop_requested(&mut stop) => {
                served.as_mut().graceful_shutdown();
                served.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "an HTTP connection failed");
            return;
        }
        let upgraded = conn.upgraded.lock().take();
        if let Some(connection) = upgraded {
            connection.await;
        }
    }
}
