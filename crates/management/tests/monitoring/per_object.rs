//! `/metrics/per-object` and `/metrics/detailed`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use tanda_test_support::{TestServer, http, wait_until};

use super::with_queues;

/// The value of each series. Prometheus refuses a repeated series or family.
fn scrape(server: &TestServer, path: &str) -> BTreeMap<String, f64> {
    let response = http::send(
        server.address("http"),
        &format!("GET /metrics/{path}"),
        "",
        "",
    );
    assert_eq!(response.status, 200, "{response:?}");
    let (mut series, mut comments) = (BTreeMap::new(), BTreeSet::new());
    for line in response.text.lines() {
        let (name, value) = line.rsplit_once(' ').unwrap();
        let is_new = match line.starts_with('#') {
            true => comments.insert(line),
            false => series
                .insert(name.to_owned(), value.parse().unwrap())
                .is_none(),
        };
        assert!(is_new, "{line}");
    }
    series
}

#[test]
fn every_object_has_series_whatever_the_limit_of_queues() {
    let server = TestServer::start(&[("metrics.queues_max", "0")]);
    with_queues(&server);
    assert_eq!(server.put("/api/queues/dev/a%22%5Cb", &json!({})), 201);
    let all = scrape(&server, "per-object");
    for (series, value) in [
        (r#"queue_messages_ready{vhost="/",queue="jobs"}"#, 2.0),
        (
            r#"queue_messages_published_total{vhost="/",queue="jobs"}"#,
            2.0,
        ),
        (r#"queue_messages{vhost="dev",queue="a\"\\b"}"#, 0.0),
        (
            r#"exchange_messages_published_total{vhost="dev",exchange="amq.topic"}"#,
            0.0,
        ),
        ("queues", 4.0),
    ] {
        assert_eq!(
            all.get(&format!("rabbitmq_{series}")),
            Some(&value),
            "{series}: {all:#?}"
        );
    }
    let _peer = server.connect();
    wait_until(|| {
        let mut all = scrape(&server, "per-object").into_iter();
        all.any(|it| it.0.starts_with("rabbitmq_connection_incoming_bytes_total") && it.1 > 0.0)
    });
}

#[test]
fn a_detailed_scrape_has_only_the_named_families_and_virtual_hosts() {
    let server = TestServer::start(&[]);
    with_queues(&server);
    let names = |query: &str| -> Vec<_> {
        let all = scrape(&server, &format!("detailed?{query}")).into_keys();
        all.filter(|it| !it.contains("_info{")).collect()
    };
    for query in [
        "",
        "family=none%0Aup%201",
        "family=queue_metrics&vhost=none",
    ] {
        assert_eq!(names(query), [""; 0], "{query}");
    }
    assert_eq!(
        names("family=queue_consumer_count&family=vhost_status&vhost=dev&vhost=none"),
        [
            r#"rabbitmq_cluster_vhost_status{vhost="dev"}"#,
            r#"rabbitmq_detailed_queue_consumers{vhost="dev",queue="jobs"}"#,
        ]
    );
    assert_eq!(
        names("family=queue_coarse_metrics&vhost=dev&vhost=%2F").len(),
        9
    );
    assert_eq!(
        names("family=queue_consumer_count&family=queue_metrics"),
        names("family=queue_metrics")
    );
    assert_eq!(
        names("family=connection_churn_metrics&family=node_metrics").len(),
        10
    );
    assert_eq!(server.post("/api/bindings/dev/e/amq.topic/q/jobs").0, 201);
    let labels = r#"{vhost="dev",exchange="amq.topic",type="topic"}"#;
    let all = scrape(&server, "detailed?family=exchange_bindings");
    assert_eq!(
        all[&format!("rabbitmq_cluster_exchange_bindings{labels}")],
        1.0
    );
}
