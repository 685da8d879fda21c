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
    variables: BTreeMap<String, Entry>,
    /// The file's variables whose values only a shell can tell. They replace none of the process.
    incomplete: BTreeMap<String, Entry>,
    /// The path and text of `enabled_plugins`.
    pub plugins_file: Option<(String, String)>,
    /// What the search for the files has skipped.
    pub warnings: Vec<String>,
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
                environment.variables.insert(short.to_owned(), entry);
            }
        }
        environment
    }

    /// Adds the variables of `rabbitmq-env.conf`. A shell runs that file for RabbitMQ, so an
    /// assignment replaces the variable of the process. Then a name with the prefix wins.
    pub fn add_env_file(&mut self, path: &str, text: &str) {
        let file = EnvFile::parse(text);
        self.warnings.extend(file.commands.iter().map(|line| {
            format!(
                "{path}: line {line} has no effect, because Tanda runs no commands; write only \
                 NAME=VALUE"
            )
        }));
        let mut variables = Vec::from_iter(file.variables);
        variables.sort_by_key(|(name, _)| !name.starts_with(PREFIX));
        for (name, value) in variables {
            let entry = Entry::new(&name, value.text, &Source::File(path.to_owned()));
            self.assign(entry, value.needs_shell);
        }
    }

    fn assign(&mut self, entry: Entry, needs_shell: bool) {
        let name = &entry.key;
        let short = name.strip_prefix(PREFIX).unwrap_or(name).to_owned();
        let old = (self.incomplete.get(&short)).or_else(|| self.variables.get(&short));
        if old.is_some_and(|it| it.key.starts_with(PREFIX)) && *name == short {
            return;
        }
        if needs_shell {
            self.incomplete.insert(short, entry);
            return;
        }
        if let Some(old) = (self.variables.remove(&short)).filter(|it| it.value != entry.value) {
            self.warnings.push(format!(
                "the environment variable {} has no effect, because {} sets {name}; remove one of \
                 them",
                old.key, entry.source
            ));
        }
        if !entry.value.is_empty() {
            self.variables.insert(short, entry);
        }
    }

    /// The value of the variable with this name after `RABBITMQ_`, and where it is set.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<(&str, &Source)> {
        self.entry(name).map(|it| (it.value.as_str(), &it.source))
    }

    pub(super) fn entry(&self, name: &str) -> Option<&Entry> {
        self.variables.get(name)
    }

    /// `env`, after the file has changed the variables of the first user.
    pub(in crate::config) fn complete(&self, env: &[(String, String)]) -> Vec<(String, String)> {
        let mut env = env.to_vec();
        for short in ["DEFAULT_USER", "DEFAULT_PASS", "DEFAULT_VHOST"] {
            let name = format!("{PREFIX}{short}");
            match self.value(short) {
                Some((value, Source::File(_))) => env.insert(0, (name, value.to_owned())),
                Some(_) => {}
                None => env.retain(|it| it.0 != name || it.1.trim().is_empty()),
            }
        }
        env
    }

    /// The variables with Erlang's arguments, of which a later one wins, and whether each is whole.
    pub(super) fn arguments(&self) -> impl Iterator<Item = (&Entry, bool)> {
        let entries = ARGUMENTS.split(' ').flat_map(|name| {
            let whole = self.variables.get(name).map(|it| (it, true));
            [whole, self.incomplete.get(name).map(|it| (it, false))]
        });
        entries.flatten()
    }

    /// Reports every variable that does not apply.
    pub(super) fn report(&self, to: &mut Translation<'_>, is_in_image: bool) {
        const SHELL: &str = "only a shell can tell its value, so write it as NAME=VALUE without \
            conditions or commands";
        to.warnings.extend_from_slice(&self.warnings);
        let known = self.variables.iter().map(|it| (it, false));
        for ((name, entry), needs_shell) in known.chain(self.incomplete.iter().map(|it| (it, true)))
        {
            if has(TLS, name) && is_in_image && !entry.is_off() {
                to.refuse(
                    entry,
                    "RabbitMQ now takes its TLS settings from rabbitmq.conf",
                );
            } else if needs_shell && has(RESTRICTING, name) {
                to.refuse(entry, SHELL);
            } else if needs_shell && has(ARGUMENTS, name) {
                to.warn(entry, &format!("may apply only in part: {SHELL}"));
            } else if needs_shell && has(HONOURED, name) {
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
