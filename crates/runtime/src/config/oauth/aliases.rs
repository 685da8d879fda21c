//! The syntax of `oauth.scope_aliases`. In its items, a role has `%2C` for `,` and `%3D` for `=`.

use toml::{Table, Value};

/// The roles, and the scopes that each stands for.
pub(crate) fn parse(items: &[String]) -> impl Iterator<Item = (String, &str)> {
    let unescape = |role: &str| role.replace("%2C", ",").replace("%3D", "=");
    super::pairs(items).map(move |(role, scopes)| (unescape(role), scopes))
}

/// Converts the file's table of aliases to items.
pub(crate) fn items_of(table: &Table) -> Result<Vec<Value>, String> {
    let items = table.iter().map(|(role, scopes)| {
        let scopes = scopes.as_str().ok_or_else(|| {
            format!(
                "oauth.scope_aliases.{role} = {}: expected \"SCOPE SCOPE\"; quote a role that \
                 contains a dot",
                scopes.type_str()
            )
        })?;
        let item = format!("{}={scopes}", role.replace('=', "%3D"));
        Ok(Value::String(item.replace(',', "%2C")))
    });
    items.collect()
}
