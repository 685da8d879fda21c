//! Hides a dead-letter target in the settings that name it.

use serde_json::{Map, Value};
use tanda_api::settings::Settings;
use tanda_model::{Permission, settings::Setting};

use crate::http::auth::scope::permission_name;
use crate::http::principal::Principal;

/// Replaces the name of a queue that `viewer` may not see with an empty string.
pub(crate) struct TargetFilter<'a> {
    pub(crate) viewer: &'a Principal,
    pub(crate) vhost: &'a str,
    /// The queue that has the settings; `None` for a policy.
    pub(crate) source: Option<&'a str>,
}

impl TargetFilter<'_> {
    /// `tables` are the arguments and policy definitions that apply together.
    pub(crate) fn hide_in_tables(&self, tables: &mut [&mut Map<String, Value>]) {
        let mut entries = tables.iter().flat_map(|it| it.iter());
        let exchange = entries.find(|it| setting_of(it.0) == Some(Setting::DeadLetterExchange));
        let is_default_exchange = exchange.is_some_and(|it| it.1 == "");
        for (key, value) in tables.iter_mut().flat_map(|it| it.iter_mut()) {
            if names_queue(key, is_default_exchange) {
                self.hide(value);
            }
        }
    }

    pub(crate) fn hide_in_settings(&self, settings: &mut Settings) {
        let exchange = settings.settings.get(Setting::DeadLetterExchange.name());
        let is_default_exchange = exchange.is_some_and(|it| it.value == "");
        for (key, it) in &mut settings.settings {
            if names_queue(key, is_default_exchange) {
                self.hide(&mut it.value);
                let others = it.queue_value.iter_mut().chain(&mut it.replaced);
                others.for_each(|value| self.hide(value));
            }
        }
    }

    fn hide(&self, value: &mut Value) {
        if let Value::String(queue) = value
            && !self.viewer.has_any_permission(self.vhost, queue)
            && !self.may_name_any_queue()
        {
            queue.clear();
        }
    }

    /// A tool that declares a queue must be able to read back what it has set.
    fn may_name_any_queue(&self) -> bool {
        let may = |permission, name| self.viewer.has_permission(permission, self.vhost, name);
        self.viewer.key().is_none()
            && may(Permission::Produce, permission_name(""))
            && self.source.is_some_and(|it| may(Permission::Admin, it))
    }
}

fn names_queue(key: &str, is_default_exchange: bool) -> bool {
    let setting = setting_of(key);
    setting == Some(Setting::DeadLetterQueue)
        || is_default_exchange && setting == Some(Setting::DeadLetterRoutingKey)
}

fn setting_of(key: &str) -> Option<Setting> {
    Setting::from_name(key.strip_prefix("x-").unwrap_or(key))
}
