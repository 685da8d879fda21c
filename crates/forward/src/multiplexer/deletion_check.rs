//! Asks each group whether one of its final jobs needs a queue, before a deletion that must lose
//! nothing. The queue's own group does not know the batches of the others.

use core::task::Poll;

use tanda_model::manage::job_batches::NEEDED_BY_FINAL_JOB;
use tanda_model::manage::work::ListFinalJobQueues;
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, Event, GroupId, Outcome, Request, TopologyCode,
    TopologyError,
};

use super::forwarders::Cx;

#[derive(Debug)]
pub(super) struct DeletionCheck {
    question: Request,
    unasked: Vec<GroupId>,
    unanswered: usize,
    refusal: Option<Event>,
}

impl DeletionCheck {
    /// `None` if the request needs no check.
    pub(super) fn of(cx: &Cx<'_>, request: &Request) -> Option<Box<Self>> {
        let Request::Admin {
            reply,
            request:
                AdminRequest::RemoveIdleQueue { vhost, name }
                | AdminRequest::RemoveQueue {
                    vhost,
                    name,
                    if_empty: true,
                    ..
                },
        } = request
        else {
            return None;
        };
        let question = ListFinalJobQueues {
            vhost: *vhost,
            name: Some(name.clone()),
        };
        let groups = cx.forwarders.groups();
        (groups.len() > 1).then(|| {
            let (reply, request) = (*reply, question.into_request());
            Box::new(Self {
                question: Request::Admin { reply, request },
                unanswered: groups.len(),
                unasked: groups,
                refusal: None,
            })
        })
    }

    /// The question, and the groups that must still get it.
    pub(super) fn take_questions(&mut self) -> (Request, Vec<GroupId>) {
        (self.question.clone(), core::mem::take(&mut self.unasked))
    }

    /// After the last reply, returns the client's reply if the deletion must not be sent.
    pub(super) fn on_reply(&mut self, event: Event) -> Poll<Option<Event>> {
        let token = self.question.reply_to().map_or(0, |it| it.token);
        self.refusal = self.refusal.take().or_else(|| refusal(token, event));
        self.unanswered -= 1;
        match self.unanswered {
            0 => Poll::Ready(self.refusal.take()),
            _ => Poll::Pending,
        }
    }
}

fn refusal(token: u32, event: Event) -> Option<Event> {
    let mut names = None;
    if let Event::Admin { reply, .. } = event {
        names = ListFinalJobQueues::from_reply(*reply);
    }
    let Some(mut names) = names else {
        let outcome = Outcome::NotExecuted;
        return Some(Event::Unavailable { token, outcome });
    };
    let text = format!("queue '{}' {NEEDED_BY_FINAL_JOB}", names.pop_first()?);
    let error = TopologyError::new(TopologyCode::PreconditionFailed, text);
    let reply = Box::new(AdminReply::QueueRemoved(Err(error)));
    Some(Event::Admin { token, reply })
}
