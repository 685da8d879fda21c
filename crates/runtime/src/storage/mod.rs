//! Files: the real disk, the data directory, and the files that hold secrets.

pub mod data_dir;
pub mod disk;
pub mod misplaced;
pub mod read_only_disk;
pub mod secret_file;
pub mod volume;
