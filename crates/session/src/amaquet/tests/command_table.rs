//! Tanda's own dialect gets only fixes, so its commands must stay as released.

use tanda_wire::amaquet::command::{COMMANDS, Spec};

/// The names, types and permission of a command. Descriptions may change.
fn signature(spec: &Spec) -> String {
    let (permission, on) = (spec.permission.letter(), spec.on.join(" "));
    let mut text = format!("{} {permission}({on})\n", spec.name);
    for argument in spec.arguments {
        let (name, kind) = (argument.name, argument.value_type.name());
        let mark = if argument.required { "" } else { "?" };
        text += &format!("  {name}{mark}: {kind}\n");
    }
    for field in spec.result {
        text += &format!("  -> {}: {}\n", field.name, field.value_type.name());
    }
    text
}

#[test]
fn the_commands_of_tandas_dialect_are_frozen() {
    let table: String = COMMANDS.iter().map(signature).collect();
    let released = include_str!("command_table.txt");
    let advice = "Tanda's dialect is frozen: add features to the published dialect";
    for (line, expected) in table.lines().zip(released.lines()) {
        assert_eq!(line, expected, "{advice}");
    }
    assert_eq!(table, released, "{advice}");
}
