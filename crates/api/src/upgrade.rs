//! Switches an HTTP connection to a messaging protocol.

/// The path of the request. Its query may name a `vhost`.
pub const PATH: &str = "/api/tanda/upgrade";

/// The protocol that the `Upgrade` header asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Fila,
    FireMq,
    Amaquet,
}

impl Protocol {
    pub const ALL: [Self; 3] = [Self::Fila, Self::FireMq, Self::Amaquet];

    /// The value of the header, which is also the name of the protocol's plaintext listener.
    #[must_use]
    pub const fn token(self) -> &'static str {
        match self {
            Self::Fila => "fila",
            Self::FireMq => "firemq",
            Self::Amaquet => "amaquet",
        }
    }
}
