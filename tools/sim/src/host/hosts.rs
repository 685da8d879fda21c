//! The machines of a run.

use core::ops::{Index, IndexMut};

use tanda_model::Millis;

use super::{CONNS_PER_HOST, Conn, Host};
use crate::Canary;

/// One host, or those of a cluster. A connection's number identifies its host.
pub(crate) struct Hosts {
    all: Vec<Host>,
    /// The host that gets HTTP requests and takes backups.
    pub(crate) operated_index: usize,
}

impl Hosts {
    pub(crate) fn new(seed: u64, count: usize, canary: Canary) -> Self {
        let all = (0..count).map(|index| Host::new(seed, index, canary));
        Self {
            all: all.collect(),
            operated_index: 0,
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Host> + Clone {
        self.all.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Host> {
        self.all.iter_mut()
    }

    pub(crate) fn operated(&self) -> &Host {
        &self[self.operated_index]
    }

    pub(crate) fn operated_mut(&mut self) -> &mut Host {
        let index = self.operated_index;
        &mut self[index]
    }

    /// The host that accepted a connection.
    pub(crate) fn of_conn(&mut self, number: u64) -> &mut Host {
        &mut self[index_of(number)]
    }

    pub(crate) fn conn(&self, number: u64) -> Option<&Conn> {
        self.all.get(index_of(number))?.conns.get(&number)
    }

    pub(crate) fn conn_mut(&mut self, number: u64) -> Option<&mut Conn> {
        self.of_conn(number).conns.get_mut(&number)
    }

    pub(crate) fn conns(&self) -> impl Iterator<Item = (&u64, &Conn)> {
        self.all.iter().flat_map(|host| &host.conns)
    }

    pub(crate) fn conns_mut(&mut self) -> impl Iterator<Item = (&u64, &mut Conn)> {
        self.all.iter_mut().flat_map(|host| &mut host.conns)
    }

    pub(crate) fn conn_numbers(&self) -> Vec<u64> {
        self.conns().map(|(number, _)| *number).collect()
    }

    /// The next deadline of an engine or a session.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.all.iter().filter_map(Host::next_deadline).min()
    }
}

fn index_of(conn: u64) -> usize {
    usize::try_from(conn / CONNS_PER_HOST).unwrap_or(usize::MAX)
}

#[expect(
    clippy::indexing_slicing,
    reason = "a wrong index is a bug in the simulator"
)]
impl Index<usize> for Hosts {
    type Output = Host;

    fn index(&self, index: usize) -> &Host {
        &self.all[index]
    }
}

#[expect(
    clippy::indexing_slicing,
    reason = "a wrong index is a bug in the simulator"
)]
impl IndexMut<usize> for Hosts {
    fn index_mut(&mut self, index: usize) -> &mut Host {
        &mut self.all[index]
    }
}
