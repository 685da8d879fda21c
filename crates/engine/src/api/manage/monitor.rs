//! Statistics of queues and of the broker.

family! { Monitor:
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match *self {}
    }
}
