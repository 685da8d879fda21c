//! What needs no broker. The conformance suite has the rest.

mod arguments;
mod batches;
mod continuations;
mod control;
mod outages;
mod reports;
mod tenants;
mod watches;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::settings::Settings;
use super::url::Url;
use super::*;
use crate::{HandlerError, PermanentError, Receipt};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Page {
    number: u32,
}

const SPLIT: Definition<Page> = Definition::new("split");
const RENDER: Definition<Page> = Definition::new("render").queue("media").attempts(1);

fn page(number: u32) -> Page {
    Page { number }
}

/// Marks each send, and fails the runs of the tenant `blocked`.
struct Mark;

impl Middleware for Mark {
    async fn send(&self, mut message: JobMessage, next: NextSend<'_>) -> Result<Receipt, JobError> {
        message.headers.insert("mark".into(), "1".into());
        next.send(message).await
    }

    async fn run(&self, job: &JobRun, next: NextRun<'_>) -> Result<(), HandlerError> {
        if job.tenant() == "blocked" {
            return Err("blocked".into());
        }
        next.run().await
    }
}

#[tokio::test]
async fn drain_runs_jobs_and_their_children_through_the_middleware() {
    let fake = Jobs::builder().middleware(Mark).fake();
    let jobs = fake.jobs();
    let worker = jobs.worker().handle(SPLIT, |job| async move {
        let pages = (0..job.args.number).map(|it| RENDER.job(&page(it)));
        let batch = RENDER.batch("pages").jobs(pages);
        Ok(job
            .jobs()
            .send_batch(batch.then(RENDER.job(&page(9))))
            .await?)
    });
    let worker = worker.handle(RENDER, |job| async move {
        assert_eq!((job.tenant(), job.is_last_attempt()), ("acme", true));
        Ok(())
    });
    jobs.send(SPLIT.job(&page(2)).tenant("acme")).await.unwrap();
    assert_eq!(fake.drain(&worker).await.unwrap(), 4);
    assert_eq!(fake.sent(RENDER).unwrap(), [0, 1, 9].map(page));
    assert_eq!(fake.messages()[1].headers["mark"], "1");

    jobs.send(SPLIT.job(&page(1)).tenant("blocked"))
        .await
        .unwrap();
    assert_eq!(
        fake.drain(&worker).await.unwrap_err().to_string(),
        "blocked"
    );
}

#[tokio::test]
async fn drain_returns_errors_panics_and_missing_handlers() {
    let fake = Jobs::builder().fake();
    let worker = fake.jobs().worker().handle(SPLIT, |job| async move {
        assert_ne!(job.args.number, 0);
        Err(PermanentError::new("no pages").into())
    });
    for job in [
        SPLIT.job(&page(1)),
        SPLIT.job(&page(0)),
        RENDER.job(&page(1)),
    ] {
        fake.jobs().send(job).await.unwrap();
    }
    assert!(
        fake.drain(&worker)
            .await
            .unwrap_err()
            .is::<PermanentError>()
    );
    for expected in ["\"split\" panicked", "has no handler"] {
        let error = fake.drain(&worker).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn drain_limits_only_the_jobs_that_its_handlers_send() {
    let fake = Jobs::builder().fake();
    let worker = fake.jobs().worker().handle(SPLIT, |job| async move {
        if let Some(number) = job.args.number.checked_sub(1) {
            job.jobs().send(SPLIT.job(&page(number))).await?;
        }
        Ok(())
    });
    for number in [0; 10_000].into_iter().chain([1]) {
        fake.jobs().send(SPLIT.job(&page(number))).await.unwrap();
    }
    assert_eq!(fake.drain(&worker).await.unwrap(), 10_002);

    fake.jobs().send(SPLIT.job(&page(10_001))).await.unwrap();
    let error = fake.drain(&worker).await.unwrap_err().to_string();
    assert!(
        error.contains("10000") && error.contains("\"split\""),
        "{error}"
    );
    assert_eq!(fake.drain(&worker).await.unwrap(), 1);
}

#[tokio::test]
async fn invalid_jobs_and_workers_are_refused() {
    let fake = Jobs::builder().fake();
    let jobs = fake.jobs();
    let job = || RENDER.job(&page(1));
    let batch = || RENDER.batch("b");
    let handler = |_: Job<Page>| async { Ok(()) };
    let renamed = Definition::new("cut").former_names(&["split"]);
    let twice = jobs
        .worker()
        .handle(SPLIT, handler)
        .handle(renamed, handler);
    for (result, expected) in [
        (
            Definition::new("n").job(&7).message().map(drop),
            "JSON object",
        ),
        (
            jobs.send_batch(batch().jobs([job().tenant("t")])).await,
            "tenant",
        ),
        (
            jobs.send_batch(batch().jobs([SPLIT.job(&page(1))])).await,
            "queue",
        ),
        (
            jobs.send_batch(batch().then(job().idempotency_key("k")))
                .await,
            "an idempotency key",
        ),
        (twice.dispatchers().map(drop), "two handlers"),
        (jobs.worker().dispatchers().map(drop), "no handler"),
    ] {
        let error = result.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    assert_eq!(fake.messages(), []);
}

#[test]
fn a_stored_message_gets_the_queues_header_names() {
    let job = RENDER.job(&page(1)).priority(3).idempotency_key("k");
    let row = json!(job.message().unwrap());
    let message: JobMessage = serde_json::from_value(row).unwrap();
    let settings = json!({
        "priority_header": "rank",
        "has_idempotency_keys": true,
        "lookup_needs_fairness_key": false,
    });
    let settings: Settings = serde_json::from_value(settings).unwrap();
    let headers = settings.headers(&message).unwrap();
    assert_eq!(
        Vec::from_iter(headers.keys()),
        ["content-type", "rank", "tanda-job"]
    );
}

#[test]
fn a_handle_survives_as_text() {
    let job = RENDER.job(&page(1)).tenant("é:1").idempotency_key("k");
    let handle = JobHandle::of(&job.message().unwrap());
    let text = handle.to_string();
    assert_eq!(text, "5:media:6:render:4:é:1:k");
    assert_eq!(text.parse::<JobHandle>().unwrap(), handle);
    for malformed in ["", "5:media:k", "9:media", "1:é:1:a:0::k"] {
        assert!(malformed.parse::<JobHandle>().is_err(), "{malformed}");
    }
}

#[test]
fn a_url_has_hosts_and_a_login_that_no_error_shows() {
    let url = Url::parse("https://a%40b:p%2F@h:1,[::1]:2/mq").unwrap();
    assert_eq!(url.hosts, ["https://h:1/mq", "https://[::1]:2/mq"]);
    assert_eq!(url.login, Some(("a@b".into(), "p/".into())));
    for url in [
        "h:1",
        "amqp://u:secret@h",
        "http://secret@h",
        "http://u:secret/x@h",
        "http://u:secret@h:x",
        "http://u:secret@h,",
        "http://h?secret",
    ] {
        let builder = Jobs::builder().url(url);
        let error = builder.clone().build().unwrap_err();
        assert!(!format!("{builder:?} {error:?}").contains("secret"));
    }
}

#[cfg(feature = "opentelemetry")]
#[tokio::test]
async fn tracing_carries_the_context_and_on_request_the_baggage() {
    use opentelemetry::baggage::BaggageExt;
    use opentelemetry::trace::TraceContextExt;
    use opentelemetry::trace::noop::NoopTracerProvider;
    use opentelemetry::{Context, KeyValue};

    for expected in [None, Some("a b,é")] {
        let tracing = Tracing::new(&NoopTracerProvider::new());
        let tracing = if expected.is_some() {
            tracing.baggage()
        } else {
            tracing
        };
        let fake = Jobs::builder().middleware(tracing).fake();
        let parent = format!("00-{:032x}-{:016x}-01", 7, 8);
        let guard = Context::current_with_baggage([KeyValue::new("user", "a b,é")]).attach();
        let job = SPLIT.job(&page(1)).header("traceparent", parent);
        fake.jobs().send(job).await.unwrap();
        drop(guard);
        let worker = fake.jobs().worker().handle(SPLIT, move |_| async move {
            let context = Context::current();
            assert_eq!(context.span().span_context().trace_id(), 7.into());
            assert_eq!(
                context.baggage().get("user").map(|it| it.as_str()),
                expected
            );
            Ok(())
        });
        fake.drain(&worker).await.unwrap();
    }
}

#[cfg(feature = "opentelemetry")]
#[tokio::test]
async fn tracing_keeps_the_context_of_outer_middleware() {
    use opentelemetry::Context;
    use opentelemetry::baggage::BaggageExt;
    use opentelemetry::context::FutureExt;
    use opentelemetry::trace::noop::NoopTracerProvider;

    struct Outer;
    struct Inner;

    impl Middleware for Outer {
        async fn send(&self, it: JobMessage, next: NextSend<'_>) -> Result<Receipt, JobError> {
            let context = Context::current_with_value(page(1));
            next.send(it).with_context(context).await
        }

        async fn run(&self, _: &JobRun, next: NextRun<'_>) -> Result<(), HandlerError> {
            let baggage = [opentelemetry::KeyValue::new("outer", "1")];
            let context = Context::current_with_baggage(baggage).with_value(page(2));
            next.run().with_context(context).await
        }
    }

    impl Middleware for Inner {
        async fn send(&self, it: JobMessage, next: NextSend<'_>) -> Result<Receipt, JobError> {
            assert_eq!(Context::current().get(), Some(&page(1)));
            next.send(it).await
        }
    }

    let tracing = Tracing::new(&NoopTracerProvider::new()).baggage();
    let builder = Jobs::builder().middleware(Outer).middleware(tracing);
    let fake = builder.middleware(Inner).fake();
    let parent = format!("00-{:032x}-{:016x}-01", 7, 8);
    let job = SPLIT.job(&page(1)).header("traceparent", parent);
    let job = job.header("baggage", "sent=1");
    fake.jobs().send(job).await.unwrap();
    let worker = fake.jobs().worker().handle(SPLIT, |_| async {
        let context = Context::current();
        assert_eq!(context.get(), Some(&page(2)));
        assert_eq!(context.baggage().len(), 2);
        Ok(())
    });
    fake.drain(&worker).await.unwrap();
}
