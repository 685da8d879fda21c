//! Builds a policy's definition from JSON and from flags.

use clap::Args;
use serde_json::{Map, Value};

use crate::{
    args::settings::{PolicyKeys, SettingFlags},
    failure::Failure,
};

#[derive(Args, Debug)]
pub(super) struct DefinitionArgs {
    /// The keys as a JSON object, like '{"max-length": 1000}'; flags add to it
    #[arg(value_name = "DEFINITION", value_parser = parse_object)]
    object: Option<Map<String, Value>>,
    #[command(flatten)]
    flags: SettingFlags<PolicyKeys>,
}

impl DefinitionArgs {
    pub(super) fn build(self) -> Result<Map<String, Value>, Failure> {
        let mut definition = self.object.unwrap_or_default();
        for (setting, value) in self.flags.load()? {
            let key = setting.name();
            if definition.insert(key.to_owned(), value).is_some() {
                return Err(Failure::Usage(format!(
                    "{key} is given both as a flag and in the definition"
                )));
            }
        }
        Ok(definition)
    }
}

fn parse_object(text: &str) -> Result<Map<String, Value>, String> {
    serde_json::from_str(text).map_err(|error| {
        format!("{error}; expected a JSON object in single quotes, like '{{\"max-length\": 1000}}'")
    })
}
