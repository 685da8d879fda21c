//! The lists of the RabbitMQ-compatible API.

use crate::{connect::segment, failure::Failure};

/// The management API path that lists `kind` in one virtual host or in all.
pub(crate) fn list_path(kind: &str, vhost: Option<&str>) -> String {
    let vhost = vhost.map_or_else(String::new, |vhost| format!("/{}", segment(vhost)));
    format!("/api/{kind}{vhost}")
}

/// The durability and lifetime flags of an exchange or queue, as words.
pub(crate) fn flags(durable: bool, auto_delete: bool, restriction: Option<&str>) -> String {
    let mut words = vec![if durable { "durable" } else { "transient" }];
    words.extend(auto_delete.then_some("auto-delete"));
    words.extend(restriction);
    words.join(", ")
}

/// RabbitMQ's error format does not say which object is missing.
pub(crate) fn name_missing_vhost(failure: Failure, vhost: Option<String>) -> Failure {
    match (failure, vhost) {
        (Failure::NotFound(_), Some(name)) => Failure::NotFound(format!(
            "there is no virtual host named {name:?}; `tanda vhost list` lists them"
        )),
        (failure, _) => failure,
    }
}
