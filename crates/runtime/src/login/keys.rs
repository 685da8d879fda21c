//! Creates the bootstrap API key, and warns of keys that do not fit the configuration.

use std::{
    fmt, io,
    path::{Path, PathBuf},
};

use tanda_model::{
    Administrators, ApiKeyHash, Bootstrapped, CreateApiKeyError, Millis, User, admin::admin_call,
};
use tanda_session::fila::Authentication;

use crate::{
    client::LocalClient,
    config::{Authenticate, Config, ConfiguredSecret},
    credentials::Principals,
    logging::AUDIT_TARGET,
    storage::secret_file,
};

/// Why the bootstrap key cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// Its file cannot be read.
    #[error("cannot read {path} (auth.bootstrap_apikey_file): {source}")]
    File {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file does not contain a valid secret.
    #[error("{path} (auth.bootstrap_apikey_file): {problem}")]
    Secret {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        problem: String,
    },
    /// The engine rejected the key.
    #[error(fmt = fmt_refused)]
    Refused(CreateApiKeyError),
    /// The key could not be stored.
    #[error("{NO_STORAGE}")]
    Storage,
}

/// The bootstrap secret, from the option or from its file.
///
/// # Errors
/// If the file is unreadable or invalid.
pub fn bootstrap_secret(config: &Config) -> Result<Option<ConfiguredSecret>, BootstrapError> {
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
    let secret = secret_file::read(path, "the bootstrap key").map_err(failed)?;
    secret.map_err(|problem| BootstrapError::Secret {
        path: path.to_owned(),
        problem,
    })
}

/// Creates the bootstrap key if it is new.
///
/// # Errors
/// If the broker refuses the key or cannot store it.
pub async fn bootstrap(
    client: &LocalClient,
    secret: &ConfiguredSecret,
) -> Result<(), BootstrapError> {
    let hash = ApiKeyHash::of(secret.reveal().as_bytes());
    let reply = client.ask(admin_call::Bootstrap { hash }).await;
    let reply = reply.map_err(|_unanswered| BootstrapError::Storage)?;
    match reply.map_err(BootstrapError::Refused)? {
        Bootstrapped::Made { key, replaced } => {
            let replaced = replaced.map(|id| id.to_string());
            tracing::info!(
                target: AUDIT_TARGET,
                key = %key.id,
                replaced,
                outcome = "done",
                "audit: made the bootstrap key"
            );
        }
        Bootstrapped::Known { is_revoked: true } => tracing::warn!(
            "the configured bootstrap key was revoked and remains revoked: remove it from the \
             configuration, or set a new one"
        ),
        Bootstrapped::Known { is_revoked: false } => {}
    }
    Ok(())
}

/// Logs what to do if the keys leave no way in, or if they protect nothing.
pub fn advise(
    config: &Config,
    authentication: Authentication,
    principals: &Principals,
    now: Millis,
) {
    let (mode, Principals { keys, users, .. }) = (config.auth_enabled, principals);
    // `auth.enabled = true` disables guest's default password too.
    let is_strict = mode == Authenticate::True && config.default_user.is_none();
    let is_disabled = |user: &User| is_strict && user.is_unchanged_guest();
    let administrators = Administrators { users, keys, now };
    match authentication {
        // A token with the administrator tag can create keys.
        Authentication::On if config.accepts_tokens() => {}
        Authentication::On if !administrators.remain_without_users(is_disabled) => tracing::warn!(
            "authentication is on, but there is neither an administrator nor a superadmin key: set \
             auth.bootstrap_apikey_file (--auth-bootstrap-apikey-file) to a file with a new secret \
             of at least 32 characters, and restart; that secret is then a superadmin key"
        ),
        Authentication::On if keys.is_empty() => tracing::info!(
            "authentication is on, and Fila and Amaquet clients need an API key: create one with \
             `tanda key create NAME --superadmin --user ADMINISTRATOR`"
        ),
        Authentication::Off if !keys.is_empty() => tracing::warn!(
            keys = keys.len(),
            "API keys exist, but authentication is off. {}",
            how_to_require_credentials(mode)
        ),
        Authentication::On | Authentication::Off => {}
    }
}

/// The setting that turns authentication on. `auth.enabled = true` would do so too, but without a
/// superadmin's key it leaves no way to create one.
pub fn how_to_require_credentials(mode: Authenticate) -> String {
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

const NO_STORAGE: &str = "the first user or key cannot be stored: storage or memory is full, or \
    the log failed; a new data directory needs 200MiB of free space, and disk.reserve if set";

fn fmt_refused(error: &CreateApiKeyError, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match error {
        CreateApiKeyError::SecretInUse => f.write_str(
            "another API key already has the bootstrap key's secret: choose a different one",
        ),
        CreateApiKeyError::TooMany { max } => write!(
            f,
            "cannot create the bootstrap key: the limit of {max} API keys is reached; raise \
             limits.api_keys_max"
        ),
        CreateApiKeyError::BadName { problem } | CreateApiKeyError::BadVhost { problem } => {
            write!(f, "cannot create the bootstrap key: {problem}")
        }
        CreateApiKeyError::Storage => f.write_str(NO_STORAGE),
    }
}
