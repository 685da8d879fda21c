//! A connection for watches, against a scripted peer.

use std::time::Duration;

use serde_json::Value;
use tanda_api::report::JobState;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::json;
use crate::jobs::JobError;
use crate::jobs::watch_connection::{Updates, WatchConnection};

struct Peer {
    stream: BufReader<DuplexStream>,
    connection: WatchConnection,
    is_closed: watch::Sender<bool>,
}

impl Peer {
    fn new() -> Self {
        let (client, server) = duplex(1 << 16);
        let is_closed = watch::Sender::new(false);
        Self {
            stream: BufReader::new(server),
            connection: WatchConnection::spawn(client, is_closed.subscribe()),
            is_closed,
        }
    }

    /// Starts a watch, and returns it with its number.
    async fn start(&mut self) -> (Updates, Value) {
        let updates = self.connection.clone().start("4:jobs:k".to_owned());
        let request = self.read().await;
        assert_eq!(request["handle"], "4:jobs:k");
        (updates, request["id"].clone())
    }

    async fn read(&mut self) -> Value {
        let mut line = String::new();
        self.stream.read_line(&mut line).await.unwrap();
        serde_json::from_str(&line).unwrap()
    }

    async fn write(&mut self, line: impl ToString) {
        let line = line.to_string() + "\n";
        self.stream.write_all(line.as_bytes()).await.unwrap();
    }
}

#[tokio::test]
async fn a_slow_reader_gets_the_latest_report_and_only_an_open_watch_is_ended() {
    let mut peer = Peer::new();
    let (mut slow, slow_id) = peer.start().await;
    let (mut refused, refused_id) = peer.start().await;
    let (dropped, dropped_id) = peer.start().await;
    for state in ["waiting", "running", "completed"] {
        peer.write(json!({ "id": slow_id, "report": { "state": state } }))
            .await;
    }
    peer.write(json!({ "id": refused_id, "status": 403, "error": { "code": "forbidden" } }))
        .await;
    assert!(refused.next().await.unwrap_err().has_code("forbidden"));
    assert_eq!(slow.next().await.unwrap().state, JobState::Completed);
    drop((slow, refused, dropped));
    assert_eq!(
        peer.read().await,
        json!({ "id": dropped_id, "handle": null })
    );
}

#[tokio::test(start_paused = true)]
async fn silence_ends_the_connection_and_empty_lines_keep_it() {
    let mut peer = Peer::new();
    let (mut updates, _) = peer.start().await;
    for _ in 0..6 {
        sleep(Duration::from_secs(5)).await;
        peer.write("").await;
    }
    let start = Instant::now();
    assert!(updates.next().await.unwrap_err().retryable());
    assert_eq!(start.elapsed(), Duration::from_secs(15));
    assert!(!peer.connection.is_open());
}

#[tokio::test]
async fn closing_the_client_ends_its_watches() {
    let mut peer = Peer::new();
    let (mut updates, _) = peer.start().await;
    peer.is_closed.send_replace(true);
    assert!(matches!(updates.next().await, Err(JobError::Closed)));
}
