//! The tables of opcodes and error codes.

use tanda_wire::amaquet::{ErrorCode, Opcode};

#[test]
fn numbers_are_those_of_the_specification() {
    let numbers: Vec<u16> = Opcode::ALL.iter().map(|it| it.to_wire()).collect();
    assert_eq!(numbers, [1, 2, 3, 4, 5, 6]);
    for number in 0..=u16::MAX {
        let opcode = Opcode::from_wire(number);
        assert_eq!(opcode.to_wire(), number);
        let is_unknown = matches!(opcode, Opcode::Unknown(_));
        assert_eq!(is_unknown, !(1..=6).contains(&number));
    }
}

#[test]
fn error_code_names_round_trip() {
    assert_eq!(ErrorCode::ALL.len(), 17);
    for code in ErrorCode::ALL {
        assert_eq!(ErrorCode::from_name(code.name()), Some(*code));
    }
    assert_eq!(ErrorCode::from_name("bad_request"), None);
}
