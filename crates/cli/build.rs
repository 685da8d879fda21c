//! Links GCC's libraries statically, so that the binary runs where that compiler is missing.

use std::{env, error::Error, fs, path::Path};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    if !env::var("TARGET")?.ends_with("-linux-gnu") {
        return Ok(());
    }
    // Luau and `std` ask for the shared libraries. The linker finds these scripts first.
    let folder = env::var("OUT_DIR")?;
    for (shared, archive) in [
        ("libstdc++.so", "libstdc++.a"),
        ("libgcc_s.so", "libgcc_eh.a"),
    ] {
        let script = format!("INPUT(-l:{archive} -lgcc)");
        fs::write(Path::new(&folder).join(shared), script)?;
    }
    println!("cargo::rustc-link-search=native={folder}");
    Ok(())
}
