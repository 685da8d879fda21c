//! Reads all that an idle broker has of a queue.

use core::ops::RangeInclusive;

use tanda_model::manage::browse::{Filter, MessageState, Peek, Peeked};
use tanda_model::manage::controls::{ControlReport, KeyReport, ShowControls};
use tanda_model::manage::settings::{SettingsReport, ShowSettings};
use tanda_model::manage::work::{ShowWork, WorkReport};
use tanda_model::settings::{Setting, SettingValue};
use tanda_model::{AdminCall, AdminReply, AdminRequest, VhostId};

use crate::failure::Violation;
use crate::history::settings::number;
use crate::invariants::{recovers, settings_last};

/// Sends a request, and waits for its reply.
pub(crate) type Ask<'a> = &'a mut dyn FnMut(AdminRequest) -> Result<AdminReply, Violation>;

pub(crate) struct Listing {
    pub(crate) queue: String,
    pub(crate) messages: Vec<Peeked>,
    pub(crate) settings: Box<SettingsReport>,
    pub(crate) controls: ControlReport,
    pub(crate) work: WorkReport,
}

impl Listing {
    pub(crate) fn read(queue: &str, ask: Ask<'_>) -> Result<Self, Violation> {
        let (vhost, name) = (VhostId::DEFAULT, || queue.to_owned());
        let unreadable = || recovers::stuck(&format!("{queue:?} cannot be read"));
        // The messages come first, because any request may wake a queue that has missed a wakeup.
        let messages = Self::peek(queue, ask)?;
        let settings = ask(ShowSettings {
            vhost,
            name: name(),
        }
        .into_request())?;
        let controls = ask(ShowControls {
            vhost,
            name: name(),
            key: None,
        }
        .into_request())?;
        let work = ask(ShowWork {
            vhost,
            name: name(),
            key: None,
        }
        .into_request())?;
        Ok(Self {
            work: ShowWork::from_reply(work)
                .and_then(Result::ok)
                .ok_or_else(unreadable)?,
            queue: name(),
            messages,
            settings: settings_last::report_in(queue, settings)?,
            controls: ShowControls::from_reply(controls)
                .and_then(Result::ok)
                .ok_or_else(unreadable)?,
        })
    }

    pub(crate) fn peek(queue: &str, ask: Ask<'_>) -> Result<Vec<Peeked>, Violation> {
        let (mut messages, mut next) = (Vec::new(), Some(0));
        while let Some(from) = next {
            let peek = Peek {
                vhost: VhostId::DEFAULT,
                name: queue.to_owned(),
                from,
                limit: 1_000,
                filter: Filter::default(),
                payload_bytes_max: 0,
            };
            let page = Peek::from_reply(ask(peek.into_request())?)
                .and_then(Result::ok)
                .ok_or_else(|| recovers::stuck(&format!("{queue:?} cannot be listed")))?;
            messages.extend(page.messages);
            next = page.next;
        }
        Ok(messages)
    }

    pub(crate) fn effective(&self, setting: Setting) -> Option<&SettingValue> {
        self.settings
            .effective
            .iter()
            .find(|it| it.0 == setting)?
            .1
            .as_ref()
    }

    /// Whether the queue reports that a setting has not taken effect.
    pub(crate) fn is_waiting(&self, setting: Setting) -> bool {
        let policy = &self.settings.policy;
        let mut names = policy.pending.iter().chain(&policy.without_effect);
        names.any(|it| it == setting.name())
    }

    /// The messages in flight of a key, or of the whole queue.
    pub(crate) fn leases(&self, key: Option<&str>) -> u64 {
        let leased = self
            .messages
            .iter()
            .filter(|it| it.state == MessageState::Leased);
        leased
            .filter(|it| key.is_none_or(|key| key == it.fairness_key))
            .count() as u64
    }

    /// How many more leases the pause, the limit and the cooldown of a key, or those of the whole
    /// queue, allow. A key that needs a trial gets one, or none if a lease may be that trial.
    pub(crate) fn free_slots(&self, key: Option<&str>) -> RangeInclusive<u64> {
        let (controls, leases) = (self.controls_of(key), self.leases(key));
        let setting = key.map_or(Setting::MaxInFlight, |_| Setting::MaxInFlightPerKey);
        let limit = controls
            .limit
            .map(u64::from)
            .or_else(|| number(self.effective(setting)?));
        let free = limit.map_or(u64::MAX, |it| it.saturating_sub(leases));
        match self.work.cooldowns.iter().find(|it| Some(&*it.key) == key) {
            _ if controls.pause.is_some_and(|it| it.remaining_ms != Some(0)) => 0..=0,
            Some(it) if it.remaining_ms > 0 => 0..=0,
            Some(it) if it.needs_trial => free.min((leases == 0).into())..=free.min(1),
            Some(_) | None => free..=free,
        }
    }

    /// The controls of a key, or of the whole queue.
    pub(crate) fn controls_of(&self, key: Option<&str>) -> KeyReport {
        let found = self
            .controls
            .keys
            .iter()
            .find(|it| Some(it.key.as_str()) == key);
        found.cloned().unwrap_or_else(|| KeyReport {
            pause: self.controls.pause.filter(|_| key.is_none()),
            ..KeyReport::default()
        })
    }
}
