//! Headers exchange matching rules, and message headers.

use core::cell::{Cell, OnceCell};
use std::borrow::Cow;

use tanda_model::topology::args;
use tanda_model::{Content, Form, TopologyCode, TopologyError};
use tanda_wire::amqp::{Properties, ShortStr, Table, TableWriter, Value};
use tanda_wire::mapping::write_amqp_table;

use crate::budget::{Budget, Exhausted};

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
pub struct Rule<'a> {
    args: Table<'a>,
    pub(crate) mode: Mode,
    /// Arguments starting with `x-` are matched too.
    with_x: bool,
}

impl<'a> Rule<'a> {
    /// # Errors
    /// If the arguments or `x-match` are invalid.
    pub fn new(args: &'a [u8]) -> Result<Self, TopologyError> {
        let args = args::table(args)?;
        let (mode, with_x) = mode_of(args)?;
        Ok(Self { args, mode, with_x })
    }

    /// Rejects a new binding with too many arguments.
    ///
    /// # Errors
    /// `PreconditionFailed`, with the limit.
    pub fn check_size(&self) -> Result<(), TopologyError> {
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
    /// The route depends on more than the exchange and the routing key.
    is_route_unique: Cell<bool>,
}

/// A property that an `x-consistent-hash` exchange can hash.
#[derive(Clone, Copy, Debug)]
pub enum HashedProperty {
    /// `correlation_id`.
    CorrelationId,
    /// `message_id`.
    MessageId,
    /// `timestamp`.
    Timestamp,
}

impl<'a> MessageHeaders<'a> {
    #[inline]
    pub(crate) const fn new(content: Content<'a>) -> Self {
        Self {
            content,
            table: OnceCell::new(),
            is_route_unique: Cell::new(false),
        }
    }

    /// The headers as an AMQP table. The first call is charged for decoding.
    pub(crate) fn table(&self, budget: &mut Budget) -> Result<Table<'_>, Exhausted> {
        self.mark_route_unique();
        if self.table.get().is_none() {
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

    /// A property as text; empty if it is missing.
    pub(crate) fn property(
        &self,
        property: HashedProperty,
        budget: &mut Budget,
    ) -> Result<Cow<'a, [u8]>, Exhausted> {
        self.mark_route_unique();
        budget.spend_on(self.content.properties())?;
        let (correlation_id, message_id, timestamp) = if self.content.form() == Form::Fire {
            let it = self.content.fire_message().props.fields();
            (
                it.correlation_id.as_bytes(),
                it.message_id.as_bytes(),
                it.timestamp_s,
            )
        } else {
            let decoded = Properties::decode(self.content.properties());
            let it = decoded.map(|it| it.values()).unwrap_or_default();
            let bytes = |text: Option<ShortStr<'a>>| text.map_or(&[][..], |it| it.as_bytes());
            (
                bytes(it.correlation_id),
                bytes(it.message_id),
                it.timestamp.unwrap_or(0),
            )
        };
        Ok(match property {
            HashedProperty::CorrelationId => correlation_id.into(),
            HashedProperty::MessageId => message_id.into(),
            HashedProperty::Timestamp => timestamp.to_string().into_bytes().into(),
        })
    }

    /// Keeps the next message with the same exchange and routing key from reusing this route.
    pub(crate) fn mark_route_unique(&self) {
        self.is_route_unique.set(true);
    }

    #[inline]
    pub(crate) const fn is_route_unique(&self) -> bool {
        self.is_route_unique.get()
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
