//! Policies and other parameters.

family! { Policy:
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match *self {}
    }
}
