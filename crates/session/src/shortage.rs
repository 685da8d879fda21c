//! The error text for a memory or storage shortage.

/// Explains a `Storage` rejection from the session's current alarm. Without an alarm, the message
/// exceeded the free disk space or the log failed.
pub(crate) fn cause(alarm: Option<&str>) -> String {
    match alarm {
        Some(resources) => format!("the broker is low on {resources}"),
        None => "storage is full or failed".to_owned(),
    }
}
