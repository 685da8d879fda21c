//! Sends a queue's settings over HTTP, or selects Fila where the HTTP API cannot take them.

use hyper::{Method, StatusCode};
use serde_json::{Value, json};
use tanda_api::{
    queue::ThrottleLimit,
    throttle::{ScopedThrottle, ThrottleList, ThrottleState},
};
use tanda_text::{durations, grouped};

use crate::{
    args::settings::{Given, Setting},
    connect::{HttpClient, Target, decode, queue_path, refusal, segment},
    failure::Failure,
    text::note,
};

/// How a command reaches one queue. `T` is its request in Fila's form.
pub(super) enum Route<T> {
    Fila(T),
    Http(Box<HttpRoute<T>>),
}

pub(super) struct HttpRoute<T> {
    pub(super) api: HttpClient,
    pub(super) queue_path: String,
    /// The request for a broker without the route, or a setting that Fila has no field for.
    fallback: Result<T, Setting>,
    /// No flag asks for HTTP, so the address may be that of a proxy or another program.
    is_optional: bool,
}

pub(super) enum Sent<T> {
    /// The queue's settings after the request.
    Applied(Value),
    NameIsTaken,
    /// Nothing has changed yet.
    UseFila(T),
}

impl<T> Route<T> {
    pub(super) async fn choose(
        target: &mut Target,
        name: &str,
        fila: Result<T, Setting>,
    ) -> Result<Self, Failure> {
        let vhost = target.take_vhost();
        let needs_login =
            target.is_user() && (target.login.is_given() || target.key_or_token()?.is_none());
        let is_optional = !target.has_url() && vhost.is_none() && !needs_login;
        // HTTP might send the key without TLS, or prefer a user in the environment to it.
        let keeps_fila = is_optional && (target.is_encrypted() || target.is_user());
        let fallback = match fila {
            Ok(request) if keeps_fila || target.http_if_available().await?.is_none() => {
                return Ok(Self::Fila(request));
            }
            other => other,
        };
        let (api, queue_path) = (target.http()?, queue_path(vhost.as_deref(), name));
        Ok(Self::Http(Box::new(HttpRoute {
            api,
            queue_path,
            fallback,
            is_optional,
        })))
    }

    /// A transport error does not select Fila, since the request may have been applied.
    pub(super) async fn send(self, method: Method, given: &Given) -> Result<Sent<T>, Failure> {
        let route = match self {
            Self::Fila(request) => return Ok(Sent::UseFila(request)),
            Self::Http(route) => route,
        };
        // Only Fila accepts a first delay above the maximum, and scripts may rely on that.
        let ms = |setting| given.get(&setting)?.as_u64();
        if route.is_optional
            && let Some(max) = ms(Setting::RetryMax)
            && ms(Setting::RetryInitial) > Some(max)
            && let Ok(request) = route.fallback
        {
            crate::resources::effective_settings::warn_of_cap(max);
            return Ok(Sent::UseFila(request));
        }
        let path = format!("{}/settings", route.queue_path);
        let (status, body) = route.api.fetch(method, &path, Some(&json!(given))).await?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let code = body.pointer("/error/code").and_then(Value::as_str);
        // With authentication off, only Fila ignores an unknown key.
        if status == StatusCode::UNAUTHORIZED && route.is_optional {
            return route
                .fallback
                .map(Sent::UseFila)
                .map_err(|_setting| refusal(status, &body));
        }
        let advice = match (status, code) {
            _ if status.is_success() && body.get("settings").is_some() => {
                route.warn_of_missing_target(given, &body).await;
                route.warn_of_shared_throttles(given, &body).await;
                return Ok(Sent::Applied(body));
            }
            (_, Some("queue_exists")) => return Ok(Sent::NameIsTaken),
            (_, Some("needs_finalize")) => "upgrade every node and run `tanda cluster finalize`",
            (StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED, _)
                if route.is_missing().await? =>
            {
                "upgrade it to 0.1.2 or later"
            }
            (_, None) if route.is_optional && !status.is_server_error() => {
                "pass the address of its HTTP API with --url"
            }
            _ => return Err(refusal(status, &body)),
        };
        route.fallback.map(Sent::UseFila).map_err(|setting| {
            Failure::Refused(format!(
                "cannot set {} on this broker, and nothing was changed; {advice}",
                setting.name()
            ))
        })
    }
}

impl<T> HttpRoute<T> {
    /// The broker accepts any name, because the target may be created later.
    async fn warn_of_missing_target(&self, given: &Given, queue: &Value) {
        let vhost = queue.get("vhost").and_then(Value::as_str);
        if let Some(name) = given.get(&Setting::DeadLetterQueue).and_then(Value::as_str)
            && matches!(self.api.exists(&queue_path(vhost, name)).await, Ok(false))
        {
            note(format_args!(
                "warning: the dead-letter queue {name:?} does not exist; create it"
            ));
        }
    }

    /// A raised limit has no effect while another declaration of the throttle has a lower one, and
    /// a declaration with another key or unit has its own buckets.
    async fn warn_of_shared_throttles(&self, given: &Given, queue: &Value) {
        let vhost = segment(queue.get("vhost").and_then(Value::as_str).unwrap_or("/"));
        let all = given.get(&Setting::Throttles).and_then(Value::as_array);
        for own in all.into_iter().flatten() {
            let name = own.get("name").and_then(Value::as_str).unwrap_or_default();
            let path = format!("/api/tanda/throttles/{}?vhost={vhost}", segment(name));
            // A client without monitoring access may not know of other queues.
            let Ok(state) = self
                .api
                .read(&path)
                .await
                .and_then(|it| decode::<ThrottleState>(&it))
            else {
                continue;
            };
            if self.has_conflict(&state.throttle).await.unwrap_or(false) {
                note(format_args!(
                    "warning: the declarations of the throttle {name:?} differ in key or counts, \
                     and so do not share its limit; give them the same values or different names"
                ));
                continue;
            }
            let listed = own
                .get("limits")
                .and_then(Value::as_array)
                .into_iter()
                .flatten();
            let own: Vec<ThrottleLimit> = listed
                .chain([own])
                .filter_map(|it| decode(it).ok())
                .collect();
            for limit in state.throttle.throttle.limits {
                if !own.iter().any(|it| {
                    it.max_deliveries <= limit.max_deliveries && it.window_ms >= limit.window_ms
                }) {
                    note(format_args!(
                        "warning: the throttle {name:?} allows only {} in {}, because another \
                         queue, a policy or a consumer declares that; see `tanda throttle show`",
                        grouped(limit.max_deliveries),
                        durations::exact(limit.window_ms)
                    ));
                }
            }
        }
    }

    /// The list has an entry for each key and unit with which a throttle is declared.
    async fn has_conflict(&self, own: &ScopedThrottle) -> Result<bool, Failure> {
        let is_namesake =
            |it: &&ScopedThrottle| it.vhost == own.vhost && it.throttle.name == own.throttle.name;
        let mut query = Some(String::new());
        while let Some(it) = query {
            let path = format!("/api/tanda/throttles{it}");
            let page: ThrottleList = decode(&self.api.read(&path).await?)?;
            // A page never ends between namesakes.
            if let count @ 1.. = page.throttles.iter().filter(is_namesake).count() {
                return Ok(count > 1);
            }
            query = (page.next_cursor).map(|it| format!("?cursor={}", segment(&it)));
        }
        Ok(false)
    }

    /// Tells a missing route from a missing queue or virtual host.
    async fn is_missing(&self) -> Result<bool, Failure> {
        Ok(self.api.status("/api/tanda/queue-settings").await? == StatusCode::NOT_FOUND)
    }
}
