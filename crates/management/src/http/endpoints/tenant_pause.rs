//! Pauses a tenant in a whole virtual host, and ends that pause.

use axum::{
    extract::{Path, RawQuery},
    http::StatusCode,
};
use serde_json::Value;
use tanda_api::event::{Event, EventKind};
use tanda_model::{
    Feature, VhostId,
    manage::policy::{PauseTenant, ResumeTenant},
};
use tanda_text::durations;

use crate::admin::Admin;
use crate::http::auth::{AuthContext, scope::audit_name};
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Problem, bad, no_query, no_vhost, object, refused};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::tenant_scan::{PATHS, TenantPath};

pub(super) fn routes(routes: &mut Routes) {
    for tenant in PATHS {
        let path = format!("{tenant}/pause");
        routes
            .put(
                &path,
                "Pause a tenant in all present and later queues",
                pause,
            )
            .body::<tanda_api::tenant::PauseTenant>();
        routes.delete(&path, "End that pause, but none of a single queue", resume);
    }
}

async fn pause(
    state: Api,
    auth: AuthContext,
    Path(path): Path<TenantPath>,
    query: RawQuery,
    body: BufferedBody,
) -> Result<StatusCode, Problem> {
    let edit = PauseEdit::begin(&state, &auth, "PauseTenant", path).await?;
    no_query(query)?;
    let body = serde_json::from_value(Value::Object(object(&body)?));
    let tanda_api::tenant::PauseTenant { duration_ms } = body.map_err(|it| bad(it.to_string()))?;
    let time = duration_ms.map(|ms| format!(" for {}", durations::exact(ms)));
    let summary = format!(
        "paused deliveries in all queues{}",
        time.unwrap_or_default()
    );
    let change = async {
        let request = PauseTenant {
            vhost: edit.vhost,
            key: edit.key.clone(),
            duration_ms,
        };
        let outcome = state.client.ask(request).await?;
        outcome.map_err(|it| refused(it, || no_vhost(&edit.vhost_name)))
    };
    edit.run(Event::new(EventKind::Pause, summary), change)
        .await
}

async fn resume(
    state: Api,
    auth: AuthContext,
    Path(path): Path<TenantPath>,
    query: RawQuery,
) -> Result<StatusCode, Problem> {
    let edit = PauseEdit::begin(&state, &auth, "ResumeTenant", path).await?;
    no_query(query)?;
    let request = ResumeTenant {
        vhost: edit.vhost,
        key: edit.key.clone(),
    };
    let event = Event::new(EventKind::Resume, "resumed deliveries in all queues");
    edit.run(event, async { Ok(state.client.ask(request).await?) })
        .await
}

/// A request of a client that may set the virtual host's policies.
struct PauseEdit<'a> {
    auth: &'a AuthContext,
    action: &'static str,
    vhost: VhostId,
    vhost_name: String,
    key: String,
}

impl<'a> PauseEdit<'a> {
    async fn begin(
        state: &ApiState,
        auth: &'a AuthContext,
        action: &'static str,
        path: TenantPath,
    ) -> Result<Self, Problem> {
        let name = (path.vhost).unwrap_or_else(|| auth.default_vhost().to_owned());
        let object = audit_name(&name, &path.key);
        auth.check(
            auth.principal.can_set_policies(Some(&name)),
            action,
            &object,
        )?;
        (state.client).require(Feature::TenantPauses, "a pause in a whole virtual host")?;
        Ok(Self {
            auth,
            action,
            vhost: vhosts::id_of(state, &name).await?,
            vhost_name: name,
            key: path.key,
        })
    }

    async fn run(
        &self,
        event: Event,
        change: impl Future<Output = Result<(), Problem>>,
    ) -> Result<StatusCode, Problem> {
        let auth = self.auth.changing(Event {
            vhost: Some(self.vhost_name.clone()),
            fairness_key: Some(self.key.clone()),
            ..event
        });
        let object = audit_name(&self.vhost_name, &self.key);
        auth.audited(self.action, &object, change).await?;
        Ok(StatusCode::NO_CONTENT)
    }
}
