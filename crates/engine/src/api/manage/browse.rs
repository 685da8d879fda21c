//! Peeking at messages, and redrive.

family! { Browse:
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match *self {}
    }
}
