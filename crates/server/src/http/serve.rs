//! Serves one HTTP connection.

use axum::http::Method;
use std::{
    convert::Infallible,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    Router,
    body::Body,
    http::{HeaderValue, Request, Response, Uri, header},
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
use tokio::sync::watch;

use super::{
    ApiState, Fire,
    activity::{Activity, RequestBody, ResponseBody},
    api,
    auth::Peer,
    cookie::OverTls,
    fire::{self, Upgrade},
    problem::Problem,
    starting,
};
use crate::{
    listen::{ConnectionSlot, Service, Socket},
    server::is_set,
};

/// Timeout for a request head, including the idle time between requests on a keep-alive connection.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
const HEAD_BYTES_MAX: usize = 16 << 10;

/// The HTTP listener's service.
#[derive(Debug)]
pub(crate) struct Server {
    state: Arc<ApiState>,
    /// Built for the first request, which keeps a broker that gets none smaller.
    router: OnceLock<TowerToHyperService<Router>>,
    /// Settings for WebSocket connections; `None` if they are disabled.
    fire: Option<Fire>,
}

/// The upgrade to perform after the last response.
type Next = Mutex<Option<Upgrade>>;

/// State shared by the requests of one connection.
struct Client {
    peer: Peer,
    tls: OverTls,
    slot: Arc<ConnectionSlot>,
    activity: Arc<Activity>,
    next: Next,
}

impl Server {
    pub(crate) const fn new(state: Arc<ApiState>, fire: Option<Fire>) -> Self {
        Self {
            state,
            router: OnceLock::new(),
            fire,
        }
    }

    fn router(&self) -> &TowerToHyperService<Router> {
        let build = || TowerToHyperService::new(api::router(Arc::clone(&self.state)));
        self.router.get_or_init(build)
    }

    async fn answer(&self, client: &Client, mut request: Request<Incoming>) -> Response<Body> {
        if !client.activity.on_work() {
            return Problem::busy().into_response();
        }
        if let Err(problem) = starting::hold(&self.state, &mut request).await {
            return problem.into_response();
        }
        if let Some(fire) = &self.fire
            && request.uri().path() == fire::PATH
        {
            return handshake(fire, &client.slot, &mut request, &client.next);
        }
        // Here the slash would turn an empty exchange name into all of a user's exchanges.
        let is_ambiguous = request.method() == Method::DELETE
            && request.uri().path().starts_with("/api/topic-permissions/");
        if !is_ambiguous {
            trim_trailing_slash(request.uri_mut());
        }
        request.extensions_mut().insert(client.peer);
        request.extensions_mut().insert(client.tls);
        request
            .extensions_mut()
            .insert(Arc::clone(&client.activity));
        let activity = Arc::clone(&client.activity);
        let is_read = Arc::new(AtomicBool::new(request.body().is_end_stream()));
        let request = request.map(|body| RequestBody {
            body,
            activity,
            is_read: Arc::clone(&is_read),
        });
        let Ok(mut response) = self.router().call(request).await;
        // `hyper` may close a connection with an unread body without saying so, and the client's
        // next request on it would then fail.
        if !is_read.load(Ordering::Relaxed) {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(header::CONNECTION, close);
        }
        response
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

fn handshake(
    fire: &Fire,
    slot: &ConnectionSlot,
    request: &mut Request<Incoming>,
    next: &Next,
) -> Response<Body> {
    match fire.handshake(request) {
        Err(problem) => problem.into_response(),
        Ok((response, upgrade)) => {
            *next.lock().unwrap_or_else(PoisonError::into_inner) = Some(upgrade);
            // The connection now counts against the messaging limit instead.
            drop(slot.take_permit());
            response.map(|()| Body::empty())
        }
    }
}

impl Service for Server {
    async fn serve(
        self: Arc<Self>,
        socket: Socket,
        slot: Arc<ConnectionSlot>,
        mut stop: watch::Receiver<bool>,
    ) {
        let client = Client {
            peer: Peer(socket.peer_addr()),
            tls: OverTls(socket.is_tls()),
            activity: Activity::new(Arc::clone(&slot)),
            slot: Arc::clone(&slot),
            next: Next::default(),
        };
        let service = hyper::service::service_fn(|request| async {
            let response = self.answer(&client, request).await;
            let activity = Arc::clone(&client.activity);
            Ok::<_, Infallible>(response.map(|body| ResponseBody::new(body, activity)))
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
            () = client.activity.stalled() => {
                tracing::debug!("closed an HTTP connection whose client stalled");
                return;
            }
            () = is_set(&mut stop) => {
                served.as_mut().graceful_shutdown();
                served.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "an HTTP connection failed");
            return;
        }
        let next = client
            .next
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        if let (Some(upgrade), Some(fire)) = (next, &self.fire) {
            fire.serve_stream(upgrade, slot, stop).await;
        }
    }
}
