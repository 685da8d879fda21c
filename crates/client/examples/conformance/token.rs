//! Token callbacks whose results the runner sets.

use std::sync::LazyLock;

use serde_json::{Value, json};

use crate::arguments::Arguments;
use crate::emit;
use crate::handles::Handles;

static RESULTS: LazyLock<Handles<Value>> = LazyLock::new(Handles::default);

pub(crate) fn set(command: Arguments<'_>) -> Value {
    RESULTS.insert(command.get("source"), command.0.clone());
    json!({})
}

pub(crate) fn source(command: Arguments<'_>) -> Option<Value> {
    command.0.get("token").cloned()
}

pub(crate) async fn fetch(source: Value) -> Result<String, String> {
    emit(&json!({ "event": "token", "source": source }));
    let result = RESULTS
        .get(Arguments(&source))
        .map_err(|it| it.0.to_string())?;
    let text = |name| Arguments(&result).optional_text(name).map(str::to_owned);
    match (text("value"), text("error")) {
        (Some(value), _) => Ok(value),
        (None, Some(error)) => Err(error),
        (None, None) => std::future::pending().await,
    }
}
