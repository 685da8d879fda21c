//! Consumers of all protocols.

family! { Consumers:
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match *self {}
    }
}
