//! Keeps all log targets below `tanda_server`, which is the name that log filters know.

/// Like the macro of `tracing` that the first argument names. The target is the caller's module
/// path, with `tanda_server` in place of its crate.
#[macro_export]
macro_rules! log {
    ($level:ident, $($event:tt)+) => {{
        static TARGET: $crate::logging::LogTarget = $crate::logging::LogTarget::of(module_path!());
        ::tracing::$level!(target: TARGET.as_str(), $($event)+)
    }};
}

/// A target that is built at compile time, as `tracing` requires.
#[derive(Debug)]
pub struct LogTarget([u8; 64]);

impl LogTarget {
    /// Replaces the crate in `module_path`. A path that is too long fails to compile.
    pub const fn of(module_path: &str) -> Self {
        const CRATE: &[u8] = b"tanda_server";
        let mut modules = module_path.as_bytes();
        while let [b'a'..=b'z' | b'_', rest @ ..] = modules {
            modules = rest;
        }
        let mut padded = [b' '; _];
        let (head, tail) = padded.split_at_mut(CRATE.len());
        head.copy_from_slice(CRATE);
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

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_crate_is_replaced() {
        let target = super::LogTarget::of("tanda_runtime::shard::relay");
        assert_eq!(target.as_str(), "tanda_server::shard::relay");
    }
}
