//! Holds a script's errors until the publish reply that they precede.

use tanda_engine::ScriptErrors;

#[derive(Debug, Default)]
pub(crate) struct PendingScriptErrors(Option<(u32, ScriptErrors)>);

impl PendingScriptErrors {
    pub(crate) fn set(&mut self, token: u32, errors: ScriptErrors) {
        self.0 = Some((token, errors));
    }

    /// The errors of the publish `token`; empty if it has none.
    pub(crate) fn take(&mut self, token: u32) -> ScriptErrors {
        let taken = self.0.take_if(|(of, _)| *of == token);
        taken.map(|(_, errors)| errors).unwrap_or_default()
    }
}
