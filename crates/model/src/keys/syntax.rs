//! The text form of keys, such as `header:account,fairness-key`.

use core::fmt;

use crate::{KeyKind, KeyPart, Limits};

const WORDS: [(&str, KeyKind); 6] = [
    ("header", KeyKind::Header),
    ("attribute", KeyKind::Attribute),
    ("fairness-key", KeyKind::FairnessKey),
    ("idempotency-key", KeyKind::IdempotencyKey),
    ("payload", KeyKind::Payload),
    ("headers", KeyKind::AllHeaders),
];

/// The stored name of a part `fairness-key` that sees the queue's header. No text parses to it.
const TENANT: &str = ":tenant";

/// The parts that a key may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySyntax {
    /// One header.
    Header,
    /// Those of ordering and throttle keys.
    Grouping,
    /// Every kind.
    Dedup,
}

impl KeySyntax {
    /// Whether `text` can only be the name of a header.
    pub fn is_plain_name(self, text: &str) -> bool {
        !text.contains(',')
            && match text.split_once(':') {
                Some((word, _)) => !kind_of(word).is_some_and(KeyKind::is_named),
                None => self.parse(text).is_none(),
            }
    }

    /// Parses comma-separated parts. A single word, such as `payload`, is also a valid name of a
    /// header, so that header takes precedence: see [`KeyPart::header_name`].
    pub fn parse(self, text: &str) -> Option<Vec<KeyPart>> {
        let mut parts: Vec<_> = text.split(',').map(KeyPart::parse).collect::<Option<_>>()?;
        if let [only] = parts.as_mut_slice()
            && !only.kind.is_named()
        {
            text.clone_into(&mut only.name);
        }
        self.accepts(&parts).then_some(parts)
    }

    /// Whether a key may have these parts.
    pub fn accepts(self, parts: &[KeyPart]) -> bool {
        use KeyKind::{Attribute, FairnessKey, Header};
        let is_allowed = |it: &KeyPart| match self {
            Self::Header => it.kind == Header && parts.len() == 1,
            Self::Grouping => matches!(it.kind, Header | Attribute | FairnessKey),
            Self::Dedup => true,
        };
        let is_valid = |it| is_allowed(it) && it.name.len() <= Limits::PART_NAME_BYTES_MAX;
        (1..=Limits::default().key_parts_max).contains(&parts.len()) && parts.iter().all(is_valid)
    }

    /// The valid parts, in words.
    pub fn describe(self) -> String {
        let more = match self {
            Self::Header => return "header:NAME".to_owned(),
            Self::Grouping => "",
            Self::Dedup => ", idempotency-key, payload, headers",
        };
        let max = Limits::default().key_parts_max;
        format!("1 to {max} of header:NAME, attribute:NAME, fairness-key{more}")
    }
}

impl KeyKind {
    /// Whether a part of this kind needs a name.
    pub const fn is_named(self) -> bool {
        matches!(self, Self::Header | Self::Attribute)
    }
}

impl KeyPart {
    /// Whether the part is the idempotency key, or a header that carries it.
    pub fn is_idempotency_key(&self) -> bool {
        let headers = ["idempotency-key", "x-idempotency-key"];
        self.kind == KeyKind::IdempotencyKey
            || headers.iter().any(|it| it.eq_ignore_ascii_case(&self.name))
    }

    /// The header of this name.
    pub fn of_header(name: &str) -> Self {
        let (kind, name) = (KeyKind::Header, name.to_owned());
        Self { kind, name }
    }

    /// Parses one part.
    pub fn parse(text: &str) -> Option<Self> {
        let (word, name) = text.split_once(':').unwrap_or((text, ""));
        let (kind, name) = (kind_of(word)?, name.to_owned());
        let is_valid = match kind.is_named() {
            true => !name.is_empty(),
            false => word == text,
        };
        is_valid.then_some(Self { kind, name })
    }

    /// The header that supplies the part's value, if a message has it.
    pub fn header_name(&self) -> Option<&str> {
        (self.kind != KeyKind::Attribute && !self.name.is_empty() && !self.is_tenant())
            .then_some(&self.name)
    }

    /// In an ordering or deduplication key: whether the part sees only a fairness key that the
    /// publisher or a script gave, as it did up to release 0.1.3.
    pub fn ignores_tenant_header(&self) -> bool {
        self.kind == KeyKind::FairnessKey && self.name.is_empty()
    }

    /// Lets such a part see the queue's header too.
    pub(crate) fn use_tenant(&mut self) {
        if self.ignores_tenant_header() {
            TENANT.clone_into(&mut self.name);
        }
    }

    pub(crate) fn is_tenant(&self) -> bool {
        self.kind == KeyKind::FairnessKey && self.name == TENANT
    }

    /// The name as clients see it, which is empty unless the kind needs one.
    pub fn public_name(&self) -> &str {
        if self.kind.is_named() { &self.name } else { "" }
    }

    /// The part without a header that takes precedence.
    #[must_use]
    pub fn exact(&self) -> Self {
        let (kind, name) = (self.kind, self.public_name().to_owned());
        Self { kind, name }
    }
}

impl fmt::Display for KeyPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = WORDS
            .iter()
            .find(|(_, kind)| *kind == self.kind)
            .map_or("", |(word, _)| word);
        let colon = if self.kind.is_named() { ":" } else { "" };
        write!(f, "{word}{colon}{}", self.public_name())
    }
}

/// Amaquet spells the words with underscores.
fn kind_of(word: &str) -> Option<KeyKind> {
    let word = word.trim().replace('_', "-");
    let found = WORDS
        .iter()
        .find(|(known, _)| known.eq_ignore_ascii_case(&word));
    found.map(|(_, kind)| *kind)
}
