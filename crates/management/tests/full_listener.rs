//! More HTTP connections than the listener holds: bursts, and idle or slow peers.

use std::{
    io::{self, Read, Write},
    net::TcpStream,
    thread,
    time::Duration,
};

use futures_util::future::join_all;
use serde_json::{Value, json};
use tanda_client::jobs::{Definition, JobState, Jobs, Tracked};
use tanda_runtime::host::open_files;
use tanda_test_support::{TestServer, dial, read_until};

const LISTENER_CONNECTIONS: usize = 256;
const REPORT: Definition<Value> = Definition::new("report").queue("q");
const READYZ: &[u8] = b"GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n";

fn start() -> TestServer {
    // Both ends of each connection are in this process.
    open_files::raise_limit();
    TestServer::start(&[])
}

fn client(server: &TestServer) -> Jobs {
    let url = format!("http://{}", server.address("http"));
    Jobs::builder().url(url).build().unwrap()
}

fn connections(server: &TestServer, count: usize) -> Vec<TcpStream> {
    (0..count).map(|_| dial(server.address("http"))).collect()
}

/// Runs `burst`, and checks that `/readyz` answers meanwhile.
fn while_ready<T: Send>(server: &TestServer, burst: impl Future<Output = T> + Send) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().unwrap();
    thread::scope(|scope| {
        let burst = scope.spawn(|| runtime.block_on(burst));
        while !burst.is_finished() {
            assert_eq!(server.get("/readyz").0, 200);
            thread::sleep(Duration::from_millis(20));
        }
        burst.join().unwrap()
    })
}

async fn send_thousand(jobs: &Jobs) -> Vec<Tracked> {
    let sent = join_all((0..1000).map(|_| jobs.send_tracked(REPORT.job(&json!({}))))).await;
    sent.into_iter().map(Result::unwrap).collect()
}

#[test]
fn a_thousand_requests_on_their_own_connections_succeed() {
    let server = start();
    let sent = while_ready(&server, send_thousand(&client(&server)));
    for method in ["GET", "DELETE"] {
        while_ready(&server, async {
            // As an event loop does, the client opens all connections before it uses the first.
            let mut all = connections(&server, sent.len());
            for (stream, job) in all.iter_mut().zip(&sent) {
                let path = format!("/api/tanda/queues/q/messages/{}", job.receipt.id);
                let headers = "Host: localhost\r\nConnection: close";
                let request = format!("{method} {path} HTTP/1.1\r\n{headers}\r\n\r\n");
                stream.write_all(request.as_bytes()).unwrap();
            }
            for stream in all {
                let response = io::read_to_string(stream).unwrap();
                assert!(response.starts_with("HTTP/1.1 200 "), "{response:?}");
            }
        });
    }
}

#[test]
fn a_thousand_concurrent_calls_of_one_client_succeed() {
    let server = start();
    let jobs = client(&server);
    while_ready(&server, async {
        let sent = send_thousand(&jobs).await;
        for state in join_all(sent.iter().map(|it| jobs.status(&it.handle))).await {
            assert_eq!(state.unwrap(), JobState::Waiting);
        }
        for is_cancelled in join_all(sent.iter().map(|it| jobs.cancel(&it.handle))).await {
            assert!(is_cancelled.unwrap());
        }
    });
}

#[test]
fn the_first_sends_of_five_hundred_clients_succeed() {
    let server = start();
    let clients: Vec<_> = (0..500).map(|_| client(&server)).collect();
    let sends = clients
        .iter()
        .map(|it| it.send_tracked(REPORT.job(&json!({}))));
    for sent in while_ready(&server, join_all(sends)) {
        sent.unwrap();
    }
}

#[test]
fn half_of_the_connections_are_kept_alive_and_those_are_not_evicted() {
    let server = start();
    let mut kept = Vec::new();
    for _ in 0..LISTENER_CONNECTIONS / 2 {
        let mut stream = dial(server.address("http"));
        stream.write_all(READYZ).unwrap();
        read_until(&mut stream, b"\r\n\r\nok\n");
        kept.push(stream);
    }
    let mut further = dial(server.address("http"));
    further.write_all(READYZ).unwrap();
    let response = io::read_to_string(further).unwrap();
    assert!(response.contains("connection: close\r\n"), "{response}");

    // These take several rounds of evictions.
    let _silent = connections(&server, 4 * LISTENER_CONNECTIONS);
    assert_eq!(server.get("/readyz").0, 200);
    for mut stream in kept {
        stream.write_all(READYZ).unwrap();
        read_until(&mut stream, b"\r\n\r\nok\n");
    }
}

#[test]
fn trickled_heads_and_bodies_do_not_keep_others_out() {
    let head = "POST /api/tanda/scripts/check HTTP/1.1\r\nHost: localhost\r\n\
                Content-Type: application/json\r\nContent-Length: 1000000\r\n";
    for end in ["X-Unfinished: ", "\r\n"] {
        let server = start();
        let mut slow = connections(&server, LISTENER_CONNECTIONS);
        for stream in &mut slow {
            write!(stream, "{head}{end}").unwrap();
        }
        thread::scope(|scope| {
            let probe = scope.spawn(|| server.get("/readyz").0);
            while !probe.is_finished() {
                for stream in &mut slow {
                    // The write fails once the connection is evicted.
                    drop(stream.write_all(b" "));
                }
                thread::sleep(Duration::from_millis(50));
            }
            assert_eq!(probe.join().unwrap(), 200);
        });
        // The others are still open, so no timeout has made the room.
        let is_open = |mut stream: &TcpStream| {
            stream.set_nonblocking(true).unwrap();
            (stream.read(&mut [0])).is_err_and(|it| it.kind() == io::ErrorKind::WouldBlock)
        };
        let open = slow.iter().filter(|it| is_open(it)).count();
        assert_eq!(open, LISTENER_CONNECTIONS - 1, "{end:?}");
    }
}
