//! Reads the keys in a consumer's `x-throttles`. Sessions pass each text as the name of a header,
//! because its meaning depends on the cluster version.

use tanda_model::ids::QueueIndex;
use tanda_model::keys::syntax::KeySyntax;
use tanda_model::{
    Feature, KeyKind, KeyPart, LeaseMode, SubscribeError, SubscribeSpec, ThrottleSpec,
};

use super::namespace;
use crate::leader::store::QueueStore;
use crate::throttle::registry::Throttles;

const SYNTAX: KeySyntax = KeySyntax::Grouping;

/// The throttles that a subscription declares. Of the meanings that a key can have, a throttle
/// takes the one that its name already has.
pub(crate) fn resolve(
    store: &QueueStore,
    throttles: &Throttles,
    index: QueueIndex,
    spec: &SubscribeSpec,
) -> Result<Vec<ThrottleSpec>, SubscribeError> {
    // Fila's frames have the kind of each part.
    if spec.lease == LeaseMode::Timed || !store.config().supports(Feature::KeySyntax) {
        return Ok(spec.throttles.clone());
    }
    let fits = |it: &ThrottleSpec| {
        namespace::check(store, throttles, index, core::slice::from_ref(it)).is_ok()
    };
    let resolved = spec.throttles.iter().map(|given| {
        let key = parse(&given.key).ok_or_else(|| invalid(given))?;
        let exact = key.iter().map(KeyPart::exact).collect();
        let meanings = [key, exact].map(|key| ThrottleSpec {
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
