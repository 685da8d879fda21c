//! Starts the jobs for peeking and redrive.

use tanda_model::ids::QueueIndex;

use super::filtered_redrive::Redriving;
use super::peek::Peeking;
use super::{Job, Work};
use crate::leader::context::Cx;
use crate::manage::browse::{BrowseError, RedriveSource, Reply, Request};
use crate::{Engine, ReplyTo, VhostId};

pub(crate) fn handle(engine: &mut Engine, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
    let (index, work) = match request {
        Request::Peek(peek) => match find(engine, to, peek.vhost, &peek.name) {
            Ok(index) => {
                let peeking = Peeking::start(engine.state.queues.at_mut(index), to, peek);
                (index, Work::Peek(Box::new(peeking)))
            }
            Err(error) => return engine.answer(cx, to, Reply::Peek(Err(error)).into()),
        },
        Request::OpenRedrive(open) => {
            let source = find(engine, to, open.vhost, &open.name).map(|index| {
                let queue = engine.state.queues.at(index);
                RedriveSource {
                    queue: queue.identity().id,
                    end: queue.next_position(),
                    messages: queue.messages(),
                }
            });
            return engine.answer(cx, to, Reply::OpenRedrive(source).into());
        }
        Request::RedriveStep(step) => {
            let Some(index) = engine.state.queues.index_of(step.queue) else {
                let reply = Reply::RedriveStep(Err(BrowseError::NotFound));
                return engine.answer(cx, to, reply.into());
            };
            let redriving = Redriving::start(&mut engine.state.queues, index, to, step);
            (index, Work::RedriveStep(Box::new(redriving)))
        }
    };
    // Queued, so that a pass runs one slice however many requests arrive together.
    engine.agenda.jobs.push_back(Job {
        reply: to,
        queue: Some(engine.state.queues.at(index).identity().id),
        work,
    });
}

fn find(
    engine: &Engine,
    to: ReplyTo,
    vhost: VhostId,
    name: &str,
) -> Result<QueueIndex, BrowseError> {
    let found = engine.state.queues.find_in(vhost, name);
    let index = found.ok_or(BrowseError::NotFound)?;
    let owned = engine.check_owner(index, to.conn);
    owned.map_err(|_locked| BrowseError::Exclusive)?;
    Ok(index)
}
