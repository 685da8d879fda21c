//! Holds the texts for rejected messages until the publish reply that they precede.

use tanda_model::Reasons;

#[derive(Debug, Default)]
pub(crate) struct PendingReasons(Option<(u32, Reasons)>);

impl PendingReasons {
    pub(crate) fn set(&mut self, token: u32, reasons: Reasons) {
        self.0 = Some((token, reasons));
    }

    /// The texts of the publish `token`; empty if it has none.
    pub(crate) fn take(&mut self, token: u32) -> Reasons {
        let taken = self.0.take_if(|(of, _)| *of == token);
        taken.map(|(_, reasons)| reasons).unwrap_or_default()
    }
}
