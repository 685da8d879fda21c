//! Checks scripts without storing them.

use tanda_api::queue::{CheckScripts, ScriptsChecked};
use tanda_model::{VhostId, admin::admin_call};

use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, Json, object};
use crate::http::route_table::Routes;
use crate::http::state::Api;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .post("/api/tanda/scripts/check", "Check scripts", check_scripts)
        .body::<CheckScripts>();
}

/// Loads scripts as a queue would, and reports why one is invalid, which the messaging protocols
/// cannot.
async fn check_scripts(
    state: Api,
    auth: AuthContext,
    body: BufferedBody,
) -> Answer<ScriptsChecked> {
    /// An unused id, whose runtime configuration is empty.
    const NO_VHOST: VhostId = VhostId(u32::MAX);
    let scripts: CheckScripts = object(&body)?;
    let on_enqueue = scripts.on_enqueue.valid().cloned();
    let on_failure = scripts.on_failure.valid().cloned();
    // A script's error can quote the runtime configuration.
    let vhost = if auth.principal.can_set_scripts() {
        auth.principal.bound_vhost().map(|it| it.id)
    } else {
        Some(NO_VHOST)
    };
    let outcome = if let Some(vhost) = vhost {
        let request = admin_call::CheckVhostScripts {
            vhost,
            on_enqueue,
            on_failure,
        };
        state.client.ask(request).await?
    } else {
        let request = admin_call::CheckScripts {
            on_enqueue,
            on_failure,
        };
        state.client.ask(request).await?
    };
    let problem = outcome.err().map(crate::settings::script_problem);
    Ok(Json(ScriptsChecked {
        ok: problem.is_none(),
        problem,
    }))
}
