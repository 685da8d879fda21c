//! The worker, on a paused clock.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use tanda_wire::fila::REQUEUE_ERROR;
use tanda_wire::fila::consume::Consume;
use tanda_wire::fila::control::Pong;
use tanda_wire::fila::settle::{
    AckBatch, ExtendBatch, ExtendItemResult, ExtendLeaseResult, NackBatch, NackResult,
};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::consume::answer_acks;
use super::*;
use crate::{
    CancelCause, Delivery, HandlerError, PermanentError, Shutdown, Worker, WorkerError, WorkerGroup,
};

const LEASE_MS: u64 = 3_000;

/// Ends a handler. It is closed if the handler was cancelled; dropping it makes the handler panic.
type Finish = oneshot::Sender<Result<(), HandlerError>>;

struct TestWorker {
    peer: Peer,
    subscription: u32,
    started: mpsc::UnboundedReceiver<(Arc<Delivery>, Finish)>,
    stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<Result<(), WorkerError>>,
}

impl TestWorker {
    /// Starts a worker, and delivers as many messages as it asks for, which must be `credit`.
    async fn start(credit: u32, configure: impl FnOnce(Worker) -> Worker) -> Self {
        let (client, mut peer, _network) = connect().await;
        let (report, started) = mpsc::unbounded_channel();
        let (stop, stopped) = oneshot::channel();
        let handler = move |delivery| {
            let (finish, result) = oneshot::channel();
            report.send((delivery, finish)).unwrap();
            async { result.await.unwrap() }
        };
        let worker = configure(client.consumer().worker("q"));
        let task = tokio::spawn(worker.run_until(async { drop(stopped.await) }, handler));
        let sent = peer.expect(Opcode::Consume).await;
        assert_eq!(Consume::decode(&sent.body).unwrap().credit, credit);
        peer.send(sent.id(), &CONSUME_OK).await;
        peer.lease(sent.id(), 0..credit as usize, LEASE_MS).await;
        Self {
            peer,
            subscription: sent.id(),
            started,
            stop: Some(stop),
            task,
        }
    }

    async fn handler(&mut self) -> Finish {
        self.started.recv().await.unwrap().1
    }

    /// Starts the shutdown, during which the messages `in_flight` arrive.
    async fn stop(&mut self, in_flight: Option<usize>) {
        self.stop = None;
        self.peer.expect(Opcode::CancelConsume).await;
        let ping = self.peer.expect(Opcode::Ping).await;
        if let Some(number) = in_flight {
            self.peer
                .lease(self.subscription, number..number + 1, LEASE_MS)
                .await;
            assert_eq!(self.answer_nack().await.0, id(number));
        }
        self.peer.send(ping.id(), &Pong {}).await;
    }

    /// The next request, apart from credit and repeated cancels.
    async fn expect(&mut self, opcode: Opcode) -> Sent {
        loop {
            let sent = self.peer.next().await.unwrap();
            if !matches!(sent.header.opcode, Opcode::Credit | Opcode::CancelConsume) {
                assert_eq!(sent.header.opcode, opcode);
                return sent;
            }
        }
    }

    /// Answers a nack of one message, and returns its ID, error and delay.
    async fn answer_nack(&mut self) -> ([u8; 16], String, Option<u64>) {
        let sent = self.expect(Opcode::Nack).await;
        let mut batch = NackBatch::decode_header(&sent.body).unwrap();
        let item = batch.next().unwrap().unwrap();
        let results = vec![ErrorCode::Ok];
        self.peer.send(sent.id(), &NackResult { results }).await;
        (item.message_id, item.error.to_owned(), item.retry_after_ms)
    }

    /// Answers the renewals of one frame, and returns their number.
    async fn answer_renewals(&mut self, error_code: ErrorCode) -> usize {
        let sent = self.expect(Opcode::ExtendLease).await;
        let answer = |item: Result<tanda_wire::fila::settle::ExtendItem<'_>, _>| {
            assert_eq!(item.ok().map(|it| it.extend_by_ms), Some(LEASE_MS));
            ExtendItemResult {
                error_code,
                lease_expires_at_ms: LEASED_AT_MS,
            }
        };
        let batch = ExtendBatch::decode_header(&sent.body).unwrap();
        let results: Vec<_> = batch.map(answer).collect();
        let count = results.len();
        let answer = ExtendLeaseResult { results };
        self.peer.send(sent.id(), &answer).await;
        count
    }
}

async fn elapsed_ms<T>(future: impl Future<Output = T>) -> u128 {
    let start = Instant::now();
    future.await;
    start.elapsed().as_millis()
}

#[tokio::test(start_paused = true)]
async fn a_waiting_message_is_renewed_and_starts_when_a_handler_returns() {
    let mut worker = TestWorker::start(3, |it| it.concurrency(2).prefetch(3)).await;
    let (first, _second) = (worker.handler().await, worker.handler().await);
    for _ in 0..5 {
        assert_eq!(worker.answer_renewals(ErrorCode::Ok).await, 3);
    }
    assert!(worker.started.is_empty());
    first.send(Ok(())).unwrap();
    assert_eq!(answer_acks(&mut worker.peer).await, [id(0)]);
    assert_eq!(worker.started.recv().await.unwrap().0.payload(), b"2");
}

#[tokio::test(start_paused = true)]
async fn an_error_is_nacked_with_as_much_text_as_fits() {
    let mut worker = TestWorker::start(1, |it| it).await;
    let error = "é".repeat(40_000);
    worker.handler().await.send(Err(error.into())).unwrap();
    assert_eq!(
        worker.answer_nack().await,
        (id(0), "é".repeat(32_767), None)
    );
}

#[tokio::test(start_paused = true)]
async fn a_panic_is_nacked() {
    let mut worker = TestWorker::start(1, |it| it).await;
    drop(worker.handler().await);
    assert_eq!(worker.answer_nack().await.1, "the handler panicked");
    worker.peer.expect(Opcode::Credit).await;
}

#[tokio::test(start_paused = true)]
async fn a_message_that_the_handler_settled_is_left_alone() {
    let mut worker = TestWorker::start(1, |it| it).await;
    let (delivery, finish) = worker.started.recv().await.unwrap();
    let retry = delivery.retry_after(Duration::from_secs(1), "later");
    tokio::join!(retry, worker.answer_nack()).0.unwrap();
    worker.peer.expect(Opcode::Credit).await;
    sleep(Duration::from_millis(2 * LEASE_MS)).await;
    finish.send(Ok(())).unwrap();
    worker.stop(None).await;
    worker.task.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_refused_renewal_cancels_the_handler_and_returns_its_credit() {
    let mut worker = TestWorker::start(1, |it| it).await;
    let (kept, mut finish) = worker.started.recv().await.unwrap();
    worker.answer_renewals(ErrorCode::MessageNotFound).await;
    assert_eq!(elapsed_ms(finish.closed()).await, 0);
    assert_eq!(kept.cancel_cause(), Some(CancelCause::LeaseLost));
    worker.peer.expect(Opcode::Credit).await;
}

#[tokio::test(start_paused = true)]
async fn an_unanswered_renewal_cancels_the_handler_when_the_lease_ends() {
    let mut worker = TestWorker::start(1, |it| it).await;
    let mut finish = worker.handler().await;
    assert_eq!(elapsed_ms(finish.closed()).await, LEASE_MS.into());
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_requeues_waiting_messages_and_waits_for_handlers() {
    let mut worker = TestWorker::start(2, |it| it.prefetch(2)).await;
    let finish = worker.handler().await;
    worker.stop(None).await;
    let requeued = (id(1), REQUEUE_ERROR.to_owned(), Some(0));
    assert_eq!(worker.answer_nack().await, requeued);
    assert_eq!(worker.answer_renewals(ErrorCode::Ok).await, 1);
    assert!(!worker.task.is_finished());
    finish.send(Ok(())).unwrap();
    assert_eq!(answer_acks(&mut worker.peer).await, [id(0)]);
    worker.task.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_requeues_a_delivery_in_flight() {
    let mut worker = TestWorker::start(1, |it| it).await;
    worker.handler().await.send(Ok(())).unwrap();
    answer_acks(&mut worker.peer).await;
    worker.peer.expect(Opcode::Credit).await;
    worker.stop(Some(1)).await;
    worker.task.await.unwrap().unwrap();
    assert!(worker.started.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_that_times_out_cancels_the_handler_and_requeues() {
    let timeout = Duration::from_millis(500);
    let mut worker = TestWorker::start(1, |it| it.shutdown_timeout(timeout)).await;
    let mut finish = worker.handler().await;
    worker.stop(None).await;
    assert_eq!(elapsed_ms(finish.closed()).await, 500);
    assert_eq!(worker.answer_nack().await.1, REQUEUE_ERROR);
    worker.task.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_ended_subscription_is_returned_after_the_handlers_finish() {
    let mut worker = TestWorker::start(1, |it| it).await;
    let finish = worker.handler().await;
    worker
        .peer
        .error(worker.subscription, ErrorCode::QueueNotFound, &[])
        .await;
    worker.peer.expect(Opcode::CancelConsume).await;
    worker.answer_renewals(ErrorCode::Ok).await;
    finish.send(Ok(())).unwrap();
    answer_acks(&mut worker.peer).await;
    let result = worker.task.await.unwrap();
    assert!(matches!(result, Err(WorkerError::Subscription(_))));
}

#[tokio::test(start_paused = true)]
async fn a_permanent_error_is_rejected_with_as_much_text_as_fits() {
    let mut worker = TestWorker::start(1, |it| it).await;
    let (delivery, finish) = worker.started.recv().await.unwrap();
    let error = PermanentError::new("€".repeat(40_000));
    finish.send(Err(error.into())).unwrap();
    let text = format!("tanda:reject:{}", "€".repeat(21_840));
    assert_eq!(worker.answer_nack().await, (id(0), text, Some(0)));
    assert_eq!(delivery.cancel_cause(), None);
}

#[tokio::test(start_paused = true)]
async fn the_time_limit_counts_from_the_start_of_each_handler() {
    let limit = Duration::from_millis(300);
    let mut worker = TestWorker::start(2, |it| it.prefetch(2).timeout(limit)).await;
    for number in 0..2 {
        let (delivery, mut finish) = worker.started.recv().await.unwrap();
        assert_eq!(elapsed_ms(finish.closed()).await, 300);
        assert_eq!(delivery.cancel_cause(), Some(CancelCause::Timeout));
        let text = "the handler exceeded its time limit of 300ms".to_owned();
        assert_eq!(worker.answer_nack().await, (id(number), text, None));
    }
}

#[tokio::test(start_paused = true)]
async fn the_longest_durations_are_valid_and_zero_is_refused() {
    let longest = |it: Worker| it.timeout(Duration::MAX).renew_interval(Duration::MAX);
    let mut worker = TestWorker::start(1, longest).await;
    let (delivery, mut finish) = worker.started.recv().await.unwrap();
    assert_eq!(
        elapsed_ms(worker.answer_renewals(ErrorCode::Ok)).await,
        1_000
    );
    worker.task.abort();
    finish.closed().await;
    assert_eq!(delivery.cancel_cause(), Some(CancelCause::Shutdown));

    let (client, _peer, _network) = connect().await;
    for option in [Worker::timeout, Worker::renew_interval] {
        let worker = option(client.consumer().worker("q"), Duration::ZERO);
        let result = worker.run(|_| async { Err("not called") }).await;
        assert!(matches!(result, Err(WorkerError::ZeroDuration(_))));
    }
}

#[tokio::test(start_paused = true)]
async fn a_renewal_after_the_interval_keeps_the_extension_of_the_handler() {
    let interval = Duration::from_millis(200);
    let mut worker = TestWorker::start(1, |it| it.renew_interval(interval)).await;
    let (delivery, mut finish) = worker.started.recv().await.unwrap();
    let results = vec![ExtendItemResult {
        error_code: ErrorCode::Ok,
        lease_expires_at_ms: 1,
    }];
    let answer = ExtendLeaseResult { results };
    let extend = delivery.extend_lease(Duration::from_secs(10));
    tokio::join!(extend, worker.peer.answer(&answer)).0.unwrap();
    let sent = worker.expect(Opcode::ExtendLease).await;
    let mut batch = ExtendBatch::decode_header(&sent.body).unwrap();
    assert_eq!(batch.next().unwrap().unwrap().extend_by_ms, 9_800);
    assert_eq!(elapsed_ms(finish.closed()).await, 9_800);
}

#[cfg(feature = "json")]
#[tokio::test(start_paused = true)]
async fn a_json_error_does_not_quote_the_payload() {
    let mut worker = TestWorker::start(1, |it| it).await;
    let (delivery, _finish) = worker.started.recv().await.unwrap();
    assert_eq!(delivery.json(), Ok(0_u8));
    assert_eq!(
        delivery.json::<bool>().unwrap_err().to_string(),
        "the payload is not valid JSON for bool: a missing or unexpected value at line 1, column 1"
    );
}

#[tokio::test(start_paused = true)]
async fn acks_leave_between_handlers_that_never_yield() {
    let (client, mut peer, _network) = connect().await;
    let (report, mut started) = mpsc::unbounded_channel();
    let acked = Arc::new(AtomicUsize::new(0));
    let seen = Arc::clone(&acked);
    let worker = client.consumer().worker("q").concurrency(8);
    tokio::spawn(worker.run(move |_| {
        report.send(seen.load(SeqCst)).unwrap();
        async { Ok::<_, HandlerError>(()) }
    }));
    let sent = peer.expect(Opcode::Consume).await;
    peer.send(sent.id(), &CONSUME_OK).await;
    peer.lease(sent.id(), 0..8, LEASE_MS).await;
    while acked.load(SeqCst) < 8 {
        let sent = peer.next().await.unwrap();
        if sent.header.opcode == Opcode::Ack {
            acked.fetch_add(AckBatch::decode_header(&sent.body).unwrap().count(), SeqCst);
        }
    }
    for number in 0..8 {
        let acked = started.recv().await.unwrap();
        assert!(acked + 1 >= number, "{acked} acks before handler {number}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_stop_only_shortens_the_grace_period() {
    let (client, mut peer, _network) = connect().await;
    let (report, mut started) = mpsc::unbounded_channel();
    let shutdown = Shutdown::new();
    let worker = client.consumer().worker("q");
    tokio::spawn(worker.run_with(shutdown.clone(), move |_| {
        let (finish, result): (Finish, _) = oneshot::channel();
        report.send(finish).unwrap();
        async { result.await.unwrap() }
    }));
    let sent = peer.expect(Opcode::Consume).await;
    peer.send(sent.id(), &CONSUME_OK).await;
    peer.lease(sent.id(), 0..1, LEASE_MS).await;
    let mut finish = started.recv().await.unwrap();
    for grace in [Duration::MAX, Duration::from_millis(400), Duration::MAX] {
        shutdown.stop(grace);
        sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(elapsed_ms(finish.closed()).await, 200);
}

#[tokio::test]
async fn a_worker_that_fails_stops_the_others_of_its_group() {
    let (client, _peer, _network) = connect().await;
    let (worker, handler) = (client.consumer().worker("q"), |_| async { Err("unused") });
    let group = WorkerGroup::new().worker(worker.clone(), handler);
    let group = group.worker(worker.timeout(Duration::ZERO), handler);
    assert_eq!(group.run().await, Err(WorkerError::ZeroDuration("timeout")));
}
