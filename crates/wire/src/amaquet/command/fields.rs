//! Lookup of a command's arguments in a JSON object.

use std::borrow::Cow;

use super::argument::{Argument, ArgumentLimits};
use super::error::{FieldProblem, RequestError};
use super::spec::ArgumentSpec;
use crate::amaquet::json::{Json, JsonKind};

/// The maximum number of arguments per command.
pub(super) const ARGUMENTS_MAX: usize = 16;

/// A command's argument values, in declaration order. Unknown fields are discarded, so a huge
/// object costs no memory.
#[derive(Debug)]
pub(super) struct Fields<'a, 'l> {
    specs: &'static [ArgumentSpec],
    values: [Option<Json<'a>>; ARGUMENTS_MAX],
    limits: &'l ArgumentLimits,
}

impl<'a, 'l> Fields<'a, 'l> {
    #[inline]
    pub(super) fn of(
        fields: impl Iterator<Item = (Cow<'a, str>, Json<'a>)>,
        specs: &'static [ArgumentSpec],
        limits: &'l ArgumentLimits,
    ) -> Self {
        let mut values = [None; ARGUMENTS_MAX];
        // `for_each` is faster than `for` on chained iterators.
        fields.for_each(|(key, value)| {
            let named = specs.iter().zip(&mut values);
            if let Some((_, slot)) = named.into_iter().find(|(spec, _)| spec.name == key) {
                *slot = Some(value);
            }
        });
        Self {
            specs,
            values,
            limits,
        }
    }

    #[inline]
    fn value(&self, name: &str) -> Option<Json<'a>> {
        let mut named = self.specs.iter().zip(&self.values);
        named
            .find(|(spec, _)| spec.name == name)
            .and_then(|(_, value)| *value)
    }

    pub(super) fn required<T: Argument<'a>>(&self, name: &str) -> Result<T, RequestError> {
        let read = match self.value(name) {
            Some(value) => T::read(value, self.limits),
            None => Err(RequestError::here(FieldProblem::Missing {
                wanted: T::TYPE,
            })),
        };
        read.map_err(|error| error.within(name))
    }

    /// Treats `null` as absent.
    pub(super) fn optional<T: Argument<'a>>(&self, name: &str) -> Result<Option<T>, RequestError> {
        match self.value(name) {
            Some(value) if value.kind() != JsonKind::Null => {
                let read = T::read(value, self.limits).map_err(|error| error.within(name))?;
                Ok(Some(read))
            }
            _ => Ok(None),
        }
    }
}
