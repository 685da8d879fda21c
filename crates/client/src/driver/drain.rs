//! Reads the last replies of a connection that can send no more requests.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Sleep, sleep};

use super::clock::Clock;
use super::stream::BufferedStream;
use super::{Driver, Loss, Protocol};

/// How long the server has to close the connection.
const DRAIN_WAIT: Duration = Duration::from_secs(10);

pub(super) struct Drain<S> {
    /// `None` once the socket is closed.
    stream: Option<BufferedStream<S>>,
    deadline: Pin<Box<Sleep>>,
    clock: Clock,
    /// Why the connection ends.
    pub(super) loss: Loss,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Drain<S> {
    pub(super) fn new(stream: BufferedStream<S>, loss: Loss, clock: Clock) -> Self {
        Self {
            stream: Some(stream),
            deadline: Box::pin(sleep(DRAIN_WAIT)),
            clock,
            loss,
        }
    }

    pub(super) async fn finish<P: Protocol>(&mut self, driver: &mut Driver<P>) {
        poll_fn(|cx| self.poll(cx, driver)).await;
    }

    /// Ready once the socket is closed, and the driver has handled the unanswered requests.
    pub(super) fn poll<P: Protocol>(
        &mut self,
        cx: &mut Context<'_>,
        driver: &mut Driver<P>,
    ) -> Poll<()> {
        while let (Some(stream), Some(connection)) = (&mut self.stream, &mut driver.connection)
            && stream.must_drain(connection)
            && self.deadline.as_mut().poll(cx).is_pending()
        {
            let now_ms = self.clock.now_ms();
            // The server may wait for the rest of a request, or for a pong.
            drop(stream.poll_send(cx, connection, now_ms));
            let received = stream.poll_receive(cx, connection, now_ms);
            let backlog = &mut driver.backlog;
            driver.protocol.on_events(now_ms, connection, backlog);
            if matches!(received, Ok(false)) {
                return Poll::Pending;
            }
        }
        if self.stream.take().is_some() {
            self.loss = driver.on_lost(self.loss.clone());
        }
        Poll::Ready(())
    }
}
