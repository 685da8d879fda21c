//! Setup of many queues, on several connections so that the requests share syncs.

use std::net::SocketAddr;
use std::thread;

use crate::error::BenchError;
use crate::flood::Dialect;
use crate::flood::amqp::Amqp;

const CONNECTIONS_MAX: usize = 16;
/// Queues whose requests are sent without waiting.
const PIPELINED: usize = 50;

/// Calls `work` with each part of `names`, on a thread of its own.
pub(crate) fn in_parallel(
    names: &[String],
    work: impl Fn(&[String]) -> Result<(), BenchError> + Sync,
) -> Result<(), BenchError> {
    thread::scope(|scope| {
        let parts = names.chunks(names.len().div_ceil(CONNECTIONS_MAX).max(PIPELINED));
        let threads: Vec<_> = parts.map(|part| scope.spawn(|| work(part))).collect();
        let panicked = |_panic| BenchError::Protocol("the setup of queues panicked".to_owned());
        (threads.into_iter()).try_for_each(|it| it.join().map_err(panicked)?)
    })
}

/// Sends the AMQP requests of each queue, which must leave it empty, and waits until they are done.
pub(crate) fn send_for_each(
    addr: SocketAddr,
    names: &[String],
    send: impl Fn(&mut Amqp, &str) -> Result<(), BenchError> + Sync,
) -> Result<(), BenchError> {
    in_parallel(names, |names| {
        let mut amqp = Amqp::connect(addr)?;
        for part in names.chunks(PIPELINED) {
            part.iter().try_for_each(|name| send(&mut amqp, name))?;
            if let Some(last) = part.last()
                && amqp.count(last)? > 0
            {
                return Err(BenchError::Protocol(format!("{last} is not empty")));
            }
        }
        Ok(())
    })
}
