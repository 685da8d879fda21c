//! One command-line flag for each of the broker's options.

use std::{
    env, io,
    path::{Path, PathBuf},
};

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};
use tanda_runtime::config::{self, ConfigErrors, Kind, Loaded, OPTIONS, OptionSpec, Sources};

use crate::{
    connect::{is_in_image, variables},
    help::first_sentence,
    image::{config_files, volume},
};

/// Read if it exists and no other file is specified.
const DEFAULT_FILE: &str = "tanda.toml";
const CONFIG_ENV: &str = "TANDA_CONFIG";

/// The options that `-h` shows.
const COMMON_FLAGS: [&str; 11] = [
    "data-dir",
    "ephemeral",
    "bind",
    "fila",
    "amqp",
    "http",
    "load-definitions",
    "tls-certificate",
    "tls-key",
    "log-level",
    "memory-limit",
];

#[derive(Clone, Debug, Default)]
pub(crate) struct ConfigArgs {
    file: Option<PathBuf>,
    rabbitmq_file: Option<PathBuf>,
    /// Option keys and their values.
    flags: Vec<(String, String)>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ConfigArgsError {
    #[error("cannot read the configuration {path}: {source}")]
    File { path: PathBuf, source: io::Error },
    /// The configuration is invalid.
    #[error("{0}")]
    ConfigErrors(ConfigErrors),
    /// The image's volumes have no safe place for the data.
    #[error("{0}")]
    Volume(String),
}

impl ConfigArgs {
    /// Loads the configuration from the file, the environment and the flags.
    pub(crate) fn load(&self) -> Result<Loaded, ConfigArgsError> {
        self.load_with_notes().map(|it| it.0)
    }

    /// Also returns lines for the log, which name RabbitMQ's files.
    pub(crate) fn load_with_notes(&self) -> Result<(Loaded, Vec<String>), ConfigArgsError> {
        let sources = self.read_sources()?;
        let mut loaded = config::load(&sources).map_err(ConfigArgsError::ConfigErrors)?;
        if is_in_image() {
            volume::choose(&mut loaded, &sources.rabbitmq_environment)
                .map_err(ConfigArgsError::Volume)?;
        }
        let paths = sources.rabbitmq_files.files.iter().map(|it| &it.0);
        let notes = paths.map(|it| format!("read RabbitMQ's configuration {it}"));
        Ok((loaded, notes.collect()))
    }

    /// Like [`Self::load`], but does not look for the image's data directory.
    pub(crate) fn load_options(&self) -> Result<Loaded, ConfigArgsError> {
        config::load(&self.read_sources()?).map_err(ConfigArgsError::ConfigErrors)
    }

    fn read_sources(&self) -> Result<Sources, ConfigArgsError> {
        let (rabbitmq_files, rabbitmq_environment) =
            config_files::read(self.rabbitmq_file.as_deref())
                .map_err(|(path, source)| ConfigArgsError::File { path, source })?;
        Ok(Sources {
            file: self.read_file()?,
            env: variables(),
            flags: self.flags.clone(),
            rabbitmq_files,
            rabbitmq_environment,
        })
    }

    fn read_file(&self) -> Result<Option<(String, String)>, ConfigArgsError> {
        let named = self
            .file
            .clone()
            .or_else(|| env::var_os(CONFIG_ENV).map(PathBuf::from));
        let path = named.as_deref().unwrap_or_else(|| Path::new(DEFAULT_FILE));
        match tanda_text::read_file(path) {
            Ok(text) => Ok(Some((path.display().to_string(), text))),
            Err(error) if named.is_none() && error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(ConfigArgsError::File {
                path: path.to_owned(),
                source,
            }),
        }
    }
}

impl Args for ConfigArgs {
    fn augment_args(command: Command) -> Command {
        let file = Arg::new("config")
            .long("config")
            .value_name("FILE")
            .value_parser(value_parser!(PathBuf))
            .help("Configuration file [env: TANDA_CONFIG] [default: ./tanda.toml, if it exists]");
        let rabbitmq = Arg::new("rabbitmq-conf")
            .long("rabbitmq-conf")
            .value_name("FILE")
            .value_parser(value_parser!(PathBuf))
            .help("A rabbitmq.conf, with the lowest precedence [env: RABBITMQ_CONFIG_FILE]");
        command
            .args([file, rabbitmq])
            .args(OPTIONS.iter().map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ConfigArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |spec: &OptionSpec| {
            let text = matches.get_one::<String>(spec.key)?;
            Some((spec.key.to_owned(), text.clone()))
        };
        Ok(Self {
            file: matches.get_one::<PathBuf>("config").cloned(),
            rabbitmq_file: matches.get_one::<PathBuf>("rabbitmq-conf").cloned(),
            flags: OPTIONS.iter().filter_map(given).collect(),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Values are read as text and validated together with the other sources, so that all errors are
/// reported at once.
fn flag(spec: &OptionSpec) -> Arg {
    let default = if spec.default.is_empty() {
        "empty"
    } else {
        spec.default
    };
    let help = spec.doc.trim();
    let arg = Arg::new(spec.key)
        .long(spec.flag())
        .value_name(spec.kind.name().to_uppercase())
        .action(ArgAction::Set)
        .help(first_sentence(help))
        .long_help(format!("{help} [default: {default}]"))
        .hide_short_help(!COMMON_FLAGS.contains(&spec.flag().as_str()));
    if spec.kind == Kind::Flag {
        return arg
            .num_args(0..=1)
            .require_equals(true)
            .default_missing_value("true");
    }
    arg
}
