//! Macros that generate a command's type, parser and metadata from its declaration.

use super::argument::ArgumentLimits;
use super::error::RequestError;
use super::spec::Spec;
use crate::amaquet::json::IndexedObject;

/// A command's arguments.
pub(super) trait Arguments<'a>: Sized {
    const SPEC: Spec;

    fn read(object: &IndexedObject<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError>;

    /// Visits each name that the caller needs the permission on.
    fn for_each_name(&self, visit: &mut dyn FnMut(&str));
}

/// The type of an argument's field.
macro_rules! argument_type {
    (must $type:ty) => { $type };
    (may $type:ty) => { Option<$type> };
    (or $type:ty) => { $type };
}

/// Reads an argument.
macro_rules! argument {
    ($fields:ident, must $name:ident: $type:ty) => {
        $fields.required::<$type>(stringify!($name))?
    };
    ($fields:ident, may $name:ident: $type:ty) => {
        $fields.optional::<$type>(stringify!($name))?
    };
    ($fields:ident, or $name:ident: $type:ty = $default:expr) => {
        $fields
            .optional::<$type>(stringify!($name))?
            .unwrap_or($default)
    };
}

/// Whether an argument is required.
macro_rules! is_required {
    (must) => {
        true
    };
    (may) => {
        false
    };
    (or) => {
        false
    };
}

/// Declares commands: summary, name, permission with the arguments it applies to, arguments (`must`
/// = required, `may` = optional, `or` = with a default) and result.
macro_rules! commands {
    ($(
        $(#[doc = $summary:literal])+
        $Name:ident $(<$life:lifetime>)? = $name:literal, $permission:ident($($on:ident),*) {
            $(
                $(#[doc = $argument_summary:literal])+
                $mode:ident $argument:ident: $type:ty $(= $default:expr)?,
            )*
        } -> {
            $(
                $(#[doc = $result_summary:literal])+
                $result:ident: $result_type:ident,
            )*
        }
    )*) => {$(
        $(#[doc = $summary])+
        #[derive(Debug, Clone, PartialEq)]
        pub struct $Name $(<$life>)? {
            $(
                $(#[doc = $argument_summary])+
                pub $argument: $crate::amaquet::command::table::argument_type!($mode $type),
            )*
        }

        impl<'a> $crate::amaquet::command::table::Arguments<'a> for $Name $(<$life>)? {
            const SPEC: $crate::amaquet::command::spec::Spec =
                $crate::amaquet::command::spec::Spec {
                    name: $name,
                    summary: concat!($($summary),+).trim_ascii(),
                    arguments: &[$(
                        $crate::amaquet::command::spec::ArgumentSpec {
                            name: stringify!($argument),
                            value_type: <$type as
                                $crate::amaquet::command::argument::Argument<'a>>::TYPE,
                            required: $crate::amaquet::command::table::is_required!($mode),
                            limits: <$type as
                                $crate::amaquet::command::argument::Argument<'a>>::LIMITS,
                            summary: concat!($($argument_summary),+).trim_ascii(),
                        },
                    )*],
                    result: &[$(
                        $crate::amaquet::command::spec::ResultSpec {
                            name: stringify!($result),
                            value_type: $crate::amaquet::command::spec::ValueType::$result_type,
                            summary: concat!($($result_summary),+).trim_ascii(),
                        },
                    )*],
                    permission: $crate::amaquet::command::spec::Permission::$permission,
                    on: &[$(stringify!($on)),*],
                };

            fn read(
                object: &$crate::amaquet::json::IndexedObject<'a>,
                limits: &$crate::amaquet::command::argument::ArgumentLimits,
            ) -> Result<Self, $crate::amaquet::command::error::RequestError> {
                let specs = <Self as $crate::amaquet::command::table::Arguments<'a>>::SPEC;
                let _fields = $crate::amaquet::command::fields::Fields::of(
                    object.fields(), specs.arguments, limits,
                );
                Ok(Self {
                    $($argument: $crate::amaquet::command::table::argument!(
                        _fields, $mode $argument: $type $(= $default)?
                    ),)*
                })
            }

            fn for_each_name(&self, _visit: &mut dyn FnMut(&str)) {
                $($crate::amaquet::command::argument::Names::for_each_name(&self.$on, _visit);)*
            }
        }
    )*};
}

pub(super) use {argument, argument_type, commands, is_required};
