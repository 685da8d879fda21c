//! The check of linearizability.

use crate::invariants::linearizable::Register;

fn read(register: &mut Register, value: usize) -> bool {
    let start = register.tick();
    register.on_read("key", start, value).is_ok()
}

pub fn a_write_with_an_unknown_outcome_takes_effect_at_most_once() {
    let mut register = Register::default();
    let (unknown, confirmed) = (register.on_write_sent(), register.on_write_sent());
    assert!(read(&mut register, 0));
    register.on_written(confirmed);
    assert!(read(&mut register, confirmed));
    assert!(read(&mut register, unknown));
    assert!(!read(&mut register, confirmed));
}

pub fn only_a_read_that_overlaps_a_write_may_miss_it() {
    let mut register = Register::default();
    let value = register.on_write_sent();
    let start = register.tick();
    register.on_written(value);
    assert_eq!(register.on_read("key", start, 0), Ok(()));
    assert!(!read(&mut register, 0));
}

pub fn a_refused_write_is_never_read() {
    let mut register = Register::default();
    let (before, after) = (register.on_write_sent(), register.on_write_sent());
    assert_eq!(register.on_write_refused("key", before), Ok(()));
    assert!(!read(&mut register, before));
    assert!(read(&mut register, after));
    assert!(register.on_write_refused("key", after).is_err());
}
