//! The effective settings of a queue.

use serde_json::Value;
use tanda_api::settings::{SettingSource, Settings};
use tanda_text::durations;

use crate::{
    args::settings::{Given, Setting, shown},
    connect::{HttpClient, decode},
    failure::Failure,
    text::{Table, counted, note},
};

pub(crate) struct Effective(pub(crate) Settings);

impl Effective {
    pub(crate) async fn read(api: &HttpClient, queue_path: &str) -> Result<Self, Failure> {
        let path = format!("{queue_path}/settings");
        decode(&api.read(&path).await?).map(Self)
    }

    /// The settings that have a value or a pending change, in the order of the manual.
    pub(crate) fn table(&self) -> Table {
        let mut all: Vec<_> = self.0.settings.iter().collect();
        all.retain(|(_, it)| it.pending || it.needs.is_some() || !it.value.is_null());
        all.sort_by_key(|(name, _)| Setting::from_name(name));
        let mut table = Table::new(&["SETTING", "VALUE", "SOURCE"], &[]);
        for (name, it) in all {
            let setting = Setting::from_name(name);
            let mut source = vec![it.source.to_string().replace('_', " ")];
            source.extend(match it.source {
                SettingSource::Policy => self.0.policy.clone(),
                SettingSource::OperatorPolicy => self.0.operator_policy.clone(),
                SettingSource::Default | SettingSource::Queue | SettingSource::Other(_) => None,
            });
            source.extend(
                it.queue_value
                    .iter()
                    .map(|it| format!("(queue: {})", shown(setting, it))),
            );
            source.extend(it.pending.then(|| "(pending)".to_owned()));
            source.extend(
                it.needs
                    .iter()
                    .map(|it| format!("(no effect without {it})")),
            );
            let meaning = it.meaning.clone().map(Value::from);
            let value = shown(setting, meaning.as_ref().unwrap_or(&it.value));
            let name = setting.map_or(name.as_str(), |it| it.shown_name());
            table.row([name.to_owned(), value, source.join(" ")]);
        }
        table
    }

    /// Warns if the queue discards failed messages, or a given value is not in effect.
    pub(crate) fn warn(&self, given: &Given) {
        let queue = &self.0.name;
        if let Some(attempts) = self.value(Setting::MaxAttempts).as_u64()
            && !self.has_target()
        {
            note(format_args!(
                "warning: queue {queue:?} has no dead-letter target, so it discards a job \
                 after {}; set --dead-letter-queue or --dead-letter-exchange",
                counted(attempts, "failed attempt")
            ));
        }
        self.note_warnings();
        self.note_retry_max(given);
        for (name, it) in &self.0.settings {
            if let Some(need) = &it.needs {
                note(format_args!("warning: {name} has no effect without {need}"));
            }
        }
        if self
            .0
            .settings
            .get(Setting::Debounce.name())
            .is_some_and(|it| it.pending)
        {
            note("warning: debounce is off until the new ordering applies");
        }
        for &setting in given.keys() {
            let name = setting.name();
            match self.0.settings.get(name) {
                Some(it) if it.pending => note(format_args!(
                    "{name} is pending until the queue and its dead-letter queue are empty"
                )),
                Some(it) if self.is_from_policy(setting) => {
                    let value = shown(Some(setting), &it.value);
                    note(format_args!(
                        "{name} is {value} because of a policy; see `tanda queue show`"
                    ));
                }
                Some(_) | None => {}
            }
        }
    }

    /// Prints the broker's own warnings.
    pub(crate) fn note_warnings(&self) {
        for warning in &self.0.warnings {
            note(format_args!("warning: {warning}"));
        }
    }

    /// Warns if the queue lacks something that `setting` needs.
    pub(crate) fn warn_of_need(&self, setting: Setting) {
        let name = setting.name();
        if let Some(need) = self.0.settings.get(name).and_then(|it| it.needs.as_ref()) {
            let queue = &self.0.name;
            note(format_args!(
                "warning: in queue {queue:?}, {name} has no effect without {need}"
            ));
        }
    }

    fn note_retry_max(&self, given: &Given) {
        let delays = [Setting::RetryInitial, Setting::RetryMax];
        let [Some(initial), Some(max)] = delays.map(|it| self.value(it).as_u64()) else {
            return;
        };
        let [has_initial, has_max] = delays.map(|it| given.contains_key(&it));
        if self.value(Setting::RetryBackoff) != "exponential" {
            return;
        }
        if initial > max && (has_max || given.contains_key(&Setting::RetryBackoff)) {
            note(format_args!(
                "warning: --retry-max is below --retry-initial, and limits an exponential backoff \
                 to {}",
                durations::exact(max)
            ));
        } else if initial == max
            && has_initial
            && !has_max
            && !self.is_from_policy(Setting::RetryMax)
        {
            note(format_args!(
                "the longest retry delay is {} too; set --retry-max to let the delay grow",
                durations::exact(max)
            ));
        }
    }

    /// Warns if a policy's longest retry delay shortens the queue's own first delay.
    pub(crate) fn warn_of_policy_cap(&self) {
        let initial = self.0.settings.get(Setting::RetryInitial.name());
        if let Some(own) = initial.and_then(|it| it.queue_value.as_ref()?.as_u64())
            && let Some(max) = self.value(Setting::RetryMax).as_u64()
            && own > max
            && self.is_from_policy(Setting::RetryMax)
        {
            note(format_args!(
                "warning: queue {:?} has a first retry delay of {}, which the policy's \
                 --retry-max limits to {}",
                self.0.name,
                durations::exact(own),
                durations::exact(max)
            ));
        }
    }

    fn is_from_policy(&self, setting: Setting) -> bool {
        let source = self.0.settings.get(setting.name()).map(|it| &it.source);
        matches!(
            source,
            Some(SettingSource::Policy | SettingSource::OperatorPolicy)
        )
    }

    fn has_target(&self) -> bool {
        let queue = self.value(Setting::DeadLetterQueue);
        let has_queue = if queue.is_null() {
            self.0.dead_letter_queue.is_some()
        } else {
            queue != &Value::Bool(false)
        };
        has_queue || !self.value(Setting::DeadLetterExchange).is_null()
    }

    fn value(&self, setting: Setting) -> &Value {
        self.0
            .settings
            .get(setting.name())
            .map_or(&Value::Null, |it| &it.value)
    }
}
