//! The fallback for Unix systems other than Linux. Each function is documented in `linux`.
#![cfg_attr(
    target_os = "linux",
    expect(unreachable_pub, reason = "only tests use it")
)]
#![cfg_attr(
    not(target_os = "linux"),
    expect(missing_docs, clippy::missing_errors_doc, reason = "see `linux`")
)]

use std::{
    fs::File,
    io,
    os::{fd::BorrowedFd, unix::net::SocketAddr},
    path::Path,
    process::Command,
    time::Duration,
};

use rustix::io::Errno;

/// macOS reports an unlimited hard limit, but refuses a soft limit above its `OPEN_MAX`.
const OPEN_MAX: u64 = 10_240;

pub(crate) const fn open_direct(_path: &Path) -> Option<File> {
    None
}

pub(crate) const fn read_resident(_file: &File, _offset: u64, _into: &mut [u8]) -> bool {
    false
}

/// The caller then writes zeros.
pub(crate) const fn allocate(_file: &File, _len_bytes: u64) -> Result<(), Errno> {
    Err(Errno::NOSYS)
}

pub(crate) const fn overwrite_in_place(_file: &File) {}

pub const fn is_copied_on_write(_path: &Path) -> bool {
    false
}

pub const fn file_system_name(_path: &Path) -> Option<&'static str> {
    None
}

pub fn abstract_address(_name: &[u8]) -> io::Result<SocketAddr> {
    let text = "only Linux has abstract sockets; use a path";
    Err(io::Error::new(io::ErrorKind::Unsupported, text))
}

pub(crate) const fn limit_tcp_backoff(_socket: BorrowedFd<'_>, _max: Duration) {}

pub(crate) fn open_files_ceiling(hard_limit: Option<u64>) -> Option<u64> {
    hard_limit.or(Some(OPEN_MAX))
}

pub(crate) const fn boot() -> Option<tanda_node::Boot> {
    None
}

pub const fn resident_bytes() -> Option<u64> {
    None
}

pub const fn anonymous_bytes() -> Option<u64> {
    None
}

pub const fn allows_huge_pages() -> bool {
    false
}

pub const fn allow_huge_pages(_is_allowed: bool) {}

pub(crate) const fn map_huge_page(_page_bytes: usize) -> Option<(memmap2::MmapMut, usize)> {
    None
}

pub const fn unmap_program_pages() {}

/// Only macOS has this variable. The system call would need unsafe code.
pub fn memory_bytes() -> Option<u64> {
    printed_number(Command::new("/usr/sbin/sysctl").args(["-n", "hw.memsize"]))
}

fn printed_number(command: &mut Command) -> Option<u64> {
    let output = command.output().ok().filter(|it| it.status.success())?;
    str::from_utf8(&output.stdout).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_number_of_a_successful_command_counts() {
        let number = |script| printed_number(Command::new("sh").args(["-c", script]));
        assert_eq!(number("echo 17179869184"), Some(16 << 30));
        assert_eq!((number("echo 1; exit 1"), number("echo x")), (None, None));
        assert_eq!(printed_number(&mut Command::new("/dev/null/absent")), None);
    }

    #[test]
    fn what_the_system_lacks_is_unknown_or_refused() {
        assert_eq!(resident_bytes(), None);
        assert_eq!(memory_bytes().is_some(), cfg!(target_os = "macos"));
        assert_eq!(boot(), None);
        allow_huge_pages(true);
        limit_tcp_backoff(std::os::fd::AsFd::as_fd(&io::stdin()), Duration::ZERO);
        overwrite_in_place(&File::open("/dev/null").unwrap());
        assert!(!is_copied_on_write(Path::new("/")));
        assert!(map_huge_page(2 << 20).is_none());
        unmap_program_pages();
        assert_eq!((anonymous_bytes(), allows_huge_pages()), (None, false));
        assert_eq!(file_system_name(Path::new("/")), None);
        assert!(abstract_address(b"name").is_err());
        assert_eq!(open_files_ceiling(None), Some(OPEN_MAX));
        assert_eq!(open_files_ceiling(Some(500)), Some(500));
    }
}
