//! RabbitMQ's permission scopes: `PERMISSION:VHOST/NAME[/ROUTING_KEY]`.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;
use tanda_model::Permission;

#[derive(Clone, Debug)]
pub(super) struct Scope {
    pub(super) permission: Permission,
    pub(super) vhost: Wildcard,
    pub(super) name: Wildcard,
    pub(super) routing_key: Option<Wildcard>,
}

impl Scope {
    /// Parses a scope without its prefix.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (permission, patterns) = text.split_once(':')?;
        let patterns: Option<Vec<_>> = patterns.split('/').map(Wildcard::parse).collect();
        let mut patterns = patterns.filter(|it| it.len() <= 3)?.into_iter();
        Some(Self {
            permission: match permission {
                "configure" => Permission::Admin,
                "write" => Permission::Produce,
                "read" => Permission::Consume,
                _ => return None,
            },
            vhost: patterns.next()?,
            name: patterns.next()?,
            routing_key: patterns.next(),
        })
    }
}

/// A percent-encoded pattern for whole names. It holds the decoded texts between its stars, each
/// split at `{vhost}`.
#[derive(Clone, Debug)]
pub(super) struct Wildcard(Vec<Vec<String>>);

impl Wildcard {
    fn parse(text: &str) -> Option<Self> {
        let decode = |it: &str| Some(percent_decode_str(it).decode_utf8().ok()?.into_owned());
        let literals = text
            .split('*')
            .map(|it| it.split("{vhost}").map(decode).collect());
        literals.collect::<Option<_>>().map(Self)
    }

    pub(super) fn matches(&self, name: &str, vhost: &str) -> bool {
        let mut literals = self.literals(vhost);
        let rest = literals.next().and_then(|first| name.strip_prefix(&*first));
        let Some(last) = literals.next_back() else {
            return rest == Some("");
        };
        let middle = rest.and_then(|it| it.strip_suffix(&*last));
        middle
            .and_then(|it| literals.try_fold(it, |rest, next| Some(rest.split_once(&*next)?.1)))
            .is_some()
    }

    pub(super) fn matches_everything(&self) -> bool {
        self.0.len() > 1 && self.0.iter().all(|it| *it == [""])
    }

    /// The same pattern for a grant. `None` if it has a literal `*` or `?`, which a grant cannot.
    pub(super) fn to_glob(&self, vhost: &str) -> Option<String> {
        let literals: Vec<_> = self.literals(vhost).collect();
        let is_plain = !literals.iter().any(|it| it.contains(['*', '?']));
        is_plain.then(|| literals.join("*"))
    }

    fn literals(&self, vhost: &str) -> impl DoubleEndedIterator<Item = Cow<'_, str>> {
        self.0.iter().map(move |parts| match parts.as_slice() {
            [only] => Cow::Borrowed(only.as_str()),
            _ => Cow::Owned(parts.join(vhost)),
        })
    }
}
