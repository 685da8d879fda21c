//! Headers exchange matching rules, and message headers.

use core::cell::OnceCell;
use std::borrow::Cow;

use tanda_wire::amqp::{Properties, ShortStr, Table, TableWriter, Value};
use tanda_wire::mapping::write_amqp_table;

use super::budget::{Budget, Exhausted};
use crate::api::args;
use crate::{Content, Form, TopologyCode, TopologyError};

/// Headers larger than this in AMQP encoding match nothing.
const HEADERS_BYTES_MAX: usize = 1 << 20;

const MATCH: &[u8] = b"x-match";

/// Maximum arguments of a new headers binding.
const ARGUMENTS_MAX: usize = 256;

/// Whether all or any of a binding's arguments must match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    All,
    Any,
}

/// A parsed headers binding.
#[derive(Debug)]
pub(crate) struct Rule<'a> {
    args: Table<'a>,
    pub(crate) mode: Mode,
    /// Arguments starting with `x-` are matched too.
    with_x: bool,
}

impl<'a> Rule<'a> {
    /// # Errors
    /// If the arguments or `x-match` are invalid.
    pub(crate) fn new(args: &'a [u8]) -> Result<Self, TopologyError> {
        let args = args::table(args)?;
        let (mode, with_x) = mode_of(args)?;
        Ok(Self { args, mode, with_x })
    }

    /// Rejects a new binding with too many arguments.
    pub(crate) fn check_size(&self) -> Result<(), TopologyError> {
        let count = self.args.iter().count();
        if count <= ARGUMENTS_MAX {
            return Ok(());
        }
        let text = format!(
            "a binding of a headers exchange has at most {ARGUMENTS_MAX} arguments, not {count}: \
             match on fewer headers"
        );
        Err(TopologyError::new(TopologyCode::PreconditionFailed, text))
    }

    /// The headers to match; a void value tests presence only.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = (&'a [u8], Value<'a>)> {
        let entries = self.args.iter().map_while(Result::ok);
        let all = entries.map(|entry| (entry.key.as_bytes(), entry.value));
        all.filter(|(name, _)| *name != MATCH && (self.with_x || !name.starts_with(b"x-")))
    }
}

fn mode_of(args: Table<'_>) -> Result<(Mode, bool), TopologyError> {
    let refused = |text| Err(TopologyError::new(TopologyCode::PreconditionFailed, text));
    let mut entries = args.iter().map_while(Result::ok);
    let Some(entry) = entries.find(|entry| entry.key.as_bytes() == MATCH) else {
        return Ok((Mode::All, false));
    };
    let Some(mode) = entry.value.as_long_string() else {
        let (name, value) = (entry.value.type_name(), args::display_value(&entry.value));
        return refused(format!(
            "Invalid x-match field type {name} (value {value}); expected longstr"
        ));
    };
    match mode {
        b"all" => Ok((Mode::All, false)),
        b"any" => Ok((Mode::Any, false)),
        b"all-with-x" => Ok((Mode::All, true)),
        b"any-with-x" => Ok((Mode::Any, true)),
        other => {
            let other = String::from_utf8_lossy(other);
            refused(format!(
                "Invalid x-match field value <<\"{other}\">>; expected all, any, all-with-x, or \
                 any-with-x"
            ))
        }
    }
}

/// A message's headers, decoded lazily.
#[derive(Debug)]
pub(crate) struct MessageHeaders<'a> {
    content: Content<'a>,
    table: OnceCell<Cow<'a, [u8]>>,
}

impl<'a> MessageHeaders<'a> {
    pub(crate) const fn new(content: Content<'a>) -> Self {
        Self {
            content,
            table: OnceCell::new(),
        }
    }

    /// The headers as an AMQP table. The first call is charged for decoding.
    pub(crate) fn table(&self, budget: &mut Budget) -> Result<Table<'_>, Exhausted> {
        if !self.were_read() {
            let properties = self.content.properties();
            match self.content.form() {
                Form::Amqp | Form::Fila => budget.spend_on(properties)?,
                // Each value is converted, and a value can be as short as one byte.
                Form::Fire => budget.spend(properties.len() / 2)?,
            }
        }
        let table = self.table.get_or_init(|| table_of(self.content));
        Ok(Table::new(table).unwrap_or_default())
    }

    pub(crate) fn were_read(&self) -> bool {
        self.table.get().is_some()
    }
}

/// Converts a message's headers to the entries of an AMQP table.
fn table_of(content: Content<'_>) -> Cow<'_, [u8]> {
    match content.form() {
        Form::Amqp => {
            let properties = Properties::decode(content.properties()).ok();
            let headers = properties.and_then(|properties| properties.headers());
            Cow::Borrowed(headers.unwrap_or_default().as_bytes())
        }
        Form::Fire => {
            let map = content.fire_message().headers;
            let mut table = Vec::new();
            match write_amqp_table(&mut table, map, HEADERS_BYTES_MAX) {
                Ok(()) => Cow::Owned(table),
                Err(_) => Cow::Borrowed(&[]),
            }
        }
        Form::Fila => {
            let mut table = Vec::new();
            let mut writer = TableWriter::new(&mut table);
            for (name, value) in content.headers() {
                let name = core::str::from_utf8(&name).ok();
                let name = name.and_then(|name| ShortStr::try_from(name).ok());
                let value = core::str::from_utf8(&value).ok();
                if let (Some(name), Some(value)) = (name, value) {
                    writer.value(name, &Value::text(value));
                }
            }
            Cow::Owned(table)
        }
    }
}
