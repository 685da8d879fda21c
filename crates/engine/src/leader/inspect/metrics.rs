//! Statistics of queues and of the broker.

use super::sampler::{Sampler, Scope};
use crate::leader::context::Cx;
use crate::manage::monitor::{Reply, Request, SERVED_QUEUES_MAX, Served, ServedKeys};
use crate::{Engine, Event, Lsn, ReplyTo};

pub(crate) fn handle(engine: &mut Engine, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
    let mut sampler = Sampler {
        queues: &engine.state.queues,
        monitor: &engine.monitor,
        group: engine.config.group,
        storage: &mut engine.storage,
        journal: cx.journal,
        spent: 0,
    };
    let (reply, is_last) = match request {
        Request::ReadBroker(_) => (Reply::ReadBroker(Box::new(engine.monitor.read())), false),
        Request::SumQueues(it) => (Reply::SumQueues(sampler.sum(it.from)), false),
        Request::SampleQueues(it) => {
            let slice = sampler.slice(Scope::Held, it.vhost, it.from);
            let is_last = slice.next.is_none();
            (Reply::SampleQueues(slice), is_last)
        }
        Request::SampleDirectory(it) => {
            let slice = sampler.slice(Scope::Directory, it.vhost, it.from);
            (Reply::SampleDirectory(slice), true)
        }
        Request::SampleQueue(it) => {
            let queues = sampler.queues;
            let index = queues.find_in(it.vhost, &it.name);
            let sample = index.map(|index| Box::new(sampler.sample(queues.at(index))));
            (Reply::SampleQueue(sample), true)
        }
        Request::ServedKeys(it) => (Reply::ServedKeys(served(engine, &it)), false),
    };
    // A list must not show a queue that a crash would undo, so its last reply waits for the disk.
    let after = if is_last { cx.journal.end() } else { Lsn::ZERO };
    let (token, reply) = (to.token, Box::new(reply.into()));
    cx.emit(to.conn, after, Event::Admin { token, reply });
}

fn served(engine: &Engine, request: &ServedKeys) -> Vec<Served> {
    let queues = &engine.state.queues;
    let of = |id| {
        let activity = queues.at(queues.index_of(id)?).activity.as_ref()?;
        Some(activity.served(engine.monitor.now, request.top))
    };
    let ids = request.queues.iter().take(SERVED_QUEUES_MAX);
    ids.map(|id| of(*id).unwrap_or_default()).collect()
}
