//! Parts of a queue that are allocated on first use, so that an empty queue is small.

use core::fmt::Debug;
use core::ops::{Deref, DerefMut};

use ahash::RandomState;
use tanda_base::collections::ShrinkIfSparse;

/// A box that is allocated by the first mutable access. Until then it reads as an empty value.
#[derive(Debug)]
pub(crate) struct Lazy<T: LazyPart> {
    value: Option<Box<T>>,
    pub(crate) args: T::Args,
}

/// A type that can be kept in a [`Lazy`]; implemented with [`part!`].
pub(crate) trait LazyPart: 'static {
    /// The arguments of the constructor.
    type Args: Copy + Debug + Default;

    fn create(args: Self::Args) -> Self;

    /// The value that all unallocated parts share. It was created with the default arguments.
    fn empty() -> &'static Self;
}

/// Implements [`LazyPart`] with `Default`, or with a constructor that takes a hasher or other
/// arguments.
macro_rules! part {
    ($part:ty) => {
        part!($part, (), |()| <$part>::default());
    };
    ($part:ty, $with_hasher:expr) => {
        part!($part, $crate::state::lazy::Seed, |seed| $with_hasher(
            seed.hasher()
        ));
    };
    ($part:ty, $args:ty, |$name:pat_param| $create:expr) => {
        impl $crate::state::lazy::LazyPart for $part {
            type Args = $args;

            fn create($name: $args) -> Self {
                $create
            }

            #[inline]
            fn empty() -> &'static Self {
                use std::sync::LazyLock;
                static EMPTY: LazyLock<$part> = LazyLock::new(|| {
                    <$part as $crate::state::lazy::LazyPart>::create(<$args>::default())
                });
                &EMPTY
            }
        }
    };
}
pub(crate) use part;

/// The key of a hasher, at a quarter of the hasher's size.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Seed(u64);

impl Seed {
    pub(crate) fn of(hasher: &RandomState) -> Self {
        Self(hasher.hash_one(0_u8))
    }

    pub(crate) const fn hasher(self) -> RandomState {
        let key = self.0;
        RandomState::with_seeds(key, key.rotate_left(16), key.rotate_left(32), !key)
    }
}

impl<T: LazyPart> Lazy<T> {
    pub(crate) const fn new(args: T::Args) -> Self {
        Self { value: None, args }
    }

    /// Mutable access that does not allocate.
    #[inline]
    pub(crate) fn allocated_mut(&mut self) -> Option<&mut T> {
        self.value.as_deref_mut()
    }

    /// Whether the part may be in use. Cheaper than asking the empty value.
    #[inline]
    pub(crate) const fn is_allocated(&self) -> bool {
        self.value.is_some()
    }

    /// Frees the part if it behaves like a new one.
    pub(crate) fn free_if(&mut self, is_unused: impl FnOnce(&T) -> bool) {
        self.value.take_if(|it| is_unused(it));
    }

    /// The size of the box plus the memory that its value owns; 0 while it is not allocated.
    #[inline]
    pub(crate) fn bytes_with(&self, owned: impl FnOnce(&T) -> usize) -> usize {
        let value = self.value.as_deref();
        value.map_or(0, |it| size_of::<T>() + owned(it))
    }

    #[cold]
    fn allocate(args: T::Args) -> Box<T> {
        Box::new(T::create(args))
    }
}

impl<T: LazyPart<Args = ()>> Default for Lazy<T> {
    fn default() -> Self {
        Self::new(())
    }
}

impl<T: LazyPart + ShrinkIfSparse> ShrinkIfSparse for Lazy<T> {
    fn shrink_if_sparse(&mut self) {
        if let Some(it) = self.allocated_mut() {
            it.shrink_if_sparse();
        }
    }
}

impl<T: LazyPart> Deref for Lazy<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        self.value.as_deref().unwrap_or_else(|| T::empty())
    }
}

impl<T: LazyPart> DerefMut for Lazy<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        let args = &self.args;
        self.value.get_or_insert_with(|| Self::allocate(*args))
    }
}
