//! Reading a command's arguments. An absent argument has its zero value.

use std::time::Duration;

use data_encoding::BASE64;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tanda_client::{ConnectionState, ReconnectPolicy, Tls};

use crate::emit;
use crate::failure::Failure;

#[derive(Clone, Copy)]
pub(crate) struct Arguments<'a>(pub(crate) &'a Value);

impl<'a> Arguments<'a> {
    pub(crate) fn get(self, name: &str) -> Self {
        Self(self.0.get(name).unwrap_or(&Value::Null))
    }

    pub(crate) fn optional_text(self, name: &str) -> Option<&'a str> {
        self.get(name).0.as_str()
    }

    pub(crate) fn text(self, name: &str) -> &'a str {
        self.optional_text(name).unwrap_or_default()
    }

    pub(crate) fn number<T: TryFrom<u64>>(self, name: &str) -> Option<T> {
        self.get(name).0.as_u64()?.try_into().ok()
    }

    /// Like `number`, but fails if the type cannot hold the argument.
    pub(crate) fn checked<T: DeserializeOwned>(self, name: &str) -> Result<Option<T>, Failure> {
        serde_json::from_value(self.get(name).0.clone()).map_err(Failure::other)
    }

    pub(crate) fn duration(self, name: &str) -> Option<Duration> {
        self.number(name).map(Duration::from_millis)
    }

    pub(crate) fn flag(self, name: &str) -> bool {
        self.get(name).0 == true
    }

    pub(crate) fn disabled(self, name: &str) -> bool {
        !self.enabled(name)
    }

    /// A flag that defaults to true.
    pub(crate) fn enabled(self, name: &str) -> bool {
        self.get(name).0 != false
    }

    pub(crate) fn bytes(self, name: &str) -> Result<Vec<u8>, Failure> {
        let decoded = BASE64.decode(self.text(name).as_bytes());
        decoded.map_err(Failure::other)
    }

    pub(crate) fn list(self, name: &str) -> impl Iterator<Item = Self> + use<'a> {
        self.get(name).0.as_array().into_iter().flatten().map(Self)
    }

    pub(crate) fn texts(self, name: &str) -> Vec<&'a str> {
        self.list(name).filter_map(|it| it.0.as_str()).collect()
    }

    /// The value that `choices` has for the argument's text.
    pub(crate) fn choice<T: Copy>(self, name: &str, choices: &[(&str, T)]) -> Option<T> {
        let found = choices.iter().find(|(text, _)| *text == self.text(name));
        found.map(|(_, value)| *value)
    }

    pub(crate) fn tls(self) -> Result<Option<Tls>, Failure> {
        let paths = self.get("tls");
        if paths.0.is_null() {
            return Ok(None);
        }
        let read = |name| std::fs::read(paths.text(name)).map_err(Failure::other);
        let mut builder = Tls::builder().ca_pem(read("ca")?);
        if paths.optional_text("cert").is_some() {
            builder = builder.identity_pem(read("cert")?, read("key")?);
        }
        builder.build().map(Some).map_err(Failure::other)
    }

    pub(crate) fn reconnect(self) -> ReconnectPolicy {
        let options = self.get("reconnect");
        match ["initial_ms", "max_ms", "wait_ms"].map(|name| options.duration(name)) {
            [Some(initial), Some(max), Some(wait)] => ReconnectPolicy::default()
                .delays(initial, max)
                .request_wait(wait),
            _ if self.enabled("reconnect") => ReconnectPolicy::default(),
            _ => ReconnectPolicy::never(),
        }
    }

    pub(crate) fn state_listener(self) -> impl Fn(ConnectionState) + use<> {
        let client = self.text("client").to_owned();
        move |state| {
            let state = format!("{state:?}").to_lowercase();
            emit(&json!({ "event": "state", "client": client, "state": state }));
        }
    }
}

/// Calls a builder's method if the argument is present.
pub(crate) trait With: Sized {
    fn with<T>(self, argument: Option<T>, method: impl FnOnce(Self, T) -> Self) -> Self {
        match argument {
            Some(argument) => method(self, argument),
            None => self,
        }
    }

    fn when(self, flag: bool, method: impl FnOnce(Self) -> Self) -> Self {
        if flag { method(self) } else { self }
    }
}

impl<B> With for B {}
