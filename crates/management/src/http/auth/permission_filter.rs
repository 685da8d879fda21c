//! Restricts a list of queues or exchanges to those on which the caller has one permission.

use tanda_model::Permission;

use crate::http::principal::Principal;
use crate::http::protocol::{Parameter, Problem, Query, bad_query};

#[derive(Clone, Copy)]
pub(crate) struct PermissionFilter(Option<Permission>);

impl PermissionFilter {
    pub(crate) const PARAMETER: Parameter = (
        "permission",
        "Only what the caller may `configure`, `write` or `read`",
    );

    pub(crate) fn read(query: &Query<'_>) -> Result<Self, Problem> {
        Ok(Self(match query.text(Self::PARAMETER.0) {
            None => None,
            Some("configure") => Some(Permission::Admin),
            Some("write") => Some(Permission::Produce),
            Some("read") => Some(Permission::Consume),
            Some(other) => {
                let text = format!("permission is {other:?}, not configure, write or read");
                return Err(bad_query(text));
            }
        }))
    }

    pub(crate) fn includes(self, principal: &Principal, vhost: &str, name: &str) -> bool {
        self.0
            .is_none_or(|it| principal.has_permission(it, vhost, name))
    }
}
