//! Exchanges and routes.

family! { Routing:
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match *self {}
    }
}
