//! Loads the broker's configuration from an arbitrary file, environment and flags.
//!
//! The input is a script of `ConfigPart`s: well-formed settings and arbitrary text. Every error
//! must name its option, every value must come from the source with the highest precedence, and no
//! secret may be printed.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use tanda_runtime::config::{
    ConfigError, Kind, Loaded, OPTIONS, OptionSpec, Source, Sources, load,
};

use crate::script::Script;

/// Maximum parts per input.
const PARTS_MAX: usize = 64;

/// The marker text of secrets.
const HUSH: &str = "hush-hush-hush-hush-hush-hush-hush";

/// A part of the configuration, selected by a byte modulo the number of parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConfigPart {
    /// A line of the file: an option and its value, in quotes or bare.
    Line,
    /// Arbitrary text in the file: length, text.
    Text,
    /// The variable of an option, and its value.
    Env,
    /// Any variable: its name, with `TANDA_` before it, and its value.
    AnyEnv,
    /// The flag of an option, and its value.
    Flag,
    /// The secret: source, length.
    Secret,
    /// The rest of the input is the rest of the file.
    Rest,
}

impl ConfigPart {
    pub(crate) const ALL: [Self; 7] = [
        Self::Line,
        Self::Text,
        Self::Env,
        Self::AnyEnv,
        Self::Flag,
        Self::Secret,
        Self::Rest,
    ];
}

/// Candidate values in addition to arbitrary text, the option's default and its bounds.
pub(crate) const VALUES: [&str; 24] = [
    "true",
    "false",
    "0",
    "1",
    "-1",
    "65536",
    "18446744073709551616",
    "1.5",
    "10ms",
    "1h",
    "365d",
    "99999999999999999d",
    "1KiB",
    "64MiB",
    "16777215TiB",
    "auto",
    "required",
    "exponential",
    "127.0.0.1:0",
    "0.0.0.0:5555",
    "[::1]:5556",
    "localhost:15672",
    "",
    "tls.pem",
];

/// The configuration of one input.
#[derive(Debug, Default)]
struct Given {
    file: String,
    /// The file has only option lines, each at most once.
    is_plain: bool,
    in_file: BTreeMap<&'static str, String>,
    sources: Sources,
    /// The secret marker may also occur outside a secret.
    hush_elsewhere: bool,
}

/// Runs one input.
///
/// # Panics
/// If an invariant is violated.
pub fn run(input: &[u8]) {
    let given = read(&mut Script::new(input));
    match load(&given.sources) {
        Ok(loaded) => {
            check_loaded(&given, &loaded);
            check_again(&loaded);
        }
        Err(mistakes) => {
            let text = mistakes.to_string();
            assert!(!mistakes.0.is_empty(), "refused without a reason");
            assert!(given.hush_elsewhere || !text.contains("hush"), "{text}");
            for mistake in &mistakes.0 {
                check_mistake(mistake);
            }
        }
    }
}

fn read(script: &mut Script<'_>) -> Given {
    let mut given = Given {
        is_plain: true,
        ..Given::default()
    };
    for _ in 0..PARTS_MAX {
        if script.is_empty() {
            break;
        }
        let at = script.pick(ConfigPart::ALL.len());
        read_part(script, &mut given, ConfigPart::ALL.get(at).copied());
    }
    let file = core::mem::take(&mut given.file);
    given.sources.file = Some(("tanda.toml".to_owned(), file));
    given
}

fn read_part(script: &mut Script<'_>, given: &mut Given, part: Option<ConfigPart>) {
    match part {
        None | Some(ConfigPart::Line) => {
            let spec = option(script);
            let quoted = script.byte().is_multiple_of(2);
            let value = given.value(script, spec);
            given.write_line(spec, &value, quoted);
        }
        Some(ConfigPart::Text) => {
            let text = given.text(script.short());
            given.file.push_str(&text);
            given.is_plain = false;
        }
        Some(ConfigPart::Env) => {
            let spec = option(script);
            let value = given.value(script, spec);
            given.sources.env.push((spec.env(), value));
        }
        Some(ConfigPart::AnyEnv) => {
            let name = format!("TANDA_{}", given.text(script.short()));
            let value = given.text(script.short());
            given.sources.env.push((name, value));
        }
        Some(ConfigPart::Flag) => {
            let spec = option(script);
            let value = given.value(script, spec);
            given.sources.flags.push((spec.key.to_owned(), value));
        }
        Some(ConfigPart::Secret) => secret(script, given),
        Some(ConfigPart::Rest) => {
            let text = given.text(script.rest());
            given.file.push_str(&text);
            given.is_plain = false;
        }
    }
}

fn secret(script: &mut Script<'_>, given: &mut Given) {
    let Some(spec) = OPTIONS.iter().find(|spec| spec.kind == Kind::Secret) else {
        unreachable!("there is an option for a secret");
    };
    let place = script.pick(3);
    let len = script.pick(HUSH.len() + 1).max(4);
    let value = HUSH.get(..len).unwrap_or(HUSH).to_owned();
    match place {
        0 => given.write_line(spec, &value, true),
        1 => given.sources.env.push((spec.env(), value)),
        _ => given.sources.flags.push((spec.key.to_owned(), value)),
    }
}

/// Selects an option.
pub fn option(script: &mut Script<'_>) -> &'static OptionSpec {
    let at = script.pick(OPTIONS.len());
    let Some(spec) = OPTIONS.get(at) else {
        unreachable!("there are options");
    };
    spec
}

impl Given {
    fn text(&mut self, bytes: &[u8]) -> String {
        let text = String::from_utf8_lossy(bytes).into_owned();
        self.hush_elsewhere |= text.contains("hush");
        text
    }

    /// Picks the option's default, a bound, a listed value or arbitrary text.
    fn value(&mut self, script: &mut Script<'_>, spec: &OptionSpec) -> String {
        let byte = usize::from(script.byte());
        match byte {
            0 => return spec.default.to_owned(),
            1 | 2 => {
                if let Some((low, high)) = spec.range {
                    return if byte == 1 { low } else { high }.to_owned();
                }
            }
            _ => {}
        }
        match VALUES.get(byte.wrapping_sub(3)) {
            Some(value) => (*value).to_owned(),
            None => self.text(script.short()),
        }
    }

    fn write_line(&mut self, spec: &'static OptionSpec, value: &str, quoted: bool) {
        let written = if quoted {
            writeln!(self.file, "{} = {value:?}", spec.key)
        } else {
            writeln!(self.file, "{} = {value}", spec.key)
        };
        assert_eq!(written, Ok(()));
        let before = self.in_file.insert(spec.key, value.to_owned());
        self.is_plain &= quoted && before.is_none();
    }
}

/// Checks that an error names its option or the line of the file.
///
/// # Panics
/// If the error names neither.
pub fn check_mistake(mistake: &ConfigError) {
    let problem = &mistake.problem;
    let named = OPTIONS.iter().any(|spec| problem.contains(spec.key));
    let in_line = problem.strip_prefix("line ").is_some_and(|rest| {
        let digits = rest.split(':').next().unwrap_or_default();
        digits.parse::<usize>().is_ok()
    });
    let unknown = problem.starts_with("unknown option `");
    // A file in another format has no single wrong line.
    let formats = [
        "this is JSON",
        "this is an Erlang term file",
        "this looks like a rabbitmq.conf",
    ];
    let is_foreign = formats.iter().any(|it| problem.starts_with(it));
    let of_file = matches!(mistake.source, Source::File(_));
    assert!(
        named || of_file && (in_line || unknown || is_foreign),
        "{mistake}"
    );
    match &mistake.source {
        Source::Env(name) => {
            let is_it = |spec: &OptionSpec| spec.env() == *name && problem.starts_with(spec.key);
            assert!(OPTIONS.iter().any(is_it), "{mistake}");
        }
        Source::Flag(name) => {
            let is_it = |spec: &OptionSpec| spec.flag() == *name && problem.starts_with(spec.key);
            assert!(OPTIONS.iter().any(is_it), "{mistake}");
        }
        Source::File(_) | Source::Default => {}
    }
    let shown = mistake.to_string();
    assert!(shown.ends_with(problem.as_str()), "{shown}");
}

/// Checks that each value comes from the source with the highest precedence.
fn check_loaded(given: &Given, loaded: &Loaded) {
    let shown = format!("{loaded:?}");
    assert!(given.hush_elsewhere || !shown.contains("hush"), "{shown}");
    assert_eq!(loaded.origins.len(), OPTIONS.len());
    for (spec, (key, value, source)) in OPTIONS.iter().zip(&loaded.origins) {
        assert_eq!(spec.key, *key);
        let last = |list: &[(String, String)], name: &str| {
            let all = list.iter().rev();
            let found = all.clone().find(|(other, _)| other == name);
            found.map(|(_, value)| value.clone())
        };
        let flag = last(&given.sources.flags, spec.key);
        let mut variables = given.sources.env.clone();
        if spec.kind == Kind::Address && !spec.default.is_empty() {
            // The CLI reads these variables too, and takes an empty one as not set.
            variables.retain(|(_, value)| !value.is_empty());
        }
        let env = last(&variables, &spec.env());
        let file = given.in_file.get(spec.key).cloned();
        let (expected, place) = match (flag, env, file) {
            (Some(value), _, _) => (value, Source::Flag(spec.flag())),
            // A host name is for the CLI: the listener gets another address, with a warning.
            (None, Some(_), _) if warns_of_host_name(loaded, &spec.env()) => continue,
            (None, Some(value), _) => (value, Source::Env(spec.env())),
            (None, None, Some(value)) if given.is_plain => {
                (value, Source::File("tanda.toml".to_owned()))
            }
            (None, None, None) if given.is_plain && follows_max_body(loaded, key) => {
                (value.clone(), Source::Default)
            }
            (None, None, None) if given.is_plain => (spec.default.to_owned(), Source::Default),
            (None, None, _) => continue,
        };
        assert_eq!(*source, place, "{key}: {expected:?} {:?}", loaded.warnings);
        assert!(spec.kind == Kind::Secret || *value == expected, "{key}");
    }
    let named = |warning: &String| {
        let names = given.sources.env.iter().map(|(name, _)| name);
        names.into_iter().any(|name| warning.contains(name))
    };
    assert!(loaded.warnings.iter().all(named), "{:?}", loaded.warnings);
}

/// Two defaults are lowered to `limits.max_body`.
fn follows_max_body(loaded: &Loaded, key: &str) -> bool {
    let config = &loaded.config;
    match key {
        "limits.max_frame" => config.limits_max_frame == config.limits_max_body,
        "limits.max_message" => config.limits_max_message == config.limits_max_body,
        _ => false,
    }
}

fn warns_of_host_name(loaded: &Loaded, variable: &str) -> bool {
    let start = format!("{variable} has the host name");
    loaded.warnings.iter().any(|it| it.contains(&start))
}

/// Checks that passing the loaded values as flags yields the same configuration.
fn check_again(loaded: &Loaded) {
    let is_secret = |key: &str| {
        let of = OPTIONS.iter().find(|spec| spec.key == key);
        of.is_some_and(|spec| spec.kind == Kind::Secret)
    };
    let secret = loaded.config.auth_bootstrap_apikey.as_ref();
    // `ephemeral` refuses an explicit `data_dir`.
    let origins = loaded
        .origins
        .iter()
        .filter(|it| !(loaded.config.ephemeral && it.0 == "data_dir"));
    let flags = origins.map(|(key, value, _)| {
        let value = match secret {
            Some(secret) if is_secret(key) => secret.reveal().to_owned(),
            None if is_secret(key) => String::new(),
            _ => value.clone(),
        };
        ((*key).to_owned(), value)
    });
    let sources = Sources {
        flags: flags.collect(),
        ..Sources::default()
    };
    match load(&sources) {
        Ok(again) => {
            let (first, mut second) = (&loaded.config, again.config);
            // The second load sets every option, so only the values can agree.
            second.set_keys.clone_from(&first.set_keys);
            assert_eq!(format!("{first:?}"), format!("{second:?}"));
        }
        Err(mistakes) => unreachable!("accepted before, rejected now: {mistakes}"),
    }
}
