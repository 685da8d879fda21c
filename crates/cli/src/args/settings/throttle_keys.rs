//! Keeps the key of a throttle that an earlier CLI has stored.
//!
//! Up to release 0.1.3, the CLI replaced the part `fairness-key` with the header that the same
//! command gave to `--fairness-key`. Another key would conflict with that throttle's other users.

use hyper::{Method, StatusCode};
use tanda_api::{queue::KeyKind, throttle::ThrottleState};
use tanda_client::{KeyPart, Throttle};

use crate::{
    connect::{Target, segment},
    failure::Failure,
};

/// Replaces the part `fairness-key` with `header`, unless the broker reports that the throttle is
/// new or does not use that header.
pub(super) async fn keep_header(
    throttle: &mut Throttle,
    header: &str,
    target: &mut Target,
) -> Result<(), Failure> {
    if !throttle.key().parts.contains(&KeyPart::FairnessKey) {
        return Ok(());
    }
    let query = target
        .take_vhost()
        .map(|it| format!("?vhost={}", segment(&it)));
    let path = format!(
        "/api/tanda/throttles/{}{}",
        segment(throttle.name()),
        query.unwrap_or_default()
    );
    let (status, body) = target.http()?.fetch(Method::GET, &path, None).await?;
    let has_other_key = serde_json::from_slice(&body).is_ok_and(|state: ThrottleState| {
        let key = state.throttle.throttle.key;
        !key.iter()
            .any(|it| it.kind == KeyKind::Header && it.name == header)
    });
    if status != StatusCode::NOT_FOUND && !has_other_key {
        let parts = throttle
            .key()
            .parts
            .iter()
            .map(|it| match *it == KeyPart::FairnessKey {
                true => KeyPart::header(header),
                false => it.clone(),
            });
        *throttle = throttle.clone().keyed_by(parts);
    }
    Ok(())
}
