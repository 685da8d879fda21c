//! Starts and ends the pause of a tenant in a whole virtual host.

use std::collections::BTreeSet;

use tanda_model::manage::controls::{CONTROLLED_KEY_BYTES_MAX, CONTROLLED_KEYS_MAX};
use tanda_model::manage::policy::{PauseTenant, Reply};
use tanda_model::policy::arguments::refused;
use tanda_model::{Millis, ParameterKey, ReplyTo, TopologyCode, TopologyError, VhostId};

use super::controls::{KEYS_ALWAYS, check_range};
use super::validate::DURATION_MS_MAX;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::policy::Policies;
use crate::record::control::Pause;
use crate::record::parameter::{ParameterRecord, encode_pause};

/// Pauses that end in one step.
const ENDS_MAX: usize = 256;

/// Changes the parameters that hold the pauses. A walk of the queues then applies them.
#[derive(derive_more::Constructor)]
pub(crate) struct TenantPauses<'a> {
    core: &'a mut LeaderCore,
    policies: &'a mut Policies,
}

impl TenantPauses<'_> {
    pub(super) fn find(&self, vhost: VhostId, key: &str) -> Option<Pause> {
        self.policies.pauses.of(vhost)?.get(key).copied()
    }

    /// Unless this fails, the walk sends the reply.
    pub(super) fn pause(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        it: &PauseTenant,
    ) -> Result<(), TopologyError> {
        check_range("a pause in milliseconds", it.duration_ms, DURATION_MS_MAX)?;
        let old = self.find(it.vhost, &it.key);
        if old.is_none() {
            self.check_new(it.vhost, &it.key)?;
        }
        let new = Pause {
            since: cx.now,
            until: (it.duration_ms).map_or(Millis::NEVER, |ms| cx.now.after_ms(ms)),
        };
        self.store(cx, it.vhost, &it.key, Some(new.joined(old)));
        self.apply(it.vhost, Some((to, Reply::PauseTenant(Ok(())))));
        Ok(())
    }

    /// The walk sends the reply.
    pub(super) fn resume(&mut self, cx: &mut Cx<'_>, to: ReplyTo, vhost: VhostId, key: &str) {
        self.store(cx, vhost, key, None);
        self.apply(vhost, Some((to, Reply::ResumeTenant(()))));
    }

    pub(crate) fn end_due(&mut self, cx: &mut Cx<'_>) {
        if (self.core.agenda().policies.pause_end).is_none_or(|at| at > cx.now) {
            return;
        }
        let due = self.policies.pauses.timed().filter(|it| it.2 <= cx.now);
        let due = Vec::from_iter(due.take(ENDS_MAX).map(|it| (it.0, it.1.to_owned())));
        for (vhost, key) in &due {
            self.store(cx, *vhost, key, None);
        }
        for vhost in BTreeSet::from_iter(due.iter().map(|it| it.0)) {
            self.apply(vhost, None);
        }
        self.set_timer();
    }

    /// Call at startup too.
    pub(crate) fn set_timer(&mut self) {
        let end = self.policies.pauses.timed().map(|it| it.2).min();
        self.core.agenda_mut().policies.pause_end = end.filter(|_| !self.core.is_data_group());
    }

    fn check_new(&self, vhost: VhostId, key: &str) -> Result<(), TopologyError> {
        if self.core.topology().vhost_name(vhost).is_none() {
            let text = "the virtual host no longer exists".to_owned();
            return Err(TopologyError::new(TopologyCode::NotFound, text));
        }
        let max = CONTROLLED_KEY_BYTES_MAX as u64;
        check_range("the bytes of a paused tenant", Some(key.len() as u64), max)?;
        match self.policies.pauses.of(vhost).map_or(0, |it| it.len()) {
            ..KEYS_ALWAYS => Ok(()),
            count @ CONTROLLED_KEYS_MAX.. => Err(refused(format!(
                "{count} tenants are paused in the virtual host; resume one first"
            ))),
            _ => self.core.lasting(vhost).check().map_err(refused),
        }
    }

    fn store(&mut self, cx: &mut Cx<'_>, vhost: VhostId, key: &str, pause: Option<Pause>) {
        let key = ParameterKey::of_tenant_pause(vhost, key);
        let value = pause.map(encode_pause);
        if self.core.parameters().get(&key) != value.as_ref() {
            self.core.commit(cx, ParameterRecord { key, value }.into());
        }
    }

    fn apply(&mut self, vhost: VhostId, reply: Option<(ReplyTo, Reply)>) {
        self.policies.pauses.reload(vhost, self.core.parameters());
        self.core.agenda_mut().policies.start_walk(vhost, reply);
        self.set_timer();
    }
}
