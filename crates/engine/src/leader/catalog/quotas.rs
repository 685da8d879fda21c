//! Changes and reports of quotas.

use crate::leader::context::Cx;
use crate::manage::quotas::{ChangeQuota, Reply, Request};
use crate::{Engine, Quota, ReplyTo, TopologyCode, TopologyError};

pub(crate) fn handle(engine: &mut Engine, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
    let reply = match request {
        Request::ChangeQuota(it) => Reply::ChangeQuota(change(engine, cx, &it)),
        Request::ListQuotas(it) => Reply::ListQuotas(engine.quotas.list(it.subject.as_ref())),
    };
    engine.answer(cx, to, reply.into());
}

fn change(
    engine: &mut Engine,
    cx: &mut Cx<'_>,
    ChangeQuota { subject, changes }: &ChangeQuota,
) -> Result<Quota, TopologyError> {
    let key = engine.state.quota_key(subject);
    let key =
        key.ok_or_else(|| TopologyError::new(TopologyCode::NotFound, format!("no {subject}")))?;
    let before = engine.quotas.table().get(subject);
    let before = before.cloned().unwrap_or_default();
    let mut quota = before.clone();
    for (resource, value) in changes {
        match value {
            Some(value) => quota.0.insert(*resource, *value),
            None => quota.0.remove(resource),
        };
    }
    if quota != before {
        let decision = engine.parameter_admin().set_quota(key, &quota);
        engine.execute(cx, decision);
        engine.quotas.set(subject, quota);
    }
    Ok(before)
}
