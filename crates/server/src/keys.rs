//! Creates the bootstrap API key and decides whether clients must present a key.

use std::{
    fmt, fs, io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use tanda_engine::{
    AdminCall, ApiKeyHash, Bootstrapped, ConnId, CreateApiKeyError, Event, ReplyTo, Request,
    admin_call,
};
use tanda_node::Node;
use tanda_session::fila::Authentication;
use tanda_wal::Disk;

use crate::{
    audit,
    config::{Authenticate, Config, ConfiguredSecret},
};

/// The reply address for requests at startup. Real connections are numbered from 1.
const NO_CONNECTION: ReplyTo = ReplyTo {
    conn: ConnId(0),
    token: 0,
};

/// Why the bootstrap key cannot be created.
#[derive(Debug)]
pub enum BootstrapError {
    /// Its file cannot be read.
    File {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file does not contain a valid secret.
    Secret {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        problem: String,
    },
    /// The engine rejected the key.
    Refused(CreateApiKeyError),
    /// The key could not be stored.
    Storage,
}

/// The bootstrap secret, from the option or from its file.
pub(crate) fn bootstrap_secret(
    config: &Config,
) -> Result<Option<ConfiguredSecret>, BootstrapError> {
    match (
        &config.auth_bootstrap_apikey,
        &config.auth_bootstrap_apikey_file,
    ) {
        (Some(secret), _) => Ok(Some(secret.clone())),
        (None, Some(path)) => read_secret(path).map(Some),
        (None, None) => Ok(None),
    }
}

fn read_secret(path: &Path) -> Result<ConfiguredSecret, BootstrapError> {
    let failed = |source| BootstrapError::File {
        path: path.to_owned(),
        source,
    };
    let text = tanda_text::read_file(path).map_err(failed)?;
    let mode = fs::metadata(path).map_err(failed)?.permissions().mode();
    if mode & 0o077 != 0 {
        let path = path.display();
        tracing::warn!(%path, "the bootstrap key's file is readable by other users");
    }
    ConfiguredSecret::new(text.trim()).map_err(|problem| BootstrapError::Secret {
        path: path.to_owned(),
        problem,
    })
}

/// Creates the bootstrap key if it is new, and returns whether clients must present a key. Writes
/// to the log, so call it before the node's threads start.
pub(crate) fn prepare<D: Disk>(
    config: &Config,
    secret: Option<&ConfiguredSecret>,
    node: &mut Node<D>,
) -> Result<Authentication, BootstrapError> {
    if let Some(secret) = secret {
        match create_bootstrap_key(ApiKeyHash::of(secret.reveal().as_bytes()), node)? {
            Bootstrapped::Made { key, replaced } => {
                let replaced = replaced.map(|id| id.to_string());
                tracing::info!(
                    target: audit::TARGET,
                    key = %key.id,
                    replaced,
                    outcome = "done",
                    "audit: made the bootstrap key"
                );
            }
            Bootstrapped::Known { is_revoked: true } => tracing::warn!(
                "the configured bootstrap key was revoked and remains revoked: remove it from \
                 the configuration, or set a new one"
            ),
            Bootstrapped::Known { is_revoked: false } => {}
        }
    }
    let (keys, mode) = (node.keys(), config.auth_enabled);
    let is_public = config.bind_requires_credentials();
    let authentication = match mode {
        Authenticate::True => Authentication::On,
        Authenticate::Auto if keys.was_bootstrapped() || is_public => Authentication::On,
        Authenticate::Auto | Authenticate::False => Authentication::Off,
    };
    let now = node.clock_floor();
    let is_root =
        |key: &&std::sync::Arc<tanda_engine::ApiKey>| key.is_superadmin && !key.is_expired(now);
    let has_login = is_public || config.default_user.is_some();
    match authentication {
        Authentication::On if keys.is_empty() && has_login => tracing::info!(
            "authentication is on, and Fila and Amaquet clients need an API key: create one with \
             `tanda key create NAME --superadmin --user ADMINISTRATOR`"
        ),
        Authentication::On if keys.iter().find(is_root).is_none() && !has_login => tracing::warn!(
            "authentication is on, but no API key is a superadmin, so no keys can be created: \
             set auth.bootstrap_apikey_file to a file with a new secret"
        ),
        Authentication::Off if !keys.is_empty() => tracing::warn!(
            keys = keys.len(),
            "API keys exist, but authentication is off. {}",
            how_to_require_credentials(mode)
        ),
        Authentication::On | Authentication::Off => {}
    }
    Ok(authentication)
}

/// The setting that turns authentication on. `auth.enabled = true` would do so too, but without a
/// superadmin's key it leaves no way to create one.
pub(crate) fn how_to_require_credentials(mode: Authenticate) -> String {
    let first = match mode {
        Authenticate::False => "remove auth.enabled = false and ",
        Authenticate::Auto | Authenticate::True => "",
    };
    format!(
        "To require credentials, {first}set auth.bootstrap_apikey_file \
         (--auth-bootstrap-apikey-file) to a file with a secret of at least 32 characters, and \
         restart; that secret is then the administrator's API key"
    )
}

fn create_bootstrap_key<D: Disk>(
    hash: ApiKeyHash,
    node: &mut Node<D>,
) -> Result<Bootstrapped, BootstrapError> {
    let result = ask(node, admin_call::Bootstrap { hash }).ok_or(BootstrapError::Storage)?;
    result.map_err(BootstrapError::Refused)
}

/// Runs a request on a node whose threads have not started, and waits until the result is on disk.
/// `None` if the log failed.
pub(crate) fn ask<D: Disk, C: AdminCall>(node: &mut Node<D>, call: C) -> Option<C::Reply> {
    let now = node.clock_floor();
    node.handle(
        now,
        Request::Admin {
            reply: NO_CONNECTION,
            request: call.into_request(),
        },
    );
    while let Some(job) = node.take_flush() {
        let outcome = job.run();
        node.on_flushed(now, outcome);
    }
    let mut released = Vec::new();
    node.drain_released(&mut released);
    for (_, event) in released {
        if let Event::Admin { reply, .. } = event {
            return C::from_reply(*reply);
        }
    }
    None
}

impl fmt::Display for BootstrapError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File { path, source } => {
                let path = path.display();
                write!(
                    f,
                    "cannot read {path} (auth.bootstrap_apikey_file): {source}"
                )
            }
            Self::Secret { path, problem } => {
                let path = path.display();
                write!(f, "{path} (auth.bootstrap_apikey_file): {problem}")
            }
            Self::Refused(CreateApiKeyError::SecretInUse) => f.write_str(
                "another API key already has the bootstrap key's secret: choose a different one",
            ),
            Self::Refused(CreateApiKeyError::TooMany { max }) => write!(
                f,
                "cannot create the bootstrap key: the limit of {max} API keys is reached; \
                 raise limits.api_keys_max"
            ),
            Self::Refused(CreateApiKeyError::BadName { problem }) => {
                write!(f, "cannot create the bootstrap key: {problem}")
            }
            Self::Refused(CreateApiKeyError::Storage) | Self::Storage => f.write_str(
                "the first user or key cannot be stored: storage or memory is full, or the log \
                 failed; a new data directory needs 200MiB of free space, and disk.reserve if set",
            ),
        }
    }
}

impl std::error::Error for BootstrapError {}
