//! `GET /api/tanda/backup`: streams everything that is confirmed
//! (docs/development/formats/record-stream.md).
//!
//! The broker cannot reclaim the data that a running backup needs, so a client that stops reading
//! is disconnected after a timeout.

use std::{
    convert::Infallible,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use axum::{
    body::{Body, Bytes},
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use hyper::body::Frame;
use tanda_node::StreamWriter;
use tanda_runtime::recovery::backup::Backup;
use tokio::{
    runtime::Handle,
    sync::mpsc::{Receiver, Sender, channel},
    time::timeout,
};

use crate::blocking;
use crate::http::auth::AuthContext;
use crate::http::protocol::Problem;
use crate::http::route_table::Routes;
use crate::http::state::Api;

/// Number of chunks, about 1 MiB each, read ahead of the client.
const AHEAD: usize = 4;
/// How long a client may read nothing.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn routes(routes: &mut Routes) {
    routes.get("/api/tanda/backup", "Stream a backup", backup);
}

async fn backup(state: Api, auth: AuthContext) -> Result<Response, Problem> {
    auth.require_superadmin("backup")?;
    let answer = Backup::capture(&state.client)
        .await
        .ok()
        .ok_or_else(Problem::stopped)?;
    let mut source = answer.map_err(|refused| {
        Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "backup_refused",
            format!("cannot take a backup: {refused}"),
            "try again once that is resolved",
        )
    })?;
    source.add_clock(&state.clock);
    auth.audit_success("backup", "");
    let (pieces, receiver) = channel(AHEAD);
    let runtime = Handle::current();
    blocking::spawn(Box::new(move || read(source, &pieces, &runtime)));
    let mut response = Body::new(BackupBody { receiver, auth }).into_response();
    response.headers_mut().insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    Ok(response)
}

/// Streams the backup. A failed backup lacks its end marker, which is how the reader detects the
/// failure.
fn read(mut source: Backup, pieces: &Sender<Bytes>, runtime: &Handle) {
    if let Err(problem) = try_read(&mut source, pieces, runtime) {
        tracing::warn!(%problem, "a backup did not complete");
    }
}

fn try_read(source: &mut Backup, pieces: &Sender<Bytes>, runtime: &Handle) -> Result<(), String> {
    let mut out = Vec::new();
    let mut writer = StreamWriter::new(source.header()?, &mut out);
    while let Some(record) = source.next_record(runtime)? {
        writer.push(&record, &mut out);
        send(&mut out, pieces, runtime)?;
    }
    writer.finish(&mut out);
    send(&mut out, pieces, runtime)
}

fn send(out: &mut Vec<u8>, pieces: &Sender<Bytes>, runtime: &Handle) -> Result<(), String> {
    if out.is_empty() {
        return Ok(());
    }
    let piece = Bytes::from(std::mem::take(out));
    match runtime.block_on(timeout(STALL_TIMEOUT, pieces.send(piece))) {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) => Err("the client disconnected".to_owned()),
        Err(_) => Err("the client stopped reading".to_owned()),
    }
}

/// The response body. If the client's credentials become invalid, it ends early, without the end
/// marker.
struct BackupBody {
    receiver: Receiver<Bytes>,
    auth: AuthContext,
}

impl hyper::body::Body for BackupBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if !self.auth.is_still_superadmin() {
            return Poll::Ready(None);
        }
        let next = self.receiver.poll_recv(cx);
        next.map(|piece| piece.map(|piece| Ok(Frame::data(piece))))
    }
}
