//! The formats and algorithms of credentials and permissions. The configuration is validated with
//! them, so they depend on no option.

mod principals;

pub use principals::Principals;

/// The default user's name and password.
pub const GUEST: &str = "guest";
