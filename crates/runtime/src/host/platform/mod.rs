//! The calls that only Linux has. Other Unix systems use `portable`, which is also tested on Linux.
//!
//! Syncs need no variant: the standard library's `sync_data` and `sync_all` are `F_FULLFSYNC` on
//! macOS.

#[cfg(target_os = "linux")]
mod cgroup;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
pub(crate) mod portable;
#[cfg(target_os = "linux")]
mod program_pages;
mod tcp_info;

#[cfg(target_os = "linux")]
use linux as system;
#[cfg(not(target_os = "linux"))]
use portable as system;
pub use system::{
    abstract_address, allow_huge_pages, allows_huge_pages, anonymous_bytes, file_system_name,
    is_copied_on_write, memory_bytes, resident_bytes, unmap_program_pages,
};
pub(crate) use system::{
    allocate, boot, limit_tcp_backoff, map_huge_page, open_direct, open_files_ceiling,
    overwrite_in_place, read_resident,
};
pub use tcp_info::{TcpInfo, tcp_info};
