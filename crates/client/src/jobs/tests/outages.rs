//! Slow loads, silent hosts and failing proxies.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep, timeout};

use crate::jobs::JobError;
use crate::jobs::broker::outlast_outage;
use crate::jobs::cached::Cached;
use crate::jobs::hosts::Hosts;
use crate::jobs::queues::Queues;
use crate::management::{Management, ManagementError};

const SECOND: Duration = Duration::from_secs(1);

/// Each load takes a second and returns its number, counted from `first`. Number 0 fails.
fn loads(first: u32) -> impl Fn(Option<u32>) -> BoxFuture<'static, Result<u32, JobError>> {
    let count = Arc::new(AtomicU32::new(first));
    move |_| {
        let number = count.fetch_add(1, Ordering::Relaxed);
        Box::pin(async move {
            sleep(SECOND).await;
            (number > 0).then_some(number).ok_or(JobError::Closed)
        })
    }
}

fn hosts(names: &[&str]) -> Hosts {
    let host = |name| Management::builder(format!("http://{name}:1")).build();
    Hosts::new(names.iter().map(|it| host(it).unwrap()).collect())
}

async fn respond(host: Management) -> Result<String, ManagementError> {
    match &*host.http.address {
        "silent:1" => pending().await,
        "cut:1" => Err(ManagementError::Connection {
            outcome_unknown: true,
            reason: String::new(),
        }),
        "proxy:1" => Err(rejected(503, "")),
        "electing:1" => Err(rejected(503, "no_leader")),
        address => Ok(address.to_owned()),
    }
}

fn rejected(status: u16, code: &str) -> ManagementError {
    ManagementError::Rejected {
        status,
        code: code.to_owned(),
        message: String::new(),
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_callers_share_a_load_and_its_error_is_not_kept() {
    let cached = Cached::default();
    let load = loads(0);
    let get = || cached.get(|_| true, &load);
    assert!(matches!(tokio::join!(get(), get()), (Err(_), Err(_))));
    assert!(matches!(tokio::join!(get(), get()), (Ok(1), Ok(1))));
    assert_eq!(get().await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_load_outlasts_its_caller_and_a_refresh_delays_no_caller() {
    let cached = Cached::default();
    let load = loads(1);
    let get = || {
        cached.refresh(60 * SECOND, &load);
        timeout(SECOND / 10, cached.get(|_| true, &load))
    };
    get().await.unwrap_err();
    for (pause_s, expected) in [(1, 1), (60, 1), (0, 1), (2, 2)] {
        sleep(pause_s * SECOND).await;
        assert_eq!(get().await.unwrap().unwrap(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_overtakes_a_silent_host_which_later_requests_avoid() {
    let hosts = hosts(&["silent", "proxy", "up"]);
    let start = Instant::now();
    assert_eq!(hosts.read(respond).await.unwrap(), "up:1");
    assert_eq!(hosts.change(respond).await.unwrap(), "up:1");
    assert_eq!(start.elapsed(), SECOND / 4);
}

#[tokio::test(start_paused = true)]
async fn a_change_with_an_unknown_outcome_fails_and_the_next_uses_another_host() {
    let hosts = hosts(&["electing", "cut", "up"]);
    assert!(hosts.change(respond).await.unwrap_err().outcome_unknown());
    assert_eq!(hosts.change(respond).await.unwrap(), "up:1");
}

#[tokio::test(start_paused = true)]
async fn a_read_is_repeated_at_a_silent_load_balancer_but_not_for_ever() {
    let attempts = AtomicU32::new(0);
    let request = |host| {
        attempts.fetch_add(1, Ordering::Relaxed);
        respond(host)
    };
    let hosts = hosts(&["silent"]);
    timeout(60 * SECOND, hosts.read(request)).await.unwrap_err();
    assert_eq!(attempts.into_inner(), 5);
}

#[tokio::test(start_paused = true)]
async fn only_a_send_repeats_a_change_after_the_503_of_a_proxy() {
    let plain = hosts(&["proxy", "up"]);
    assert!(plain.change(respond).await.unwrap_err().retryable());
    let of_send = hosts(&["proxy", "up"]);
    outlast_outage(|| of_send.change(respond)).await.unwrap();
}

#[tokio::test]
async fn a_failed_creation_of_a_queue_leaves_no_send_in_doubt() {
    for response in ["HTTP/1.1 502 X\r\ncontent-length: 0\r\n\r\n", ""] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let hosts = Hosts::new(vec![Management::builder(url).build().unwrap()]);
        let queue = Queues::new(hosts).get("q", false);
        let proxy = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            while stream.read_u8().await.unwrap() != b'}' {}
            stream.write_all(response.as_bytes()).await.unwrap();
        };
        let send = || async { Err::<(), _>(rejected(404, "queue_not_found").into()) };
        let (sent, ()) = tokio::join!(queue.create_if_missing(send), proxy);
        let error = sent.unwrap_err();
        assert!(error.retryable() && !error.outcome_unknown(), "{error:?}");
    }
}
