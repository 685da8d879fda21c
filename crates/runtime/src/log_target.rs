//! Keeps all log targets below `tanda_server`, which is the name that log filters know.

/// Like the macro of `tracing` that the first argument names. The target is the caller's module
/// path, with `tanda_server` in place of its crate, and without the folders that only
/// group modules.
#[macro_export]
macro_rules! log {
    ($level:ident, $($event:tt)+) => {{
        static TARGET: $crate::log_target::LogTarget =
            $crate::log_target::LogTarget::of(module_path!());
        ::tracing::$level!(target: TARGET.as_str(), $($event)+)
    }};
}

/// A target that is built at compile time, as `tracing` requires.
#[derive(Debug)]
pub struct LogTarget([u8; 64]);

impl LogTarget {
    /// The target of the module at `module_path`. A path that is too long fails to compile.
    pub const fn of(module_path: &str) -> Self {
        let (prefix, modules) = split(module_path.as_bytes());
        let mut padded = [b' '; _];
        let (head, tail) = padded.split_at_mut(prefix.len());
        head.copy_from_slice(prefix.as_bytes());
        tail.split_at_mut(modules.len()).0.copy_from_slice(modules);
        Self(padded)
    }

    /// The target.
    pub const fn as_str(&self) -> &str {
        match str::from_utf8(self.0.trim_ascii_end()) {
            Ok(target) => target,
            Err(_) => "",
        }
    }
}

/// The target's prefix, and the part of `path` that follows it.
const fn split(mut path: &[u8]) -> (&'static str, &[u8]) {
    let mut aliases = ALIASES;
    while let [(module, prefix), others @ ..] = aliases {
        if let Some(rest) = strip_module(path, module.as_bytes()) {
            return (prefix, rest);
        }
        aliases = others;
    }
    while let [b'a'..=b'z' | b'_', rest @ ..] = path {
        path = rest;
    }
    ("tanda_server", path)
}

/// `strip_prefix` for whole path segments, at compile time.
const fn strip_module<'a>(path: &'a [u8], module: &[u8]) -> Option<&'a [u8]> {
    match (path, module) {
        ([] | [b':', ..], []) => Some(path),
        ([a, path @ ..], [b, module @ ..]) if *a == *b => strip_module(path, module),
        _ => None,
    }
}

/// Modules whose targets differ from their paths. Users filter on targets, so a module that logs
/// needs an entry when it moves.
const ALIASES: &[(&str, &str)] = &[
    ("tanda_runtime::credentials", "tanda_server::users"),
    ("tanda_runtime::host", "tanda_server"),
    ("tanda_runtime::login", "tanda_server"),
    ("tanda_runtime::recovery", "tanda_server"),
    ("tanda_runtime::shard::script", "tanda_server::script"),
    ("tanda_runtime::storage", "tanda_server"),
];

#[cfg(test)]
mod tests {
    #[test]
    fn the_crate_and_aliased_modules_are_replaced() {
        for (path, expected) in [
            ("tanda_runtime::shard::relay", "shard::relay"),
            ("tanda_runtime::shard::script", "script"),
            ("tanda_runtime::shard::scripts", "shard::scripts"),
            ("tanda_runtime::login::users::seed", "users::seed"),
            ("tanda_runtime::credentials::pattern", "users::pattern"),
            ("tanda_management::login", "login"),
        ] {
            let target = super::LogTarget::of(path);
            assert_eq!(target.as_str(), format!("tanda_server::{expected}"));
        }
    }
}
