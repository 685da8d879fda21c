//! Reads all that an idle broker has of a queue.

use tanda_model::manage::browse::{Filter, Peek, Peeked};
use tanda_model::manage::controls::{ControlReport, KeyReport, ShowControls};
use tanda_model::manage::settings::{SettingsReport, ShowSettings};
use tanda_model::settings::{Setting, SettingValue};
use tanda_model::{AdminCall, AdminReply, AdminRequest, VhostId};

use crate::failure::Violation;
use crate::invariants::{recovers, settings_last};

/// Sends a request, and waits for its reply.
pub(crate) type Ask<'a> = &'a mut dyn FnMut(AdminRequest) -> Result<AdminReply, Violation>;

pub(crate) struct Listing {
    pub(crate) queue: String,
    pub(crate) messages: Vec<Peeked>,
    pub(crate) settings: Box<SettingsReport>,
    pub(crate) controls: ControlReport,
}

impl Listing {
    pub(crate) fn read(queue: &str, ask: Ask<'_>) -> Result<Self, Violation> {
        let (vhost, name) = (VhostId::DEFAULT, || queue.to_owned());
        let unreadable = || recovers::stuck(&format!("{queue:?} cannot be read"));
        // The messages come first, because any request may wake a queue that has missed a wakeup.
        let (mut messages, mut next) = (Vec::new(), Some(0));
        while let Some(from) = next {
            let peek = Peek {
                vhost,
                name: name(),
                from,
                limit: 1_000,
                filter: Filter::default(),
                payload_bytes_max: 0,
            };
            let page = Peek::from_reply(ask(peek.into_request())?)
                .and_then(Result::ok)
                .ok_or_else(unreadable)?;
            messages.extend(page.messages);
            next = page.next;
        }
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
        Ok(Self {
            queue: name(),
            messages,
            settings: settings_last::report_in(queue, settings)?,
            controls: ShowControls::from_reply(controls)
                .and_then(Result::ok)
                .ok_or_else(unreadable)?,
        })
    }

    pub(crate) fn effective(&self, setting: Setting) -> Option<&SettingValue> {
        self.settings
            .effective
            .iter()
            .find(|it| it.0 == setting)?
            .1
            .as_ref()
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
