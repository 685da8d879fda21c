//! Reads and changes the limits of virtual hosts and users at RabbitMQ's paths, and those of API
//! keys at equivalent ones.

use axum::{extract::Path, http::StatusCode};
use tanda_api::quota::{PutLimit, SubjectKind, SubjectLimits};

use crate::definitions::limits;
use crate::http::access::quotas::{change, find_subject, identify};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, EmptyAnswer, Json, bad, object};
use crate::http::route_table::Routes;
use crate::http::state::Api;

/// The subject's name and the limit's.
type LimitPath = Path<(String, String)>;

pub(super) fn routes(routes: &mut Routes) {
    macro_rules! add {
        ($kind:ident, $path:literal, $noun:literal) => {
            let (all, one) = (
                concat!("/api/", $path, "-limits"),
                concat!("/{", $path, "}"),
            );
            for path in [all.to_owned(), format!("{all}{one}")] {
                let list = |state: Api, auth: AuthContext, name: Option<Path<String>>| {
                    list(state, auth, SubjectKind::$kind, name)
                };
                routes.get(&path, concat!("List ", $noun, " limits"), list);
            }
            let path = format!("{all}{one}/{{name}}");
            let set = |state: Api, auth: AuthContext, names: LimitPath, body: BufferedBody| {
                set(state, auth, SubjectKind::$kind, names, body)
            };
            let summary = concat!("Set one ", $noun, " limit");
            routes.put(&path, summary, set).body::<PutLimit>();
            let clear = |state: Api, auth: AuthContext, names: LimitPath| {
                clear(state, auth, SubjectKind::$kind, names)
            };
            routes.delete(&path, concat!("Clear one ", $noun, " limit"), clear);
        };
    }
    add!(Vhost, "vhost", "virtual host");
    add!(User, "user", "user");
    add!(Key, "key", "API key");
}

async fn list(
    state: Api,
    auth: AuthContext,
    kind: SubjectKind,
    name: Option<Path<String>>,
) -> Answer<Vec<SubjectLimits>> {
    let selected = match name {
        Some(Path(name)) => Some(find_subject(&state, &auth, &kind, &name).await?),
        None if kind == SubjectKind::Vhost => {
            auth.require_management("ListLimits")?;
            None
        }
        None => {
            auth.require_monitoring("ListLimits")?;
            None
        }
    };
    let table = state.node.quotas().table();
    let entries = table.iter().filter_map(|(subject, quota)| {
        let is_selected = selected.as_ref().is_none_or(|it| it == subject);
        let (own_kind, name) = identify(subject);
        let name_if = |wanted| (own_kind == wanted).then(|| name.clone());
        (is_selected && own_kind == kind && auth.principal.can_see_quota(subject)).then(|| {
            SubjectLimits {
                vhost: name_if(SubjectKind::Vhost),
                user: name_if(SubjectKind::User),
                key: name_if(SubjectKind::Key),
                value: limits::to_json(quota),
            }
        })
    });
    Ok(Json(entries.collect()))
}

async fn set(
    state: Api,
    auth: AuthContext,
    kind: SubjectKind,
    Path((name, limit)): LimitPath,
    body: BufferedBody,
) -> EmptyAnswer {
    auth.require_superadmin("SetLimit")?;
    let subject = find_subject(&state, &auth, &kind, &name).await?;
    let resource = limits::resource(&limit).map_err(bad)?;
    let value = object::<PutLimit>(&body)?.value.valid().copied();
    let value = value.ok_or_else(|| bad(limits::bad_value(resource)))?;
    change(&state, &auth, subject, vec![(resource, Some(value))]).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn clear(
    state: Api,
    auth: AuthContext,
    kind: SubjectKind,
    Path((name, limit)): LimitPath,
) -> EmptyAnswer {
    auth.require_superadmin("ClearLimit")?;
    let subject = find_subject(&state, &auth, &kind, &name).await?;
    let resource = limits::resource(&limit).map_err(bad)?;
    change(&state, &auth, subject, vec![(resource, None)]).await?;
    Ok(StatusCode::NO_CONTENT)
}
