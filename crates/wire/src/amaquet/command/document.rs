//! Renders the command table as the `server.commands` result and as the documentation page.

use std::collections::{BTreeMap, BTreeSet};

use super::COMMANDS;
use super::queue::MESSAGE;
use super::spec::{ArgumentSpec, Permission, Spec};
use crate::amaquet::json::Writer;

/// Writes the result of `server.commands`.
pub fn write_commands(out: &mut Writer<'_>) {
    out.object(|out| {
        out.key("commands").array(|out| {
            for spec in COMMANDS {
                out.object(|out| write_command(out, spec));
            }
        });
    });
}

fn write_command(out: &mut Writer<'_>, spec: &Spec) {
    out.key("name").str(spec.name);
    out.key("summary").str(spec.summary);
    out.key("arguments").array(|out| {
        for argument in spec.arguments {
            out.object(|out| {
                out.key("name").str(argument.name);
                out.key("type").str(argument.value_type.name());
                out.key("required").bool(argument.required);
                out.key("summary").str(&described(argument));
            });
        }
    });
    out.key("result").object(|out| {
        for result in spec.result {
            out.key(result.name).str(result.value_type.name());
        }
    });
    out.key("permission").str(spec.permission.letter());
}

/// An argument's summary followed by its limits.
fn described(argument: &ArgumentSpec) -> String {
    if argument.limits.is_empty() {
        argument.summary.to_owned()
    } else {
        let limits = argument.limits;
        format!("{} Allowed: {limits}.", argument.summary)
    }
}

const HEAD: &str = "\
<!-- Generated from the command table in crates/wire/src/amaquet/command; to change it, edit \
the table and run `TANDA_WRITE_DOCS=1 cargo test -p tanda-wire amaquet::docs`. -->

# Commands of the Amaquet protocol

These are the commands of [Tanda's dialect](amaquet-tanda.md). `tanda amaquet help COMMAND` gives \
the type, default and meaning of each argument and result, and needs no broker. `server.commands` \
describes them in JSON, where an array of objects or with `null` has the type `object`.

A request of the opcode COMMAND is `{\"command\":\"<family>.<verb>\", ...arguments}`; its response \
is `{\"ok\":true,\"result\":{}}` or \
`{\"ok\":false,\"error\":{\"code\",\"message\"}}`. Arguments in italics may be left out, or be \
`null`. Unknown arguments are ignored, and a missing or invalid one is BAD_REQUEST. A command \
needs its grant on every key or queue that it names.

| command | result | grant | description |
|---|---|---|---|
";

const TAIL: &str = "
## Payloads

A payload is `{\"type\":\"json\",\"data\":any}`, `{\"type\":\"text\",\"data\":\"...\"}` or \
`{\"type\":\"bytes\",\"data\":\"<base64>\"}`. Any other JSON in its place means itself, of type \
json. Payloads are returned in the explicit form, and json data is \
preserved verbatim. Integers have 64 bits: one that does not fit is BAD_REQUEST, also \
within a payload, and never rounded. A request may be 120 arrays and objects deep.
";

/// Renders the documentation page.
#[must_use]
pub fn document() -> String {
    format!(
        "{HEAD}{}\nEach message of `queue.push` is an object with {}.\n\n\
         ## Limits of arguments\n\n| arguments | allowed |\n|---|---|\n{}{TAIL}",
        COMMANDS.iter().map(command_row).collect::<String>(),
        names(MESSAGE),
        limit_rows(),
    )
}

fn command_row(spec: &Spec) -> String {
    let grant = match (spec.permission, spec.on) {
        (Permission::Nothing, _) => "none",
        (Permission::Read, _) => "`consume`",
        (Permission::Write, []) => "`produce:*`",
        (Permission::Write, _) => "`produce`",
        (Permission::Admin, []) => "`admin:*`",
        (Permission::Admin, _) => "`admin`",
    };
    let result: Vec<_> = spec.result.iter().map(|it| it.name).collect();
    let (arguments, result) = (names(spec.arguments), result.join("`, `"));
    let (name, summary) = (spec.name, spec.summary);
    format!("| **`{name}`** {arguments} | `{result}` | {grant} | {summary} |\n")
}

fn names(arguments: &[ArgumentSpec]) -> String {
    let names = arguments.iter().map(|it| {
        let mark = if it.required { "" } else { "*" };
        format!("{mark}`{}`{mark}", it.name)
    });
    names.collect::<Vec<_>>().join(", ")
}

/// One row for each limit. An argument names its families if its limit is not the same in all.
fn limit_rows() -> String {
    let lists = COMMANDS.iter().map(|it| (it.family(), it.arguments));
    let all: Vec<_> = lists
        .chain([("queue", MESSAGE)])
        .flat_map(|(family, list)| list.iter().map(move |it| (family, it)))
        .collect();
    let mut rows: BTreeMap<&str, BTreeMap<&str, BTreeSet<&str>>> = BTreeMap::new();
    for (family, it) in all.iter().filter(|(_, it)| !it.limits.is_empty()) {
        let families = rows
            .entry(it.limits)
            .or_default()
            .entry(it.name)
            .or_default();
        if all
            .iter()
            .any(|(_, other)| other.name == it.name && other.limits != it.limits)
        {
            families.insert(family);
        }
    }
    let row = |(limits, arguments): (&str, BTreeMap<_, BTreeSet<&str>>)| {
        let names = arguments.into_iter().map(|(name, families)| {
            match Vec::from_iter(families).as_slice() {
                [] => format!("`{name}`"),
                families => format!("`{name}` ({})", families.join(", ")),
            }
        });
        format!("| {} | {limits} |\n", names.collect::<Vec<_>>().join(", "))
    };
    rows.into_iter().map(row).collect()
}
