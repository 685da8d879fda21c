//! Reads the list of an application's schedules, one entry at a time, so that its size is not
//! limited to that of an ordinary body.

use std::collections::BTreeMap;

use serde_json::{Value, value::RawValue};
use tanda_model::schedule::APPLICATION_HEADER;

use super::{document, entry::Entry, schedule::NewSchedule};

/// With the size of the body, these bound the memory of a parsed list.
const ENTRIES_MAX: usize = 50_000;
const APPLICATION_BYTES_MAX: usize = 255;

pub(crate) struct ScheduleList {
    pub(crate) application: String,
    /// By the schedule's name. Their messages name the application.
    pub(crate) entries: BTreeMap<String, ListEntry>,
    pub(crate) warnings: BTreeMap<String, Vec<String>>,
    pub(crate) is_dry_run: bool,
}

pub(crate) struct ListEntry {
    pub(crate) queue: String,
    pub(crate) schedule: NewSchedule,
}

impl ScheduleList {
    /// Searches the calendar, so this needs a thread that may block. `permit` sees each entry's
    /// queue before that search.
    ///
    /// # Errors
    /// The text for the client.
    pub(crate) fn parse(
        application: String,
        body: &[u8],
        mut permit: impl FnMut(&str) -> Result<(), String>,
    ) -> Result<Self, String> {
        if !(1..=APPLICATION_BYTES_MAX).contains(&application.len()) {
            return Err(format!(
                "the application's name has {} bytes; use 1 to {APPLICATION_BYTES_MAX}",
                application.len()
            ));
        }
        let text = tanda_text::decode(body).map_err(|error| error.to_string())?;
        let mut fields = document::split(&text)?;
        // A missing list must not count as an empty one, which deletes schedules.
        let items = fields.remove("schedules").and_then(document::items);
        let items = items.ok_or("the body needs the field \"schedules\", which is a list")?;
        let is_dry_run = match fields.remove("dry_run").map(RawValue::get) {
            None | Some("false" | "null") => false,
            Some("true") => true,
            Some(_) => return Err("\"dry_run\" must be true or false".to_owned()),
        };
        if let Some(key) = fields.keys().next() {
            return Err(format!(
                "unknown field {key:?}; the fields are schedules and dry_run"
            ));
        }
        let mut list = Self {
            application,
            entries: BTreeMap::new(),
            warnings: BTreeMap::new(),
            is_dry_run,
        };
        for item in items {
            list.add(item, &mut permit)?;
        }
        Ok(list)
    }

    fn add(
        &mut self,
        item: &RawValue,
        permit: impl FnOnce(&str) -> Result<(), String>,
    ) -> Result<(), String> {
        let number = self.entries.len() + 1;
        if number > ENTRIES_MAX {
            return Err(format!(
                "the list has more than {ENTRIES_MAX} schedules; divide it among applications"
            ));
        }
        let value = document::parse(item).map_err(|it| format!("entry {number} {it}"))?;
        let Value::Object(fields) = value else {
            return Err(format!("entry {number} is not a JSON object"));
        };
        let mut entry = Entry::new(fields);
        let name = (entry.text("name")).map_err(|it| format!("entry {number}: {it}"))?;
        if self.entries.contains_key(&name) {
            return Err(format!(
                "the list has the schedule {name:?} twice; give each its own name"
            ));
        }
        let about = |it| format!("the schedule {name:?}: {it}");
        let queue = entry.text("queue").map_err(about)?;
        permit(&queue)?;
        let entry = self.read(&name, queue, entry).map_err(about)?;
        let warnings = entry.schedule.spec.rule.warnings();
        if !warnings.is_empty() {
            self.warnings.insert(name.clone(), warnings);
        }
        self.entries.insert(name, entry);
        Ok(())
    }

    fn read(&self, name: &str, queue: String, mut entry: Entry) -> Result<ListEntry, String> {
        // A list never replaces a schedule that it may not adopt.
        entry.take("replace");
        let mut message = Entry::new(entry.object("message")?);
        let mut headers = message.object("headers")?;
        headers.insert(APPLICATION_HEADER.into(), self.application.clone().into());
        message.set("headers", headers);
        entry.set("message", message.into_fields());
        let schedule = NewSchedule::read(name, &mut entry)?;
        Ok(ListEntry { queue, schedule })
    }
}
