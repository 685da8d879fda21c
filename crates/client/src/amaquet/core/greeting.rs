//! The handshake: server information, its signature, and the login result.

use ring::signature::{ED25519, UnparsedPublicKey};
use tanda_wire::amaquet::frame::PAYLOAD_BYTES_HARD_MAX;
use tanda_wire::amaquet::json::{Json, Writer};
use tanda_wire::base64;

/// The prefix of the nonce in the data the server signs.
const SIGNED_PREFIX: &[u8] = b"amaquet-hello-v1";
pub(crate) const NONCE_BYTES: usize = 32;

/// Server information from the handshake.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hello {
    /// The server's product name.
    pub server: String,
    /// The server version.
    pub version: String,
    /// The name of the node.
    pub node_id: String,
    /// Whether an API key is required.
    pub auth_required: bool,
    /// The maximum payload size, in bytes.
    pub payload_bytes_max: u32,
    /// Supported protocol extensions.
    pub features: Vec<String>,
    /// The node's Ed25519 public key, verified by its signature over the client's nonce.
    pub public_key: [u8; 32],
}

/// The authenticated identity of the client.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Login {
    /// The id of the API key; `None` if authentication is disabled.
    pub key_id: Option<String>,
    /// The name of the API key.
    pub name: String,
    /// Whether the key has all permissions.
    pub is_superadmin: bool,
}

/// The reason a greeting is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum GreetingProblem {
    /// A field is missing or has the wrong type.
    #[error("its greeting has no valid {0:?}")]
    Field(&'static str),
    /// The signature does not match the nonce and key.
    #[error("the signature in its greeting is invalid")]
    Signature,
    /// The node's key differs from the pinned key.
    #[error("its public key is not the expected one")]
    OtherKey,
}

impl Hello {
    /// Returns the public key in base64, the format [`parse_server_key`] parses.
    #[must_use]
    pub fn public_key_text(&self) -> String {
        encoded(&self.public_key)
    }
}

/// Parses a base64 public key; `None` if it is invalid.
#[must_use]
pub fn parse_server_key(text: &str) -> Option<[u8; 32]> {
    base64::decode(text).ok()?.try_into().ok()
}

fn encoded(bytes: &[u8]) -> String {
    let mut text = Vec::new();
    base64::encode(&mut text, bytes);
    // Base64 is ASCII.
    String::from_utf8(text).unwrap_or_default()
}

/// Writes the payload of HELLO.
pub(super) fn write_hello(out: &mut Vec<u8>, nonce: &[u8; NONCE_BYTES]) {
    Writer::new(out).object(|out| out.key("nonce").str(&encoded(nonce)));
}

/// Writes the payload of AUTH.
pub(super) fn write_auth(out: &mut Vec<u8>, api_key: &str) {
    Writer::new(out).object(|out| out.key("api_key").str(api_key));
}

impl Hello {
    /// Parses a greeting and verifies its signature.
    pub(super) fn read(
        result: &[u8],
        nonce: &[u8; NONCE_BYTES],
        expected: Option<&[u8; 32]>,
    ) -> Result<Self, GreetingProblem> {
        let fields = ResultFields::of(result);
        let bytes = |name| {
            let text = fields.text(name)?;
            base64::decode(&text).map_err(|_invalid| GreetingProblem::Field(name))
        };
        let public_key: [u8; 32] = bytes("public_key")?
            .try_into()
            .map_err(|_length| GreetingProblem::Field("public_key"))?;
        if expected.is_some_and(|expected| *expected != public_key) {
            return Err(GreetingProblem::OtherKey);
        }
        let signed = [SIGNED_PREFIX, nonce].concat();
        UnparsedPublicKey::new(&ED25519, public_key)
            .verify(&signed, &bytes("signature")?)
            .map_err(|_unspecified| GreetingProblem::Signature)?;
        let max = fields.get("max_payload").and_then(Json::as_u64);
        let max = max.ok_or(GreetingProblem::Field("max_payload"))?;
        let texts = |value: Json<'_>| {
            let texts = value.as_array()?.filter_map(Json::as_str);
            Some(texts.map(String::from).collect())
        };
        Ok(Self {
            server: fields.text("server")?,
            version: fields.text("version")?,
            node_id: fields.text("node_id")?,
            auth_required: fields.flag("auth_required")?,
            payload_bytes_max: u32::try_from(max)
                .unwrap_or(u32::MAX)
                .min(PAYLOAD_BYTES_HARD_MAX),
            features: fields.get("features").and_then(texts).unwrap_or_default(),
            public_key,
        })
    }
}

impl Login {
    pub(super) fn read(result: &[u8]) -> Result<Self, GreetingProblem> {
        let fields = ResultFields::of(result);
        Ok(Self {
            key_id: fields.text("key_id").ok(),
            name: fields.text("name")?,
            is_superadmin: fields.flag("superadmin")?,
        })
    }
}

/// The fields of a result.
struct ResultFields<'a>(Vec<(String, Json<'a>)>);

impl<'a> ResultFields<'a> {
    fn of(result: &'a [u8]) -> Self {
        let object = Json::parse(result).ok().and_then(Json::as_object);
        let fields = object.into_iter().flatten();
        Self(fields.map(|(key, it)| (key.into_owned(), it)).collect())
    }

    fn get(&self, name: &str) -> Option<Json<'a>> {
        let found = self.0.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| *value)
    }

    fn text(&self, name: &'static str) -> Result<String, GreetingProblem> {
        let text = self.get(name).and_then(Json::as_str);
        let text = text.ok_or(GreetingProblem::Field(name))?;
        Ok(text.into_owned())
    }

    fn flag(&self, name: &'static str) -> Result<bool, GreetingProblem> {
        let flag = self.get(name).and_then(Json::as_bool);
        flag.ok_or(GreetingProblem::Field(name))
    }
}
