//! The demo's producers and workers. A flood pauses at a backlog, so the queues stay small.

use std::time::Duration;

use serde_json::json;
use tanda_client::{Client, KeyPart, Message, RequestError, Subscribe, Throttle};
use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep},
};

use super::{JOBS, ORDERS, REPORTS, TYPE_HEADER, WEBHOOKS};
use crate::{
    connect::{HttpClient, Target},
    failure::Failure,
};

const TICK: Duration = Duration::from_millis(100);
/// The large tenant floods the queues at the start of each period.
const PERIOD_TICKS: u64 = 400;
const FLOOD_TICKS: u64 = 30;
const BACKLOG_MAX: u64 = 3_000;
const WORKERS: usize = 3;
const JOB_TIME: Duration = Duration::from_millis(20);
const REPORT_WORKERS: usize = 4;
const REPORTS_BACKLOG_MAX: u64 = 90;
const SLOW_JOB_TIME: Duration = Duration::from_secs(4);
/// The small tenants, their weights, and the ticks between their jobs.
const TENANTS: [(&str, u32, u64); 4] = [
    ("globex", 2, 1),
    ("initech", 1, 1),
    ("umbrella", 1, 2),
    ("hooli", 1, 5),
];

/// Starts the producer and the workers, each on its own connection. A task ends only on failure.
pub(super) async fn spawn(
    target: &Target,
    tasks: &mut JoinSet<Result<(), Failure>>,
) -> Result<(), Failure> {
    tasks.spawn(produce(target.connect().await?));
    for queue in [JOBS; WORKERS].into_iter().chain([ORDERS, WEBHOOKS]) {
        let client = target.connect().await?;
        let mut subscribe = client.consumer().subscribe(queue).prefetch(5);
        if queue == WEBHOOKS {
            let throttle = Throttle::new("tanda-demo.partner-api").at_most(5);
            let throttle = throttle.per(Duration::from_secs(1));
            subscribe = subscribe.throttle(throttle.keyed_by([KeyPart::header("customer")]));
        }
        tasks.spawn(work(subscribe));
    }
    for _ in 0..REPORT_WORKERS {
        let client = target.connect().await?;
        tasks.spawn(work(client.consumer().subscribe(REPORTS).prefetch(1)));
    }
    Ok(())
}

async fn produce(client: Client) -> Result<(), Failure> {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for tick in 0.. {
        ticks.tick().await;
        let mut batch = messages(tick);
        if tick % PERIOD_TICKS < FLOOD_TICKS && depth(&client, JOBS).await? < BACKLOG_MAX {
            batch.extend(flood(tick));
        }
        if depth(&client, REPORTS).await? < REPORTS_BACKLOG_MAX {
            batch.extend(["globex", "hooli"].map(|it| message(REPORTS, it, "report", tick)));
            batch.push(message(REPORTS, "initech", "report", tick).header("period", "all time"));
        }
        for sent in client.producer().send_batch(batch).await {
            sent.map_err(|error| failed(&error))?;
        }
    }
    Ok(())
}

async fn depth(client: &Client, queue: &str) -> Result<u64, Failure> {
    let stats = client.admin().queue_stats(queue).await;
    Ok(stats.map_err(|error| failed(&error))?.depth)
}

fn flood(tick: u64) -> Vec<Message> {
    let jobs = vec![message(JOBS, "acme", "export", tick); 110];
    [jobs, vec![webhook("acme", tick); 6]].concat()
}

fn messages(tick: u64) -> Vec<Message> {
    let mut all = Vec::new();
    for (tenant, weight, ticks_apart) in TENANTS {
        if tick.is_multiple_of(ticks_apart) {
            all.push(message(JOBS, tenant, "resize", tick).weight(weight));
        }
        if tick.is_multiple_of(ticks_apart * 10) {
            all.push(webhook(tenant, tick));
            all.push(
                message(JOBS, tenant, "remind", tick)
                    .weight(weight)
                    .delay(TICK * 600),
            );
        }
    }
    let task = if tick % 200 == 10 {
        "invoice"
    } else {
        "charge"
    };
    let order = message(ORDERS, "acme", task, tick).header("account", format!("A-{}", tick % 7));
    all.push(match tick % 200 {
        0 | 100 => order.header("fail", format!("order #{tick}: the card has expired")),
        10 => order.header(
            "fail",
            format!("order #{tick}: the tax service answered 503"),
        ),
        _ => order,
    });
    all
}

fn message(queue: &str, tenant: &str, task: &str, tick: u64) -> Message {
    let payload = json!({"task": task, "tenant": tenant, "tick": tick}).to_string();
    let message = Message::to(queue).fairness_key(tenant);
    message.header(TYPE_HEADER, task).payload(payload)
}

fn webhook(tenant: &str, tick: u64) -> Message {
    message(WEBHOOKS, tenant, "notify", tick).header("customer", tenant)
}

async fn work(subscribe: Subscribe) -> Result<(), Failure> {
    let mut subscription = subscribe.open().await.map_err(|error| failed(&error))?;
    while let Some(delivery) = subscription.next().await {
        let delivery = delivery.map_err(|error| Failure::subscription(&error))?;
        sleep(
            delivery
                .header("period")
                .map_or(JOB_TIME, |_| SLOW_JOB_TIME),
        )
        .await;
        let settled = match delivery.header("fail").map(str::to_owned) {
            Some(error) => delivery.nack(&error).await,
            None => delivery.ack().await,
        };
        settled.map_err(|error| failed(&error))?;
    }
    Ok(())
}

/// Publishes to the exchange at `path`; one routing key is misspelled on purpose.
pub(super) async fn publish_events(http: &HttpClient, path: &str) -> Result<(), Failure> {
    let keys = ["ordr.paid", "order.created", "order.paid", "order.shipped"];
    for (number, key) in keys.into_iter().cycle().enumerate() {
        let event = json!({
            "routing_key": key,
            "properties": {"content_type": "application/json", "delivery_mode": 2},
            "payload": json!({"order": number / keys.len()}).to_string(),
            "payload_encoding": "string",
        });
        http.ask(&format!("{path}/publish"), &event).await?;
        sleep(TICK * 5).await;
    }
    Ok(())
}

fn failed(error: &RequestError) -> Failure {
    Failure::request("continue the demo", error)
}
