//! A binding, as the state and the records hold it.

use serde::{Deserialize, Serialize};
use tanda_wire::amqp::Table;

use crate::QueueId;
use crate::ids::ExchangeId;
use crate::topology::args;

/// A binding's destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Target {
    /// A queue.
    Queue(QueueId),
    /// An exchange in the same virtual host.
    Exchange(ExchangeId),
}

/// A binding of one exchange.
///
/// Bindings that differ only in the encoding of their arguments are equivalent. An existing log can
/// hold several of those, and its records tell them apart by `args`, so that field counts for
/// equality too. A client never creates a second one, and unbinds all of them at once.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Binding {
    /// The destination.
    pub target: Target,
    /// The binding key.
    pub key: Box<str>,
    /// [`args::normal`] of `args`. Declared first so that equivalent bindings sort adjacently.
    #[serde(with = "tanda_base::as_bytes")]
    normal_args: Box<[u8]>,
    /// In the order of [`args::canonical`].
    #[serde(with = "tanda_base::as_bytes")]
    pub args: Box<[u8]>,
    /// In an `x-consistent-hash` exchange the hash of the destination's name, so that a queue keeps
    /// its messages when it is declared again; otherwise 0.
    pub seed: u64,
}

impl Binding {
    /// Creates a binding without a seed.
    pub fn new(target: Target, key: Box<str>, args: Box<[u8]>) -> Self {
        Self {
            target,
            key,
            normal_args: args::normal(Table::new(&args).unwrap_or_default()),
            args,
            seed: 0,
        }
    }

    /// Sets [`Self::seed`].
    pub fn with_seed(self, seed: u64) -> Self {
        Self { seed, ..self }
    }

    /// The lower bound of all bindings to `target`.
    pub fn first_to(target: Target) -> Self {
        Self::new(target, "".into(), [].into())
    }

    /// The lower bound of the bindings that are equivalent to this one.
    pub fn first_equivalent(&self) -> Self {
        Self {
            args: [].into(),
            seed: 0,
            ..self.clone()
        }
    }

    /// Whether the bindings differ at most in their seeds and in the encoding of their arguments.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        (self.target, &self.key, &self.normal_args)
            == (other.target, &other.key, &other.normal_args)
    }

    /// Approximate memory usage, including the per-word or per-argument index entries.
    pub fn memory_bytes(&self) -> usize {
        let words = self.key.split('.').count();
        let arguments = Table::new(&self.args).unwrap_or_default().iter().count();
        let copies = 2 * (self.key.len() + self.normal_args.len()) + self.args.len();
        96 + 160 * (words + arguments) + copies
    }
}
