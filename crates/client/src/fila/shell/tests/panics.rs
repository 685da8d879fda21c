//! Panics in the application's callbacks, and in the client's task.

use std::io;
use std::pin::Pin;
use std::sync::mpsc::channel;
use std::task::{Context, Poll};

use tanda_wire::fila::settle::NackResult;
use tokio::io::{Join, ReadBuf, ReadHalf, WriteHalf, join, split};

use super::*;
use crate::driver::pipe::PipeDial;
use crate::{ConnectionState, Dial, Shutdown, SubscriptionError};

/// Fails one job, loses the connection, and checks that the client still works.
async fn fail_and_reconnect(builder: ClientBuilder) {
    let (network, dial) = Network::new();
    let connecting = builder.name("").connect_through(dial);
    let (client, mut peer) = tokio::join!(connecting, network.accepted());
    let client = client.unwrap();
    let worker = client.consumer().worker("q");
    let worker = tokio::spawn(worker.run_with(Shutdown::new(), |_| async { Err::<(), _>("no") }));
    let subscription = peer.start_subscription().await;
    peer.deliver(subscription, 0..1).await;
    let nack = peer.expect(Opcode::Nack).await;
    let results = vec![ErrorCode::Ok];
    peer.send(nack.id(), &NackResult { results }).await;
    peer.expect(Opcode::Credit).await;
    drop(peer);
    let mut peer = network.accepted().await;
    peer.start_subscription().await;
    let producer = client.producer();
    let (sent, _) = tokio::join!(producer.send(message("m")), peer.confirm());
    sent.unwrap();
    assert!(!worker.is_finished());
}

#[tokio::test(start_paused = true)]
async fn a_log_that_panics_changes_nothing() {
    let builder = Client::builder().log(|line| panic!("a bug at {line}"));
    fail_and_reconnect(builder.on_state_change(|_| panic!("a bug"))).await;
}

#[tokio::test(start_paused = true)]
async fn a_listener_that_panics_is_only_logged() {
    let (log, lines) = channel();
    let builder = Client::builder().log(move |line| drop(log.send(line.to_owned())));
    fail_and_reconnect(builder.on_state_change(|state| panic!("a bug at {state:?}"))).await;
    let prefix = "a callback failed: on_state_change panicked: a bug at ";
    let states = lines.try_iter();
    let states = states.filter_map(|it| Some(it.strip_prefix(prefix)?.to_owned()));
    assert_eq!(states.collect::<Vec<_>>(), ["Reconnecting", "Connected"]);
}

/// Dials streams that panic at their end.
struct FaultyDial(PipeDial);

struct FaultyReader(ReadHalf<DuplexStream>);

impl Dial for FaultyDial {
    type Stream = Join<FaultyReader, WriteHalf<DuplexStream>>;

    async fn dial(&mut self) -> io::Result<Self::Stream> {
        let (reader, writer) = split(self.0.dial().await?);
        Ok(join(FaultyReader(reader), writer))
    }
}

impl AsyncRead for FaultyReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = buffer.remaining();
        let poll = Pin::new(&mut self.0).poll_read(cx, buffer);
        assert!(poll.is_pending() || buffer.remaining() < room, "a bug");
        poll
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_that_panics_is_reported_and_fails_its_calls() {
    let (network, dial) = Network::new();
    let (log, lines) = channel();
    let (report, states) = channel();
    let connecting = Client::builder()
        .name("")
        .log(move |line| log.send(line.to_owned()).unwrap())
        .on_state_change(move |state| report.send(state).unwrap())
        .connect_through(FaultyDial(dial));
    let (client, mut peer) = tokio::join!(connecting, network.accepted());
    let client = client.unwrap();
    let (mut subscription, _) = peer.open(client.consumer().subscribe("q")).await;
    let producer = client.producer();
    let leave = async move { peer.expect(Opcode::Enqueue).await };
    let (sent, _) = tokio::join!(producer.send(message("m")), leave);
    assert!(sent.unwrap_err().outcome_unknown());
    let cause = "a background task panicked: a bug";
    let Some(Err(SubscriptionError::ConnectionLost { reason })) = subscription.next().await else {
        panic!("the subscription has ended without its error");
    };
    assert_eq!(&*reason, cause);
    let late = producer.send(message("late")).await;
    assert!(!late.unwrap_err().outcome_unknown());
    let expected = [format!("the client has stopped: {cause}")];
    assert_eq!(lines.try_iter().collect::<Vec<_>>(), expected);
    assert!(states.try_iter().eq([ConnectionState::Closed]));
}
