//! RabbitMQ's server variables, from the process and from `rabbitmq-env.conf`.
//!
//! The tables have every variable that RabbitMQ's server or its image reads. Other names, such as
//! `RABBITMQ_URL`, belong to clients or to an orchestrator.

use std::collections::BTreeMap;

use super::{entries::Entry, env_file::EnvFile, translation::Translation};
use crate::config::Source;

const PREFIX: &str = "RABBITMQ_";

/// The variables that apply.
const HONOURED: &str = "ADVANCED_CONFIG_FILE CONFIG_FILE CONFIG_FILES CONF_ENV_FILE DEFAULT_PASS \
    DEFAULT_USER DEFAULT_VHOST ENABLED_PLUGINS ENABLED_PLUGINS_FILE MNESIA_BASE MNESIA_DIR \
    NODE_IP_ADDRESS NODE_PORT";

/// Those of them that restrict access.
const RESTRICTING: &str = "DEFAULT_PASS DEFAULT_USER NODE_IP_ADDRESS";

/// The variables with Erlang's arguments, in the order of its command line.
const ARGUMENTS: &str = "ERL_AFLAGS SERVER_ERL_ARGS SERVER_ADDITIONAL_ERL_ARGS SERVER_START_ARGS \
    ERL_FLAGS ERL_ZFLAGS";

/// With these, the image of RabbitMQ 3.8 served only TLS. Later images refuse to start.
const TLS: &str = "SSL_CACERTFILE SSL_CA_FILE SSL_CERTFILE SSL_CERT_FILE SSL_DEPTH \
    SSL_FAIL_IF_NO_PEER_CERT SSL_KEYFILE SSL_KEY_FILE SSL_VERIFY MANAGEMENT_SSL_CACERTFILE \
    MANAGEMENT_SSL_CERTFILE MANAGEMENT_SSL_DEPTH MANAGEMENT_SSL_FAIL_IF_NO_PEER_CERT \
    MANAGEMENT_SSL_KEYFILE MANAGEMENT_SSL_VERIFY";

/// The other variables, with what to do.
const IGNORED: [(&str, &str); 5] = [
    (
        "DISTRIBUTION_BUFFER_SIZE DIST_PORT ERLANG_COOKIE ERL_EPMD_ADDRESS ERL_EPMD_PORT NODENAME \
         USE_LONGNAME",
        "remove it; a cluster needs Tanda's options cluster.*",
    ),
    (
        "DBG LOG LOGS LOG_BASE SASL_LOGS UPGRADE_LOG",
        "remove it; Tanda logs to standard error, as its options log.* say",
    ),
    (
        "BASE QUORUM_DIR STREAM_DIR",
        "remove it, and keep a volume at data_dir, which has all of Tanda's data",
    ),
    (
        "VM_MEMORY_HIGH_WATERMARK",
        "set Tanda's option memory.limit",
    ),
    (
        "ALLOW_INPUT BOOT_MODULE ERL_CRASH_DUMP ERL_CRASH_DUMP_BYTES ERL_CRASH_DUMP_SECONDS \
         ERL_INETRC ERL_LIBS ERL_MAX_ETS_TABLES ERL_MAX_PORTS FEATURE_FLAGS FEATURE_FLAGS_FILE \
         GENERATED_CONFIG_DIR HIPE_COMPILE HOME IGNORE_SIGINT IO_THREAD_POOL_SIZE \
         KEEP_PID_FILE_ON_EXIT MAX_NUMBER_OF_ATOMS MAX_NUMBER_OF_PROCESSES MAX_OPEN_FILES \
         MOTD_FILE NODE_ONLY PID_FILE PLUGINS_DIR PLUGINS_EXPAND_DIR PRODUCT_NAME PRODUCT_VERSION \
         SCHEDULER_BIND_TYPE SCHEDULER_BUSY_WAIT_THRESHOLD SCHEMA_DIR SERVER_CODE_PATH",
        NO_EQUIVALENT,
    ),
];
const NO_EQUIVALENT: &str = "remove it; Tanda has no equivalent";

/// What RabbitMQ reads besides its configuration files.
#[derive(Clone, Debug, Default)]
pub struct RabbitMqEnvironment {
    /// By their names without the prefix.
    variables: BTreeMap<String, Variable>,
    /// The path and text of `enabled_plugins`.
    pub plugins_file: Option<(String, String)>,
    /// What the search for the files has skipped.
    pub warnings: Vec<String>,
}

#[derive(Clone)]
struct Variable {
    entry: Entry,
    /// The value is incomplete.
    needs_shell: bool,
}

impl std::fmt::Debug for Variable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.entry.source.fmt(f)
    }
}

impl RabbitMqEnvironment {
    /// Takes RabbitMQ's variables from those of the process. An empty one is not set.
    #[must_use]
    pub fn new(env: &[(String, String)], is_in_image: bool) -> Self {
        let mut environment = Self::default();
        for (name, value) in env.iter().filter(|it| !it.1.trim().is_empty()) {
            // RabbitMQ also reads these without the prefix, but elsewhere they may be another
            // program's.
            let is_bare = is_in_image && (name.starts_with("ERL_") || name == "NODE_IP_ADDRESS");
            let short = name
                .strip_prefix(PREFIX)
                .or_else(|| is_bare.then_some(name));
            if let Some(short) = short.filter(|it| is_known(it))
                && !(is_bare && environment.variables.contains_key(short))
            {
                let entry = Entry::new(name, value.trim().to_owned(), &Source::Env(name.clone()));
                let needs_shell = false;
                (environment.variables).insert(short.to_owned(), Variable { entry, needs_shell });
            }
        }
        environment
    }

    /// Adds the variables of `rabbitmq-env.conf` that the process lacks.
    pub fn add_env_file(&mut self, path: &str, text: &str) {
        let file = EnvFile::parse(text);
        self.warnings.extend(file.commands.iter().map(|line| {
            format!(
                "{path}: line {line} has no effect, because Tanda runs no commands; write only \
                 NAME=VALUE"
            )
        }));
        let mut variables = Vec::from_iter(file.variables);
        variables.retain(|(_, it)| it.needs_shell || !it.text.is_empty());
        // A name with the prefix wins.
        variables.sort_by_key(|(name, _)| !name.starts_with(PREFIX));
        for (name, value) in variables {
            let short = name.strip_prefix(PREFIX).unwrap_or(&name).to_owned();
            self.variables.entry(short).or_insert_with(|| Variable {
                entry: Entry::new(&name, value.text, &Source::File(path.to_owned())),
                needs_shell: value.needs_shell,
            });
        }
    }

    /// The value of the variable with this name after `RABBITMQ_`, and where it is set.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<(&str, &Source)> {
        self.entry(name).map(|it| (it.value.as_str(), &it.source))
    }

    pub(super) fn entry(&self, name: &str) -> Option<&Entry> {
        let variable = self.variables.get(name).filter(|it| !it.needs_shell);
        variable.map(|it| &it.entry)
    }

    /// `env`, with the variables of the first user that only the file sets.
    pub(in crate::config) fn complete(&self, env: &[(String, String)]) -> Vec<(String, String)> {
        let mut env = env.to_vec();
        for name in ["DEFAULT_USER", "DEFAULT_PASS", "DEFAULT_VHOST"] {
            if let Some((value, Source::File(_))) = self.value(name) {
                env.insert(0, (format!("{PREFIX}{name}"), value.to_owned()));
            }
        }
        env
    }

    /// The variables with Erlang's arguments, of which a later one wins.
    pub(super) fn arguments(&self) -> impl Iterator<Item = &Entry> {
        let names = ARGUMENTS.split(' ');
        names.filter_map(|name| self.variables.get(name).map(|it| &it.entry))
    }

    /// Reports every variable that does not apply.
    pub(super) fn report(&self, to: &mut Translation<'_>, is_in_image: bool) {
        const SHELL: &str = "only a shell can tell its value, so write it as NAME=VALUE without \
            conditions or commands";
        to.warnings.extend_from_slice(&self.warnings);
        for (name, Variable { entry, needs_shell }) in &self.variables {
            if has(TLS, name) && is_in_image && !entry.is_off() {
                to.refuse(
                    entry,
                    "RabbitMQ now takes its TLS settings from rabbitmq.conf",
                );
            } else if *needs_shell && has(RESTRICTING, name) {
                to.refuse(entry, SHELL);
            } else if *needs_shell && has(ARGUMENTS, name) {
                to.warn(entry, &format!("may apply only in part: {SHELL}"));
            } else if *needs_shell && has(HONOURED, name) {
                to.warn(entry, &format!("has no effect: {SHELL}"));
            } else if name.starts_with("MNESIA_") && has(HONOURED, name) && !is_in_image {
                to.warn(
                    entry,
                    "has no effect outside the image; set Tanda's option data_dir",
                );
            } else if has(TLS, name) {
                to.warn(
                    entry,
                    "has no effect: set Tanda's options tls.*, or remove it",
                );
            } else if !has(HONOURED, name) && !has(ARGUMENTS, name) {
                let remedy = IGNORED.iter().find(|it| has(it.0, name));
                let remedy = remedy.map_or(NO_EQUIVALENT, |it| it.1);
                to.warn(entry, &format!("has no effect: {remedy}"));
            }
        }
    }
}

fn is_known(name: &str) -> bool {
    let lists = [HONOURED, ARGUMENTS, TLS].into_iter();
    lists.chain(IGNORED.map(|it| it.0)).any(|it| has(it, name))
}

fn has(names: &str, name: &str) -> bool {
    names.split(' ').any(|it| it == name)
}
