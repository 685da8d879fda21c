//! Merges the configuration layers. Precedence: command line, environment, file, default.

use std::{collections::BTreeMap, fmt};

use super::{
    Config, ConfiguredUser, DefaultUser, OPTIONS, RabbitMqEnvironment, RabbitMqFiles, address,
    default_user, foreign,
    nearest::nearest,
    oauth,
    options::OptionSpec,
    setting::{HIDDEN, Kind, Setting},
    users,
};

/// Where a value came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The option was not set.
    Default,
    /// The configuration file.
    File(String),
    /// An environment variable.
    Env(String),
    /// A flag.
    Flag(String),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File(path) => f.write_str(path),
            Self::Env(name) => f.write_str(name),
            Self::Flag(name) => write!(f, "--{name}"),
        }
    }
}

/// A configuration error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// Where the invalid value was set.
    pub source: Source,
    /// What is wrong, with the value, and what is allowed.
    pub problem: String,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.source == Source::Default {
            return f.write_str(&self.problem);
        }
        write!(f, "{}: {}", self.source, self.problem)
    }
}

/// All errors found in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigErrors(pub Vec<ConfigError>);

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.0.len() == 1 { "" } else { "s" };
        write!(f, "{} error{plural} in the configuration", self.0.len())?;
        for mistake in &self.0 {
            write!(f, "\n  {mistake}")?;
        }
        Ok(())
    }
}

impl std::error::Error for ConfigErrors {}

/// The inputs to [`load`], which reads nothing from the process itself.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The file's path and text.
    pub file: Option<(String, String)>,
    /// Environment variables.
    pub env: Vec<(String, String)>,
    /// Flags, as option key and value.
    pub flags: Vec<(String, String)>,
    /// RabbitMQ's configuration files, which have the lowest precedence.
    pub rabbitmq_files: RabbitMqFiles,
    /// RabbitMQ's variables, from `env` and `rabbitmq-env.conf`.
    pub rabbitmq_environment: RabbitMqEnvironment,
}

/// A resolved configuration and the source of each value.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The values.
    pub config: Config,
    /// Each option's value as text, and its source; in the order of [`OPTIONS`].
    pub origins: Vec<(&'static str, String, Source)>,
    /// Non-fatal problems, such as an unknown `TANDA_*` variable.
    pub warnings: Vec<String>,
}

/// The highest-precedence text of each option, by key.
#[derive(Clone, Debug, Default)]
pub(super) struct Layers {
    pub(super) values: BTreeMap<String, (String, Source)>,
    pub(super) users: Vec<ConfiguredUser>,
    pub(super) default_user: Option<DefaultUser>,
}

impl Layers {
    pub(super) fn keys(&self) -> Vec<String> {
        self.values.keys().cloned().collect()
    }

    /// The options that are set to something other than their default. A template may set them all.
    fn changed_keys(&self) -> Vec<&'static str> {
        let is_changed = |spec: &&OptionSpec| {
            let value = self.values.get(spec.key);
            value.is_some_and(|(text, _)| spec.kind.trim(text) != spec.default)
        };
        OPTIONS.iter().filter(is_changed).map(|it| it.key).collect()
    }

    /// Parses one option, adding any error to `mistakes`.
    pub(super) fn read<T: Setting>(
        &self,
        key: &str,
        default: &str,
        range: Option<(&str, &str)>,
        mistakes: &mut Vec<ConfigError>,
    ) -> Option<T> {
        let (text, source) = match self.values.get(key) {
            Some((text, source)) => (text.as_str(), source.clone()),
            None => (default, Source::Default),
        };
        let problem = match T::parse(T::KIND.trim(text)) {
            Ok(value) => match out_of_range(&value, range) {
                None => return Some(value),
                Some(problem) => problem,
            },
            Err(problem) => problem,
        };
        let problem = if T::KIND == Kind::Secret {
            format!("{key}: {problem}")
        } else if T::KIND == Kind::Address {
            format!("{key} = {:?}: {problem}", tanda_text::redact_url(text))
        } else {
            format!("{key} = {text:?}: {problem}")
        };
        mistakes.push(ConfigError { source, problem });
        None
    }
}

fn out_of_range<T: Setting>(value: &T, range: Option<(&str, &str)>) -> Option<String> {
    let (low_text, high_text) = range?;
    let low = T::parse(low_text).ok()?;
    let high = T::parse(high_text).ok()?;
    (!value.within(&low, &high)).then(|| format!("the allowed range is {low_text} to {high_text}"))
}

/// Builds the configuration from its sources.
///
/// # Errors
/// Returns all errors at once.
pub fn load(sources: &Sources) -> Result<Loaded, ConfigErrors> {
    let mut layers = Layers::default();
    let mut mistakes = Vec::new();
    let mut warnings = Vec::new();
    if let Some((path, text)) = &sources.file {
        read_file(path, text, &mut layers, &mut mistakes);
        if !mistakes.is_empty()
            && let Some(format) = foreign::identify(path, text)
        {
            let (source, problem) = (Source::File(path.clone()), format.to_owned());
            mistakes.insert(0, ConfigError { source, problem });
        }
    }
    let file = layers.clone();
    read_env(&sources.env, &mut layers, &mut warnings);
    for (key, text) in &sources.flags {
        let source = Source::Flag(key.replace(['.', '_'], "-"));
        layers.values.insert(key.clone(), (text.clone(), source));
    }
    address::resolve_urls(&mut layers, &file, &mut mistakes, &mut warnings);
    let mut user_errors = Vec::new();
    let rabbitmq = &sources.rabbitmq_files;
    let environment = &sources.rabbitmq_environment;
    let env = environment.complete(&sources.env);
    layers.default_user = default_user::read(&env, &mut user_errors, &mut warnings);
    if !rabbitmq.apply(&env, environment, &mut layers, &mut mistakes, &mut warnings) {
        mistakes.append(&mut user_errors);
    }
    let mut config = Config::resolve(&layers, &mut mistakes);
    if let Some(config) = &mut config {
        follow_max_body(config, &mut layers);
        address::follow_bind(config, &mut layers);
        mistakes.extend(
            config
                .contradictions(&layers.changed_keys())
                .into_iter()
                .map(|problem| ConfigError {
                    source: Source::Default,
                    problem,
                }),
        );
    }
    match config {
        Some(config) if mistakes.is_empty() => Ok(Loaded {
            config,
            origins: origins(&mut layers),
            warnings,
        }),
        _ => Err(ConfigErrors(mistakes)),
    }
}

/// Lowers the defaults that `limits.max_body` bounds, so that it can be set alone.
fn follow_max_body(config: &mut Config, layers: &mut Layers) {
    let max_body = config.limits_max_body;
    for (key, limit) in [
        ("limits.max_message", &mut config.limits_max_message),
        ("limits.max_frame", &mut config.limits_max_frame),
    ] {
        if *limit > max_body && !layers.values.contains_key(key) {
            *limit = max_body;
            let value = (max_body.to_string(), Source::Default);
            layers.values.insert(key.to_owned(), value);
        }
    }
}

fn origins(layers: &mut Layers) -> Vec<(&'static str, String, Source)> {
    let of = |spec: &OptionSpec| match layers.values.remove(spec.key) {
        Some((_, source)) if spec.kind == Kind::Secret => (spec.key, HIDDEN.to_owned(), source),
        Some((text, source)) => (spec.key, text, source),
        None => (spec.key, spec.default.to_owned(), Source::Default),
    };
    OPTIONS.iter().map(of).collect()
}

/// `TANDA_*` variables that are not broker options: the configuration file's path, the image's
/// marker, and the connection settings of the CLI and the examples.
const NON_OPTION_VARIABLES: [&str; 17] = [
    "TANDA_CONFIG",
    "TANDA_IMAGE",
    "TANDA_URL",
    "TANDA_ADDR",
    "TANDA_HTTP_URL",
    "TANDA_API_KEY",
    "TANDA_API_KEY_FILE",
    "TANDA_TOKEN_FILE",
    "TANDA_USER",
    "TANDA_PASSWORD",
    "TANDA_PASSWORD_FILE",
    "TANDA_AMAQUET_NODE_KEY",
    "TANDA_TLS",
    "TANDA_CA",
    "TANDA_CLIENT_CERT",
    "TANDA_CLIENT_KEY",
    "TANDA_SERVER_NAME",
];

fn read_env(env: &[(String, String)], layers: &mut Layers, warnings: &mut Vec<String>) {
    for (name, text) in env.iter().filter(|(name, _)| name.starts_with("TANDA_")) {
        if let Some(spec) = OPTIONS.iter().find(|spec| spec.env() == *name) {
            // The CLI also reads these, and treats an empty one as unset.
            if spec.kind == Kind::Address && text.is_empty() && !spec.default.is_empty() {
                continue;
            }
            layers.values.insert(
                spec.key.to_owned(),
                (text.clone(), Source::Env(name.clone())),
            );
        } else if !NON_OPTION_VARIABLES.contains(&name.as_str()) {
            // Only a warning, because orchestrators set their own variables named after a service.
            let names: Vec<String> = OPTIONS.iter().map(OptionSpec::env).collect();
            let hint = nearest(name, names.iter().map(String::as_str))
                .map_or_else(String::new, |near| format!("; did you mean {near}?"));
            warnings.push(format!(
                "the environment variable {name} is not an option{hint}"
            ));
        }
    }
}

fn read_file(path: &str, text: &str, layers: &mut Layers, mistakes: &mut Vec<ConfigError>) {
    let source = Source::File(path.to_owned());
    let mut table = match text.parse::<toml::Table>() {
        Ok(table) => table,
        Err(error) => {
            // Do not quote the line: it may contain a secret.
            let start = error.span().map_or(0, |span| span.start);
            let before = text.get(..start).unwrap_or_default();
            let line = before.matches('\n').count() + 1;
            let mut problem = format!("line {line}: {}", error.message());
            let pasted = text.lines().nth(line - 1).unwrap_or_default();
            if pasted.contains(['\u{a0}', '‘', '’', '“', '”', '„']) {
                problem.push_str("; replace the line's typographic quotes or non-breaking spaces");
            }
            mistakes.push(ConfigError { source, problem });
            return;
        }
    };
    let mut problems = Vec::new();
    if let Some(value) = table.remove("users") {
        layers.users = users::read(value, &mut problems);
    }
    oauth::convert_alias_table(&mut table, &mut problems);
    mistakes.extend(problems.into_iter().map(|problem| ConfigError {
        source: source.clone(),
        problem,
    }));
    let mut flat = Vec::new();
    flatten("", table, &mut flat);
    for (key, value) in flat {
        let problem = match spec_of(&key) {
            None => Some(unknown_key(&key)),
            Some(spec) => match text_of(spec, &value) {
                Ok(text) => {
                    let value = (text, source.clone());
                    layers.values.insert(spec.key.to_owned(), value);
                    None
                }
                Err(problem) => Some(problem),
            },
        };
        mistakes.extend(problem.map(|problem| ConfigError {
            source: source.clone(),
            problem,
        }));
    }
}

/// Looks up the option for a key in the file. TOML cannot have a string and a table with the same
/// name, so an address may also be set as `address` inside the table.
fn spec_of(key: &str) -> Option<&'static OptionSpec> {
    let named = |key: &str| OPTIONS.iter().find(|spec| spec.key == key);
    let in_section = || key.strip_suffix(".address").and_then(named);
    named(key).or_else(|| in_section().filter(|spec| spec.kind == Kind::Address))
}

fn unknown_key(key: &str) -> String {
    let near = nearest(key, OPTIONS.iter().map(|spec| spec.key));
    let hint = near.map_or_else(
        || "; `tanda check-config` without this key lists all options".to_owned(),
        |near| format!("; did you mean `{near}`?"),
    );
    format!("unknown option `{key}`{hint}")
}

/// Flattens tables into dotted keys.
fn flatten(prefix: &str, table: toml::Table, flat: &mut Vec<(String, toml::Value)>) {
    for (name, value) in table {
        let key = if prefix.is_empty() {
            name
        } else {
            format!("{prefix}.{name}")
        };
        match value {
            toml::Value::Table(inner) => flatten(&key, inner, flat),
            toml::Value::String(_)
            | toml::Value::Integer(_)
            | toml::Value::Float(_)
            | toml::Value::Boolean(_)
            | toml::Value::Datetime(_)
            | toml::Value::Array(_) => flat.push((key, value)),
        }
    }
}

/// Converts a TOML value to the text it would have as a flag. Fails if its type is wrong for the
/// option.
fn text_of(spec: &OptionSpec, value: &toml::Value) -> Result<String, String> {
    match (spec.kind, value) {
        (_, toml::Value::String(text)) => Ok(text.clone()),
        (Kind::Flag, toml::Value::Boolean(on)) => Ok(on.to_string()),
        (Kind::Choice(words), toml::Value::Boolean(on)) if words.contains(&"true") => {
            Ok(on.to_string())
        }
        (Kind::List, toml::Value::Array(items)) => {
            let words: Option<Vec<&str>> = items.iter().map(toml::Value::as_str).collect();
            words
                .map(|words| words.join(","))
                .ok_or_else(|| format!("{}: expected an array of strings", spec.key))
        }
        // A duration without a unit is passed on, so that the option's parser reports it.
        (Kind::Count | Kind::Duration | Kind::Size, toml::Value::Integer(number)) => {
            Ok(number.to_string())
        }
        (kind, other) => Err(format!(
            "{} = {}: expected a {}, like {:?}",
            spec.key,
            other.type_str(),
            kind.name(),
            spec.default
        )),
    }
}
