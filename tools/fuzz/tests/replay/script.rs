//! An input as a sequence of decisions.

use tanda_fuzz::script::Script;

#[test]
fn a_script_ends_in_zeros() {
    let mut script = Script::new(&[7, 0, 5, 2, 8, 9, 1]);
    assert_eq!(script.pick(4), 3);
    assert_eq!(script.u16(), 5);
    assert_eq!(script.short(), [8, 9]);
    assert!(!script.is_empty());
    assert_eq!(script.u32(), 1 << 24);
    assert!(script.is_empty());
    assert_eq!((script.pick(3), script.byte(), script.pick(0)), (0, 0, 0));
    assert_eq!(script.short(), [0_u8; 0]);
}
