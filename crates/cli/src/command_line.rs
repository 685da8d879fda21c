//! Parses the command line and applies the rules common to all commands.

use std::{
    env,
    io::{self, Write},
    process::ExitCode,
};

use clap::{
    Arg, ArgMatches, Command, FromArgMatches, Parser,
    error::{ContextKind, ContextValue, ErrorKind},
};
use tanda_text::{escape_controls, escape_lines, redact_url};

use crate::{
    connect::{TargetArgs, login::PREFERRED_FLAGS},
    failure::Failure,
    help,
};

/// The commands that connect to no broker. All others take the flags of [`TargetArgs`].
const OFFLINE: [&str; 8] = [
    "serve",
    "check-config",
    "doctor",
    "restore",
    "repair",
    "force-recover",
    "completions",
    "man-pages",
];

/// Parses the arguments of the process, and the connection flags after the command. The error is
/// the exit code; its message has been printed.
pub(crate) fn parse<T: Parser>() -> Result<(T, TargetArgs), ExitCode> {
    let arguments = arguments();
    if let Some(flag) = secret_flag_without_value(&arguments) {
        return Err(Failure::Usage(format!(
            "{flag} needs a value, and the next argument starts with \"--\"; if that is the value, \
             write {flag}=..."
        ))
        .report());
    }
    let matches = definition::<T>().try_get_matches();
    let parsed = matches.and_then(|it| Ok((T::from_arg_matches(&it)?, target_args("", &it)?)));
    parsed.map_err(|mut error| {
        if !error.use_stderr() {
            // The help or the version. A closed pipe is not a failure.
            drop(error.print());
            return ExitCode::SUCCESS;
        }
        sanitize(&mut error, &arguments);
        drop(io::stderr().write_all(escape_lines(&error.to_string()).as_bytes()));
        ExitCode::from(2)
    })
}

fn is_offline(parent: &str, name: &str) -> bool {
    // `queue restore` shares its name with an offline command.
    parent != "queue" && OFFLINE.contains(&name)
}

fn target_args(parent: &str, matches: &ArgMatches) -> Result<TargetArgs, clap::Error> {
    match matches.subcommand() {
        Some((name, _)) if is_offline(parent, name) => Ok(TargetArgs::default()),
        Some((name, inner)) => target_args(name, inner),
        None => TargetArgs::from_arg_matches(matches),
    }
}

/// Like [`parse`] for an offline command, but prints nothing.
pub(crate) fn parse_quietly<T: Parser>() -> Option<T> {
    if secret_flag_without_value(&arguments()).is_some() {
        return None;
    }
    T::from_arg_matches(&definition::<T>().try_get_matches().ok()?).ok()
}

fn arguments() -> Vec<String> {
    let arguments = env::args_os().map(|it| it.to_string_lossy().into_owned());
    arguments.collect()
}

/// The commands and flags as they are parsed.
pub(crate) fn definition<T: Parser>() -> Command {
    let root = T::command();
    // The root has only the flags of `TargetArgs`.
    let flags: Vec<Arg> = root.get_arguments().cloned().collect();
    help::with_sections(adapt(add_flags("", root, &flags)))
}

/// Adds `flags` to every command that connects to a broker.
fn add_flags(parent: &str, command: Command, flags: &[Arg]) -> Command {
    let name = command.get_name().to_owned();
    if is_offline(parent, &name) {
        command
    } else if command.has_subcommands() {
        command.mut_subcommands(|it| add_flags(&name, it, flags))
    } else {
        command.args(flags)
    }
}

/// Makes enumerations ignore case, and gives the login flags their preferred names where possible.
fn adapt(command: Command) -> Command {
    let longs = command.get_arguments().filter_map(Arg::get_long);
    let taken: Vec<String> = longs.map(str::to_owned).collect();
    let adapt_arg = |mut arg: Arg| {
        let names = PREFERRED_FLAGS
            .iter()
            .find(|(long, _)| arg.get_long() == Some(long));
        if let Some((long, preferred)) = names
            && !taken.iter().any(|name| name == preferred)
        {
            arg = arg.long(preferred).alias(long);
        }
        // Otherwise a secret that starts with a hyphen would be reported as an unknown flag.
        if arg.get_long().is_some_and(is_secret_flag) {
            arg = arg.allow_hyphen_values(true);
        }
        let takes_values = arg.get_action().takes_values();
        arg.ignore_case(takes_values)
    };
    command.mut_args(adapt_arg).mut_subcommands(adapt)
}

fn is_secret_flag(long: &str) -> bool {
    matches!(
        long,
        "password" | "login-password" | "api-key" | "auth-bootstrap-apikey"
    )
}

/// A secret flag that would take the following flag as its value, as in `--password --json`.
fn secret_flag_without_value(arguments: &[String]) -> Option<&String> {
    let pairs = arguments.iter().zip(arguments.iter().skip(1));
    let mut pairs = pairs.take_while(|(flag, _)| *flag != "--");
    let found = pairs.find(|(flag, next)| {
        flag.strip_prefix("--").is_some_and(is_secret_flag) && next.starts_with("--")
    });
    found.map(|(flag, _)| flag)
}

/// Removes secrets and control characters from the arguments that an error repeats.
fn sanitize(error: &mut clap::Error, arguments: &[String]) {
    // `user create NAME PASSWORD`, as rabbitmqctl takes it, or a password with an unquoted space.
    let has_secret_flag = arguments.iter().any(|argument| {
        let name = argument
            .split('=')
            .next()
            .and_then(|it| it.strip_prefix("--"));
        name.is_some_and(is_secret_flag)
    });
    let is_surplus = matches!(
        error.kind(),
        ErrorKind::UnknownArgument | ErrorKind::TooManyValues
    );
    let may_be_secret = if is_surplus {
        has_secret_flag || arguments.iter().any(|argument| argument == "user")
    } else {
        has_secret_flag && error.kind() == ErrorKind::InvalidSubcommand
    };
    for kind in [
        ContextKind::InvalidArg,
        ContextKind::InvalidValue,
        ContextKind::InvalidSubcommand,
    ] {
        let Some(ContextValue::String(text)) = error.get(kind) else {
            continue;
        };
        let shown = if may_be_secret && !text.starts_with("--") {
            "(hidden: it may be a password)".to_owned()
        } else if text.contains("://") || (text.contains(':') && text.contains('@')) {
            escape_controls(&redact_url(text)).into_owned()
        } else {
            escape_controls(text).into_owned()
        };
        if shown != *text {
            // The tips repeat the argument.
            error.remove(ContextKind::Suggested);
            error.insert(kind, ContextValue::String(shown));
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::Cli;

    fn error_of(line: &str) -> Option<String> {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let mut error = definition::<Cli>().try_get_matches_from(&arguments).err()?;
        sanitize(&mut error, &arguments);
        Some(error.to_string())
    }

    #[test]
    fn no_command_has_two_flags_of_one_name() {
        definition::<Cli>().debug_assert();
    }

    #[test]
    fn enumerations_ignore_case_and_secrets_may_start_with_a_hyphen() {
        for line in [
            "tanda exchange declare x --type TOPIC",
            "tanda queue create q --backoff Fixed --ordering NONE",
            "tanda health --user anna --password -s3cret",
            "tanda user create bert --password a --user anna --login-password b",
        ] {
            assert_eq!(error_of(line), None);
        }
    }

    #[test]
    fn errors_repeat_no_secret_and_no_control_character() {
        for line in [
            "tanda user create anna s3cret",
            "tanda user create anna --no-password=s3cret",
            "tanda health --password my s3cret",
            "tanda --password my s3cret health",
            "tanda health --pasword=s3cret",
            "tanda health http://anna:s3cret@host:1",
            "tanda health http://anna:s3cret",
            "tanda top --count http://anna:s3cret@host:1",
            "tanda queue list a\x1b[31m",
        ] {
            let error = error_of(line).unwrap();
            assert!(
                !error.contains("s3cret") && !error.contains('\x1b'),
                "{error}"
            );
        }
        assert!(
            error_of("tanda user list --jsno")
                .unwrap()
                .contains("--jsno")
        );
    }
}
