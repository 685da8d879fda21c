//! The state shared by all handles: names, files, faults and the random source for crashes.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use super::faults::{Fault, Faults};
use super::inode::Inode;
use crate::disk::DiskCall;

pub(super) struct State {
    random: Random,
    inodes: BTreeMap<u64, Inode>,
    next_inode: u64,
    names: Names,
    synced_names: Names,
    /// Not synced, in order.
    name_changes: Vec<NameChange>,
    pub(super) faults: Faults,
    pub(super) capacity: Option<u64>,
    pub(super) is_lying: bool,
    pub(super) is_resident: fn(u64) -> bool,
    pub(super) files_max: Option<usize>,
    pub(super) bytes_read: u64,
    operations_left: Option<u64>,
    /// Incremented on each crash or kill to invalidate older handles.
    generation: u64,
    is_locked: bool,
}

type Names = BTreeMap<String, u64>;

/// An atomic change to the directory.
enum NameChange {
    Create(String, u64),
    Remove(String),
    Rename {
        from: String,
        to: String,
        inode: u64,
    },
}

impl State {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            random: Random::new(seed),
            inodes: BTreeMap::new(),
            next_inode: 1,
            names: Names::new(),
            synced_names: Names::new(),
            name_changes: Vec::new(),
            faults: Faults::default(),
            capacity: None,
            is_lying: false,
            is_resident: |_| false,
            files_max: None,
            bytes_read: 0,
            operations_left: None,
            generation: 0,
            is_locked: false,
        }
    }

    /// Counts a call and applies its planned fault.
    pub(super) fn begin(&mut self, generation: u64, call: DiskCall) -> io::Result<()> {
        self.begin_sized(generation, call, 0).map(|_| ())
    }

    /// Like `begin`, for a call on `len` bytes. Returns how many bytes it may transfer.
    pub(super) fn begin_sized(
        &mut self,
        generation: u64,
        call: DiskCall,
        len: usize,
    ) -> io::Result<usize> {
        if generation != self.generation {
            return Err(io::Error::other("the process of this handle is gone"));
        }
        match &mut self.operations_left {
            Some(0) => return Err(io::Error::other("the machine is down")),
            Some(left) => *left -= 1,
            None => {}
        }
        match self.faults.count(call) {
            Some(Fault::Fail(kind)) => Err(kind.into()),
            Some(Fault::Short(max)) => Ok(len.min(max.max(1))),
            None => Ok(len),
        }
    }

    pub(super) const fn crash_after(&mut self, operations: u64) {
        self.operations_left = Some(operations);
    }

    pub(super) fn is_down(&self) -> bool {
        self.operations_left == Some(0)
    }

    /// Whether a call on a handle of this generation reaches the disk.
    pub(super) fn is_working(&self, generation: u64) -> bool {
        generation == self.generation && !self.is_down()
    }

    pub(super) fn begin_generation(&mut self) -> u64 {
        self.generation += 1;
        self.operations_left = None;
        self.is_locked = false;
        self.faults.forget_planned();
        self.generation
    }

    /// Power loss.
    pub(super) fn lose_unsynced(&mut self) {
        for change in std::mem::take(&mut self.name_changes) {
            if self.random.one_in(2) {
                change.apply(&mut self.synced_names);
            }
        }
        self.names.clone_from(&self.synced_names);
        for inode in self.inodes.values_mut() {
            inode.lose_unsynced(&mut self.random);
        }
        self.drop_nameless();
    }

    pub(super) fn lock(&mut self) -> io::Result<()> {
        if self.is_locked {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.is_locked = true;
        Ok(())
    }

    pub(super) const fn unlock(&mut self, generation: u64) {
        if generation == self.generation {
            self.is_locked = false;
        }
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.names.keys().cloned().collect()
    }

    pub(super) fn create(&mut self, name: &str) -> io::Result<u64> {
        if self.names.contains_key(name) {
            return Err(ErrorKind::AlreadyExists.into());
        }
        let inode = self.new_inode(Inode::default());
        self.change(NameChange::Create(name.to_owned(), inode));
        Ok(inode)
    }

    pub(super) fn find(&self, name: &str) -> io::Result<u64> {
        let inode = self.names.get(name).copied();
        inode.ok_or_else(|| ErrorKind::NotFound.into())
    }

    pub(super) fn remove(&mut self, name: &str) -> io::Result<()> {
        self.find(name)?;
        self.change(NameChange::Remove(name.to_owned()));
        Ok(())
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let inode = self.find(from)?;
        self.change(NameChange::Rename {
            from: from.to_owned(),
            to: to.to_owned(),
            inode,
        });
        Ok(())
    }

    pub(super) fn sync_dir(&mut self) {
        if self.is_lying {
            return;
        }
        self.name_changes.clear();
        self.synced_names.clone_from(&self.names);
    }

    pub(super) fn inode(&mut self, inode: u64) -> io::Result<&mut Inode> {
        let found = self.inodes.get_mut(&inode);
        found.ok_or_else(|| ErrorKind::NotFound.into())
    }

    /// Checks that the file may grow to `end`.
    pub(super) fn reserve(&mut self, inode: u64, end: u64) -> io::Result<()> {
        let growth = end.saturating_sub(self.inode(inode)?.len_bytes());
        match self.free_bytes() {
            Some(free) if growth > free => Err(ErrorKind::StorageFull.into()),
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn free_bytes(&self) -> Option<u64> {
        self.capacity
            .map(|capacity| capacity.saturating_sub(self.used_bytes()))
    }

    /// Excludes unlinked files, even if they are still open.
    pub(super) fn used_bytes(&self) -> u64 {
        self.names
            .values()
            .filter_map(|inode| self.inodes.get(inode))
            .map(Inode::len_bytes)
            .sum()
    }

    pub(super) fn content(&self, name: &str) -> Option<Vec<u8>> {
        let inode = self.inodes.get(self.names.get(name)?)?;
        Some(inode.content())
    }

    pub(super) fn set_content(&mut self, name: &str, content: &[u8]) {
        let inode = self.new_inode(Inode::synced(content));
        self.names.insert(name.to_owned(), inode);
        self.synced_names.insert(name.to_owned(), inode);
    }

    pub(super) fn damage(&mut self, name: &str, offset: usize) {
        let inode = self.names.get(name);
        if let Some(inode) = inode.and_then(|inode| self.inodes.get_mut(inode)) {
            inode.damage(offset);
        }
    }

    pub(super) fn rot(&mut self, name: &str, offset: usize) {
        let inode = self.names.get(name);
        if let Some(inode) = inode.and_then(|inode| self.inodes.get_mut(inode)) {
            inode.rot(offset);
        }
    }

    pub(super) fn mend(&mut self) {
        for inode in self.inodes.values_mut() {
            inode.mend();
        }
    }

    fn new_inode(&mut self, content: Inode) -> u64 {
        let inode = self.next_inode;
        self.next_inode += 1;
        self.inodes.insert(inode, content);
        inode
    }

    fn change(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.name_changes.push(change);
    }

    fn drop_nameless(&mut self) {
        let named: Vec<u64> = self.names.values().copied().collect();
        self.inodes.retain(|inode, _| named.contains(inode));
    }
}

impl NameChange {
    fn apply(&self, names: &mut Names) {
        match self {
            Self::Create(name, inode) => {
                names.insert(name.clone(), *inode);
            }
            Self::Remove(name) => {
                names.remove(name);
            }
            Self::Rename { from, to, inode } => {
                names.remove(from);
                names.insert(to.clone(), *inode);
            }
        }
    }
}

/// The disk's random source: SplitMix64 (public domain algorithm by S. Vigna).
pub(super) struct Random(SplitMix64);

impl Random {
    pub(super) fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    /// A number below `bound`, which is small.
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }

    pub(super) fn one_in(&mut self, of: u64) -> bool {
        self.below(of) == 0
    }
}
