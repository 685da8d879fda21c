//! The Ed25519 key pair that authenticates a node: its text format, validation and signing.

use std::fmt;

use data_encoding::HEXLOWER;
use ring::signature::{Ed25519KeyPair, KeyPair};
use sha2::{Digest, Sha256};
use tanda_session::amaquet::NodeIdentity;

use crate::host::random;

/// First line of the file.
const HEADER: &str = "tanda node key, version 1";
/// Prefixes of the two values, each 32 bytes in hex.
const SEED: &str = "ed25519 seed ";
const PUBLIC: &str = "ed25519 public ";
/// Bytes of the public key's hash that form the node ID.
const ID_BYTES: usize = 16;

/// A node's key pair and the ID derived from it.
pub struct NodeKey {
    pair: Ed25519KeyPair,
    public: [u8; 32],
    id: String,
}

/// Why the node key is unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeKeyProblem {
    /// The file is damaged in this way.
    #[error(
        "{0}, so the node key cannot be read; restore the file, or remove it to give the node a \
         new identity"
    )]
    Damaged(&'static str),
    /// The OS provides no random bytes.
    #[error("the OS provides no random bytes for the node's key")]
    NoEntropy,
}

impl NodeKey {
    /// Generates a key, and returns it with its file contents.
    pub(crate) fn draw() -> Result<(Self, String), NodeKeyProblem> {
        let seed = random::secret().ok_or(NodeKeyProblem::NoEntropy)?;
        let pair = Ed25519KeyPair::from_seed_unchecked(&seed);
        let pair = pair.map_err(|_rejected| NodeKeyProblem::NoEntropy)?;
        let key = Self::of(pair)?;
        let (seed, public) = (HEXLOWER.encode(&seed), HEXLOWER.encode(&key.public));
        let text = format!("{HEADER}\n{SEED}{seed}\n{PUBLIC}{public}\n");
        Ok((key, text))
    }

    /// Parses a key file.
    ///
    /// # Errors
    /// If the file differs in any way from the written format: a node must not change its identity
    /// unnoticed.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, NodeKeyProblem> {
        let text = str::from_utf8(bytes)
            .map_err(|_other| NodeKeyProblem::Damaged("it is not valid UTF-8"))?;
        let mut lines = text.lines();
        if lines.next() != Some(HEADER) {
            let reason = "its first line is not \"tanda node key, version 1\"";
            return Err(NodeKeyProblem::Damaged(reason));
        }
        let mut value = |name, reason| {
            let line = lines.next().and_then(|line| line.strip_prefix(name));
            line.and_then(unhex).ok_or(NodeKeyProblem::Damaged(reason))
        };
        let seed: [u8; 32] = value(SEED, "its second line is not a seed of 64 hex digits")?;
        let public: [u8; 32] = value(
            PUBLIC,
            "its third line is not a public key of 64 hex digits",
        )?;
        if lines.next().is_some() {
            return Err(NodeKeyProblem::Damaged("it has more than three lines"));
        }
        let pair = Ed25519KeyPair::from_seed_and_public_key(&seed, &public);
        let reason = "its public key does not belong to its seed";
        Self::of(pair.map_err(|_rejected| NodeKeyProblem::Damaged(reason))?)
    }

    fn of(pair: Ed25519KeyPair) -> Result<Self, NodeKeyProblem> {
        let public = pair.public_key().as_ref().try_into();
        let public: [u8; 32] = public
            .map_err(|_length| NodeKeyProblem::Damaged("its public key is not 32 bytes long"))?;
        let digest = Sha256::digest(public);
        let id = HEXLOWER.encode(digest.get(..ID_BYTES).unwrap_or_default());
        Ok(Self { pair, public, id })
    }

    /// A second key for the same node. The published Amaquet dialect signs any text that a client
    /// chooses, so that key can prove nothing else.
    ///
    /// # Panics
    /// Never: any 32 bytes are a seed.
    #[expect(clippy::expect_used, reason = "any 32 bytes are a seed")]
    pub fn for_published_dialect(&self) -> Self {
        // The signature is secret: a client of this key gets only signatures over another prefix.
        let seed = Sha256::digest(self.sign(b"tanda seed of the published dialect, version 1"));
        let pair = Ed25519KeyPair::from_seed_unchecked(&seed).ok();
        let key = pair.and_then(|it| Self::of(it).ok()).expect("a key pair");
        let id = self.id.clone();
        Self { id, ..key }
    }
}

impl NodeIdentity for NodeKey {
    /// 32 hex digits.
    fn node_id(&self) -> &str {
        &self.id
    }

    fn public_key(&self) -> [u8; 32] {
        self.public
    }

    fn sign(&self, bytes: &[u8]) -> [u8; 64] {
        let signature = self.pair.sign(bytes);
        let mut out = [0; 64];
        for (to, from) in out.iter_mut().zip(signature.as_ref()) {
            *to = *from;
        }
        out
    }
}

/// Omits the secret.
impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeKey")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

fn unhex(text: &str) -> Option<[u8; 32]> {
    HEXLOWER.decode(text.as_bytes()).ok()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use data_encoding::HEXLOWER;
    use ring::signature::{ED25519, UnparsedPublicKey};

    use super::*;

    /// RFC 8032, 7.1, test 2.
    const KNOWN: &str = "tanda node key, version 1\n\
        ed25519 seed 4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb\n\
        ed25519 public 3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c\n";

    #[test]
    fn signatures_are_those_of_rfc_8032() {
        let key = NodeKey::parse(KNOWN.as_bytes()).unwrap();
        let expected = "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da\
                        085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00";
        assert_eq!(HEXLOWER.encode(&key.sign(&[0x72])), expected);
        assert_eq!(key.node_id().len(), 32);
    }

    #[test]
    fn a_generated_key_round_trips() {
        let (key, text) = NodeKey::draw().unwrap();
        let again = NodeKey::parse(text.as_bytes()).unwrap();
        assert_eq!(again.node_id(), key.node_id());
        let public = UnparsedPublicKey::new(&ED25519, key.public_key());
        public.verify(b"bytes", &again.sign(b"bytes")).unwrap();
        assert_ne!(NodeKey::draw().unwrap().0.node_id(), key.node_id());
    }

    #[test]
    fn a_damaged_key_file_is_rejected_without_showing_the_seed() {
        for at in 0..KNOWN.len() {
            let mut bytes = KNOWN.as_bytes().to_vec();
            bytes[at] ^= 1;
            let damaged = NodeKey::parse(&bytes);
            assert!(damaged.is_err(), "byte {at}");
            let cut = NodeKey::parse(&KNOWN.as_bytes()[..at]);
            assert!(cut.is_err() || at == KNOWN.len() - 1, "cut at {at}");
        }
        assert!(NodeKey::parse(format!("{KNOWN}more\n").as_bytes()).is_err());
        let shown = format!("{:?}", NodeKey::parse(KNOWN.as_bytes()).unwrap());
        assert!(!shown.contains("4ccd089b"), "{shown}");
    }
}
