//! Reads the keys in a consumer's `x-throttles`. Sessions pass each text as the name of a header,
//! because its meaning depends on the throttles that exist.

use tanda_model::ids::QueueIndex;
use tanda_model::keys::syntax::KeySyntax;
use tanda_model::{KeyKind, KeyPart, LeaseMode, SubscribeError, SubscribeSpec, ThrottleSpec};

use super::namespace;
use crate::leader::store::QueueStore;
use crate::throttle::registry::Throttles;

const SYNTAX: KeySyntax = KeySyntax::Grouping;

/// The throttles that a subscription declares. Of the meanings that a key can have, a throttle
/// takes the one that its name already has. The header with the queue's tenants can mean the
/// fairness key.
pub(crate) fn resolve(
    store: &QueueStore,
    throttles: &Throttles,
    index: QueueIndex,
    spec: &SubscribeSpec,
) -> Result<Vec<ThrottleSpec>, SubscribeError> {
    let tenant_header = store.queue(index).settings().fairness_key.as_deref();
    let as_tenant =
        |part: &KeyPart| match part.kind == KeyKind::Header && Some(&*part.name) == tenant_header {
            true => KeyPart {
                kind: KeyKind::FairnessKey,
                name: String::new(),
            },
            false => part.exact(),
        };
    let fits = |it: &ThrottleSpec| {
        namespace::check(store, throttles, index, core::slice::from_ref(it)).is_ok()
    };
    let resolved = spec.throttles.iter().map(|given| {
        // Fila's frames have the kind of each part.
        let key = match spec.lease == LeaseMode::Timed {
            true => given.key.clone(),
            false => parse(&given.key).ok_or_else(|| invalid(given))?,
        };
        let exact = key.iter().map(KeyPart::exact).collect();
        let by_tenant = key.iter().map(as_tenant).collect();
        let meanings = [key, exact, by_tenant].map(|key| ThrottleSpec {
            key,
            ..given.clone()
        });
        Ok(meanings
            .into_iter()
            .find(fits)
            .unwrap_or_else(|| given.clone()))
    });
    resolved.collect()
}

fn parse(given: &[KeyPart]) -> Option<Vec<KeyPart>> {
    let mut key = Vec::new();
    for part in given {
        match part.kind != KeyKind::Header || SYNTAX.is_plain_name(&part.name) {
            true => key.push(part.clone()),
            false => key.extend(SYNTAX.parse(&part.name)?),
        }
    }
    (key == given || SYNTAX.accepts(&key)).then_some(key)
}

fn invalid(throttle: &ThrottleSpec) -> SubscribeError {
    let texts: Vec<_> = throttle.key.iter().map(|it| &it.name).collect();
    SubscribeError::InvalidThrottle {
        name: throttle.name.clone(),
        problem: format!("{texts:?} is not a valid key: use {}", SYNTAX.describe()),
    }
}
