//! Aborts the process when an essential thread panics.

/// Runs `body` and aborts if it panics. A broker with a broken invariant must not keep serving, and
/// one without its shard thread would hang. Confirmed data is on disk.
pub(super) fn abort_on_panic(thread: &str, body: impl FnOnce()) {
    struct Abort<'a>(&'a str);

    impl Drop for Abort<'_> {
        fn drop(&mut self) {
            if std::thread::panicking() {
                tracing::error!(
                    thread = self.0,
                    "bug: the thread panicked, so the broker is stopping; confirmed messages \
                     are safe"
                );
                crate::logging::flush();
                std::process::abort();
            }
        }
    }

    let _abort = Abort(thread);
    body();
}
