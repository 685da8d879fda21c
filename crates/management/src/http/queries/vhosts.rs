//! Finds virtual hosts by name.

use tanda_model::{VhostId, VhostInfo, admin::admin_call};

use crate::http::deps::ApiDeps;
use crate::http::protocol::{Problem, no_vhost};
use crate::listing;

/// The virtual host of that name. The caller must have checked the client's access to it.
pub(crate) async fn find(deps: &ApiDeps, name: &str) -> Result<VhostInfo, Problem> {
    let all = listing::vhosts(&deps.client).await?;
    let found = all.into_iter().find(|it| it.name == name);
    found.ok_or_else(|| no_vhost(name))
}

pub(crate) async fn id_of(deps: &ApiDeps, name: &str) -> Result<VhostId, Problem> {
    let request = admin_call::OpenVhost { name: name.into() };
    let found = deps.client.ask(request).await?;
    found.ok().ok_or_else(|| no_vhost(name))
}
