//! The acks of quick handlers, which run on other threads than the connection task.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Barrier};
use std::time::Duration;

use tanda_wire::fila::consume::Credit;
use tanda_wire::fila::settle::AckBatch;
use tokio::runtime::Builder;

use super::*;
use crate::fila::shell::linger::Linger;
use crate::{Delivery, HandlerError};

/// With this gap, a handler counts as quick on any machine.
const LONG: Duration = Duration::from_hours(1);

/// Delivers jobs in one frame, and runs `check` on the peer. The jobs use less than half of the
/// prefetch, for which a plain subscription would grant no credit.
fn work(
    jobs: u16,
    total: Duration,
    handler: impl Fn(&Delivery) + Send + Sync + 'static,
    check: impl AsyncFnOnce(Peer),
) {
    let mut handlers = Builder::new_multi_thread();
    let handlers = handlers.worker_threads(2).enable_time().build().unwrap();
    let connection = Builder::new_current_thread().enable_time().build().unwrap();
    connection.block_on(async {
        let (client, mut peer, _network) = connect().await;
        let worker = client.consumer().worker("q").concurrency(3 * jobs);
        let mut worker = worker.renew_interval(LONG);
        worker.linger = Linger { gap: LONG, total };
        handlers.spawn(worker.run(move |job| {
            handler(&job);
            async { Ok::<_, HandlerError>(()) }
        }));
        let subscription = peer.start_subscription().await;
        peer.deliver(subscription, 0..jobs.into()).await;
        check(peer).await;
    });
}

async fn acks(peer: &mut Peer) -> usize {
    let sent = peer.expect(Opcode::Ack).await;
    AckBatch::decode_header(&sent.body).unwrap().count()
}

#[test]
fn quick_handlers_share_one_ack_and_one_credit() {
    let check = async |mut peer: Peer| {
        assert_eq!(acks(&mut peer).await, 50);
        let sent = peer.expect(Opcode::Credit).await;
        assert_eq!(Credit::decode(&sent.body).unwrap().additional_credit, 50);
    };
    work(50, LONG, |_| (), check);
}

#[test]
fn a_handler_that_blocks_withholds_no_other_ack() {
    let acked = Arc::new(Barrier::new(2));
    let awaited = Arc::clone(&acked);
    let started = AtomicBool::new(false);
    let handler = move |_: &Delivery| {
        if started.swap(true, SeqCst) {
            awaited.wait();
        }
    };
    work(2, Linger::DEFAULT.total, handler, async |mut peer| {
        let count = acks(&mut peer).await;
        acked.wait();
        assert_eq!(count, 1);
    });
}
