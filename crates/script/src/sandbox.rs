//! A Lua state with no access to the host system.
//!
//! Libraries and globals are read-only once a script is loaded. There is no `os`, `io`, `debug`,
//! `require`, `loadstring` or `getfenv`, and bytecode is rejected. A script's top-level locals live
//! as long as its state, which may be dropped after any call; see `docs/reference/scripts.md`.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, sync::Arc};

use mlua::{
    Function, Lua, LuaOptions, LuaString, StdLib, Table, VmState,
    chunk::{Chunk, ChunkMode, Compiler},
    state::{GcIncParams, GcMode},
};

use crate::{deadline::Deadline, limits::Limits};

/// Runtime configuration as scripts see it.
pub type Runtime = Arc<BTreeMap<String, String>>;

/// The current configuration for `fila.get`, shared by all states of a host.
pub(crate) type RuntimeCell = Rc<RefCell<Runtime>>;

const SANDBOX: &str = include_str!("lua/sandbox.lua");
/// Upper bound of the GC goal: heap size as a percentage of live data.
const GOAL_PERCENT_MAX: i32 = 400;
/// Builtins whose running time grows with the length of their string argument.
const LINEAR_TIME_BUILTINS: [&str; 3] = ["string.sub", "tonumber", "string.byte"];
const RETURNED: &str = include_str!("lua/returned.lua");

/// A sandboxed Lua state with the helpers that every hook needs.
#[derive(Debug)]
pub(crate) struct Sandbox {
    pub(crate) lua: Lua,
    pub(crate) deadline: Rc<Deadline>,
    /// Formats a value for an error message.
    pub(crate) describe: Function,
    /// Returns the heap size in KiB.
    count: Function,
    limit_bytes: usize,
}

impl Sandbox {
    /// Creates a sandbox without a script. Its limits apply immediately.
    pub(crate) fn open(limits: &Limits, runtime: &RuntimeCell) -> mlua::Result<Self> {
        let libraries = StdLib::COROUTINE
            | StdLib::TABLE
            | StdLib::STRING
            | StdLib::UTF8
            | StdLib::BIT
            | StdLib::MATH
            | StdLib::BUFFER;
        // No callback panics on purpose, and this option keeps Luau's native `pcall`.
        let lua = Lua::new_with(libraries, LuaOptions::new().catch_rust_panics(true))?;
        let count: Function = lua.globals().raw_get("gcinfo")?;
        let runtime = Rc::clone(runtime);
        let read = lua.create_function(move |lua, key: LuaString| {
            let runtime = runtime.borrow();
            let value = key.to_str().ok().and_then(|key| runtime.get(&*key));
            value.map(|value| lua.create_string(value)).transpose()
        })?;
        builtin_chunk(&lua, "sandbox", SANDBOX).call::<()>(read)?;
        lua.sandbox(true)?;
        let describe = builtin_chunk(&lua, "returned", RETURNED).call(())?;
        let deadline = Rc::new(Deadline::new(limits.time));
        let interrupt_deadline = Rc::clone(&deadline);
        lua.set_interrupt(move |_| {
            if interrupt_deadline.may_continue() {
                Ok(VmState::Continue)
            } else {
                Err(out_of_time())
            }
        });
        // An empty state allocates a page per size class, about 0.6 MiB.
        lua.set_memory_limit(lua.used_memory() + limits.memory_bytes)?;
        Ok(Self {
            lua,
            deadline,
            describe,
            count,
            limit_bytes: limits.memory_bytes,
        })
    }

    /// Tunes the GC after loading. Garbage may use a quarter of the limit, which keeps collection
    /// cheap and leaves most memory to the script.
    pub(crate) fn tune(&self) -> mlua::Result<()> {
        let live_bytes = 1024 * self.count.call::<usize>(())?.max(1);
        let goal_percent = 100 + 25 * self.limit_bytes / live_bytes;
        let goal_percent = i32::try_from(goal_percent).unwrap_or(GOAL_PERCENT_MAX);
        let params = GcIncParams::default()
            .goal(goal_percent.min(GOAL_PERCENT_MAX))
            .step_multiplier(200)
            .step_size(1);
        self.lua.gc_set_mode(GcMode::Incremental(params));
        Ok(())
    }

    /// Loads and runs a script, then makes its globals read-only.
    pub(crate) fn load(&self, name: &str, source: &str) -> mlua::Result<Table> {
        self.deadline.start();
        let chunk = self.lua.load(source);
        let chunk = chunk.set_name(format!("={name}"));
        // As fast builtins, these would be called without an interrupt check.
        let compiler = Compiler::new().set_disabled_builtins(LINEAR_TIME_BUILTINS);
        let chunk = chunk.set_compiler(compiler);
        chunk.set_mode(ChunkMode::Text).exec()?;
        let globals = self.lua.globals();
        globals.set_readonly(true);
        Ok(globals)
    }
}

/// Loads one of this crate's own Lua chunks.
pub(crate) fn builtin_chunk(lua: &Lua, name: &str, source: &'static str) -> Chunk<'static> {
    lua.load(source)
        .set_name(format!("=[{name}]"))
        .set_mode(ChunkMode::Text)
        .set_compiler(Compiler::new().set_optimization_level(2))
}

#[cold]
fn out_of_time() -> mlua::Error {
    mlua::Error::RuntimeError("out of time".to_owned())
}
