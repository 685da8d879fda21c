//! The part of `protobuf-build`'s interface that the build script of `raft-proto` calls.
//!
//! The published crate runs a bundled `protoc`, which it lacks for Apple Silicon and for musl. This
//! one uses a parser that is written in Rust.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

/// Collects the files to compile.
#[derive(Debug, Default)]
pub struct Builder {
    source_dirs: Vec<PathBuf>,
    includes: Vec<PathBuf>,
}

impl Builder {
    /// A builder without files.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the `.proto` files of a directory.
    pub fn search_dir_for_protos(&mut self, dir: &str) -> &mut Self {
        self.source_dirs.push(dir.into());
        self
    }

    /// Adds directories in which imports are looked up.
    pub fn includes(&mut self, dirs: &[String]) -> &mut Self {
        self.includes.extend(dirs.iter().map(PathBuf::from));
        self
    }

    /// Does nothing, because the parser has these files built in.
    pub fn include_google_protos(&mut self) -> &mut Self {
        self
    }

    /// Writes a module for each file, and `mod.rs`, to `$OUT_DIR/protos`.
    ///
    /// # Panics
    /// On any error, which fails the build.
    pub fn generate(&self) {
        let out_dir = env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR for a build script");
        let written = self.write(&Path::new(&out_dir).join("protos"));
        written.expect("cannot generate the Protocol Buffers code");
    }

    fn write(&self, out_dir: &Path) -> io::Result<()> {
        let mut generator = protobuf_codegen_pure::Codegen::new();
        let mut modules = String::new();
        for dir in &self.source_dirs {
            for entry in fs::read_dir(dir)? {
                let name = entry?.file_name();
                if let Some(stem) = name.to_string_lossy().strip_suffix(".proto") {
                    generator.input(dir.join(&name));
                    modules += &format!("pub mod {stem};\n");
                }
            }
        }
        fs::create_dir_all(out_dir)?;
        generator.includes(&self.includes).out_dir(out_dir).run()?;
        fs::write(out_dir.join("mod.rs"), modules)
    }
}
