//! `/metrics`, the dashboard and the alert rules, checked with `promtool`.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};
use tanda_test_support::{http, temp_path};

use super::broker::{Broker, clean, run};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn shipped(name: &str) -> PathBuf {
    root().join("packaging/monitoring").join(name)
}

fn promtool(arguments: &[&str], input: &str) {
    let program = root().join("target/clients/bin/promtool");
    assert!(program.exists(), "promtool is missing: run `make clients`");
    let mut command = clean(program);
    command.args(arguments).current_dir(shipped(""));
    let output = run(command, input.as_bytes());
    assert_eq!(output.code, 0, "{}{}", output.out, output.err);
}

fn http(broker: &Broker, request: &str, body: &Value) -> String {
    let response = http::send(broker.address("http"), request, "", &body.to_string());
    assert_eq!(response.status / 100, 2, "{request}: {response:?}");
    response.text
}

/// Scrapes a broker with room for two of its three queues. The longest has a name that needs
/// escaping, two fairness keys and a dead letter.
fn scrape() -> String {
    let options = ["--metrics-queues-max", "2", "--metrics-keys-max", "1"];
    let broker = Broker::start_with(temp_path(), &options);
    let arguments = json!({
        "x-fairness-key": "tenant", "x-type-header": "tenant",
        "x-dead-letter-exchange": "amq.fanout",
    });
    for path in ["a%22%5Cb", "second", "third"] {
        http(
            &broker,
            &format!("PUT /api/queues/%2F/{path}"),
            &json!({"arguments": arguments}),
        );
    }
    let queues = ["a\"\\b"; 6].into_iter().chain(["second", "third"]);
    for (queue, tenant) in queues.zip(["x\ny", "z"].into_iter().cycle()) {
        let message = json!({
            "routing_key": queue, "payload": "", "payload_encoding": "string",
            "properties": {"headers": {"tenant": tenant}},
        });
        http(
            &broker,
            "POST /api/exchanges/%2F/amq.default/publish",
            &message,
        );
    }
    let get = json!({"count": 4, "ackmode": "reject_requeue_false", "encoding": "auto"});
    http(&broker, "POST /api/queues/%2F/a%22%5Cb/get", &get);
    broker.ok("quota set vhost / --max-queues 3 --max-channels 9 --max-stored-bytes 1GiB");
    http(&broker, "GET /metrics", &json!({}))
}

fn metric_names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    let names = words.filter(|it| it.starts_with("rabbitmq_") || it.starts_with("tanda_"));
    names.collect()
}

#[test]
fn one_virtual_host_cannot_take_all_series() {
    let broker = Broker::start_with(temp_path(), &["--metrics-queues-max", "20"]);
    for number in 0..20 {
        let request = format!("PUT /api/queues/%2F/{number}");
        http(&broker, &request, &json!({}));
    }
    broker.ok("vhost add small");
    broker.ok("queue declare newest --vhost small");
    let scrape = http(&broker, "GET /metrics", &json!({}));
    assert!(scrape.contains("queue=\"newest\""), "{scrape}");
}

#[test]
fn a_scrape_is_valid_bounded_and_has_every_metric_that_is_used() {
    let scrape = scrape();
    promtool(&["check", "metrics"], &scrape);
    let value = |series: &str| {
        let found = scrape
            .lines()
            .find_map(|it| it.strip_prefix(series)?.strip_prefix(' '));
        found
            .unwrap_or_else(|| panic!("{series} is not in {scrape}"))
            .trim_end_matches(".0")
    };
    for (series, expected) in [
        (r#"rabbitmq_queue_messages{vhost="/",queue="a\"\\b"}"#, "2"),
        (r#"rabbitmq_queue_messages{vhost="",queue=""}"#, "1"),
        (
            r#"tanda_fairness_key_delivered_total{vhost="/",queue="a\"\\b",key="x\ny"}"#,
            "2",
        ),
        (
            r#"tanda_messages_dead_lettered_total{reason="rejected"}"#,
            "4",
        ),
        ("rabbitmq_global_messages_received_total", "8"),
        ("rabbitmq_queues", "3"),
        ("tanda_metrics_omitted_queues", "1"),
        ("tanda_metrics_omitted_fairness_keys", "1"),
        ("tanda_metrics_omitted_quota_limits", "1"),
        (
            r#"tanda_quota_used{kind="vhost",name="/",limit="max-queues"}"#,
            "3",
        ),
    ] {
        assert_eq!(value(series), expected, "{series}");
    }
    let series = scrape.lines().filter(|it| !it.starts_with('#'));
    let exposed: BTreeSet<_> = series
        .filter_map(|it| it.split([' ', '{']).next())
        .collect();
    let manual = root().join("docs/operations/monitoring.md");
    for file in [shipped("dashboard.json"), shipped("alerts.yml"), manual] {
        let text = fs::read_to_string(&file).unwrap();
        let mut used = metric_names(&text);
        // Prefixes and a field of the management API.
        used.retain(|it| !it.ends_with('_') && *it != "rabbitmq_version");
        // A single node has none of these; the server's unit test checks their names.
        used.retain(|it| !it.starts_with("tanda_cluster_"));
        assert!(used.len() > 10, "{file:?}");
        used.retain(|it| !exposed.contains(it) && !exposed.contains(&*format!("{it}_count")));
        assert_eq!(used, BTreeSet::new(), "{file:?}");
    }
}

#[test]
fn the_alert_rules_pass_their_unit_tests() {
    promtool(&["check", "rules", "alerts.yml"], "");
    promtool(&["test", "rules", "alerts_test.yml"], "");
}

#[test]
fn the_queries_of_the_dashboard_parse() {
    let text = fs::read_to_string(shipped("dashboard.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&text.replace("$__rate_interval", "1m")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.flat_map(|it| it["targets"].as_array().unwrap());
    let rule =
        |(number, it): (usize, &Value)| json!({"record": format!("q{number}"), "expr": it["expr"]});
    let rules: Vec<_> = targets.enumerate().map(rule).collect();
    let groups = json!({"groups": [{"name": "dashboard", "rules": rules}]});
    promtool(&["check", "rules", "/dev/stdin"], &groups.to_string());
}

#[test]
fn the_dashboard_shows_queues_whichever_node_reports_them() {
    let text = fs::read_to_string(shipped("dashboard.json")).unwrap();
    let text = text
        .replace("$__rate_interval", "5m")
        .replace("$job", "tanda");
    let text = text
        .replace("$instance", "a")
        .replace("$vhost", ".+")
        .replace("$queue", ".+");
    let dashboard: Value = serde_json::from_str(&text).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let of_cluster = panels.filter(|it| !it["title"].as_str().unwrap().ends_with(" of a"));
    // Each query has one series, without a gap, while the metrics move from node a to node b.
    let checks = of_cluster
        .flat_map(|it| it["targets"].as_array().unwrap())
        .map(|it| {
            let query = it["expr"].as_str().unwrap();
            let expr = format!("count(count_over_time(({query})[14m30s:1m]) == 15)");
            json!({"expr": expr, "eval_time": "20m", "exp_samples": [{"labels": "{}", "value": 1}]})
        });
    let series = metric_names(&text).into_iter().flat_map(|name| {
        [("a", "1+1x10 stale"), ("b", "_x11 1+1x10")].map(|(node, values)| {
            let queue = r#"vhost="/",queue="q",class="quiet",le="+Inf""#;
            let labels = format!(r#"job="tanda",instance="{node}",{queue}"#);
            json!({"series": format!("{name}{{{labels}}}"), "values": values})
        })
    });
    let (series, checks): (Value, Value) = (series.collect(), checks.collect());
    let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": checks});
    promtool(
        &["test", "rules", "/dev/stdin"],
        &json!({"tests": [test]}).to_string(),
    );
}
