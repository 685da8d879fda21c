//! The reuse of connections, and the requests that wait for one.

use std::cell::Cell;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use hyper::{Method, Request};
use tanda_http::{FetchError, Pool, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};

use crate::management::Management;

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE: &[u8] = b"HTTP/1.1 204 X\r\n\r\n";

/// A server in memory, and a pool of connections to it.
struct Server {
    pool: Pool,
    delay: Duration,
    /// The number of requests that each connection answers. It closes after reading one more.
    responses: usize,
    connections: Cell<usize>,
}

impl Server {
    fn new(delay: Duration, responses: usize) -> Self {
        Self {
            pool: Pool::new(TIMEOUT, 0),
            delay,
            responses,
            connections: Cell::new(0),
        }
    }

    async fn fetch(&self, method: Method) -> Result<(), FetchError> {
        let request = Request::builder().method(method).body(Bytes::new());
        let dial = || async { Ok(self.connect()) };
        self.pool.fetch(request.unwrap(), dial).await.map(drop)
    }

    fn connect(&self) -> Box<dyn Stream> {
        self.connections.update(|it| it + 1);
        let (client, mut server) = duplex(1024);
        let Self {
            delay, responses, ..
        } = *self;
        tokio::spawn(async move {
            for _ in 0..responses {
                read_request(&mut server).await?;
                sleep(delay).await;
                server.write_all(RESPONSE).await?;
            }
            read_request(&mut server).await
        });
        Box::new(client)
    }
}

async fn read_request(stream: &mut impl Stream) -> io::Result<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_burst_that_outlasts_the_timeout_shares_eight_connections() {
    let server = Server::new(TIMEOUT / 2, usize::MAX);
    for result in join_all((0..100).map(|_| server.fetch(Method::DELETE))).await {
        result.unwrap();
    }
    assert_eq!(server.connections.get(), 8);
    // The broker would soon close them.
    sleep(Duration::from_secs(20)).await;
    server.fetch(Method::DELETE).await.unwrap();
    assert_eq!(server.connections.get(), 9);
}

#[tokio::test(start_paused = true)]
async fn a_burst_to_a_silent_server_fails_soon_and_only_sent_changes_are_in_doubt() {
    let server = Server::new(100 * TIMEOUT, 1);
    let start = Instant::now();
    let results = join_all((0..100).map(|_| server.fetch(Method::DELETE))).await;
    assert!(start.elapsed() <= 2 * TIMEOUT);
    let errors = results.into_iter().map(Result::unwrap_err);
    let in_doubt = errors.filter(|it| it.may_have_effect).count();
    assert_eq!(in_doubt, server.connections.get());
    assert!(in_doubt <= 16, "{in_doubt}");
}

#[tokio::test(start_paused = true)]
async fn only_a_read_is_repeated_after_it_was_sent() {
    let server = Server::new(Duration::ZERO, 1);
    server.fetch(Method::GET).await.unwrap();
    server.fetch(Method::GET).await.unwrap();
    assert!(
        server
            .fetch(Method::DELETE)
            .await
            .unwrap_err()
            .may_have_effect
    );
    assert_eq!(server.connections.get(), 2);

    let closing = Server::new(Duration::ZERO, 0);
    assert!(
        !closing
            .fetch(Method::GET)
            .await
            .unwrap_err()
            .may_have_effect
    );
    assert_eq!(closing.connections.get(), 3);
}

/// The test's only thread closes each connection just before the next request.
#[tokio::test]
async fn a_change_avoids_a_connection_whose_end_the_runtime_has_not_noticed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let management = Management::builder(url).build().unwrap();
    for _ in 0..10 {
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            read_request(&mut stream).await.unwrap();
            stream.write_all(RESPONSE).await.unwrap();
            Ok(stream)
        };
        let change = management.http.call::<()>(Method::DELETE, "/", None);
        drop(tokio::try_join!(change, serve).unwrap());
    }
}
