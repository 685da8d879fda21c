//! The namespaces of throttle names.

use core::fmt;

use crate::VhostId;

/// A throttle's name with its namespace. `Display` writes the *qualified name*, which identifies
/// the throttle in records and between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThrottleName<'a> {
    /// The name as it was declared.
    pub name: &'a str,
    /// `None` if the throttle is broker-wide.
    pub vhost: Option<VhostId>,
}

impl<'a> ThrottleName<'a> {
    /// Separates the name from the virtual host in a qualified name.
    pub const SEPARATOR: char = '\x1f';

    /// The form in which a request for statistics means this throttle and no namesake.
    #[must_use]
    pub fn exact(self) -> String {
        format!("{self}{}", Self::SEPARATOR)
    }

    /// Splits a qualified name.
    #[must_use]
    pub fn parse(qualified: &'a str) -> Self {
        let parts = qualified.rsplit_once(Self::SEPARATOR);
        let parts = parts.and_then(|(name, id)| Some((name, Some(VhostId(id.parse().ok()?)))));
        let (name, vhost) = parts.unwrap_or((qualified, None));
        Self { name, vhost }
    }
}

impl fmt::Display for ThrottleName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.vhost {
            Some(id) => write!(f, "{}{}{}", self.name, Self::SEPARATOR, id.0),
            None => f.write_str(self.name),
        }
    }
}
