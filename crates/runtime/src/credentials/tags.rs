//! The tags that grant rights. They are compared in lower case only, so that a stored tag in
//! another case never gains rights through an upgrade.

const WELL_KNOWN: [&str; 5] = [
    "administrator",
    "monitoring",
    "management",
    "policymaker",
    "impersonator",
];

/// A well-known tag in lower case; any other tag unchanged.
#[must_use]
pub fn normalize_tag(tag: &str) -> &str {
    let mut known = WELL_KNOWN.into_iter();
    known.find(|it| it.eq_ignore_ascii_case(tag)).unwrap_or(tag)
}

/// A warning for a well-known tag that is stored in another case.
pub fn tag_warning(tag: &str) -> Option<String> {
    let known = normalize_tag(tag);
    (known != tag).then(|| format!("the tag {tag:?} is stored but grants nothing; use {known:?}"))
}
