//! The Linux implementation.

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::{
        fd::{AsRawFd, BorrowedFd},
        linux::net::SocketAddrExt,
        unix::{fs::OpenOptionsExt, net::SocketAddr},
    },
    path::Path,
    sync::LazyLock,
    time::Duration,
};

use memmap2::{Advice, MmapMut};
use parking_lot::Mutex;
use rustix::{
    fs::{FallocateFlags, IFlags, OFlags, fallocate, fstatfs, ioctl_getflags, ioctl_setflags},
    io::{Errno, ReadWriteFlags, preadv2},
    thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled},
    time::{ClockId, clock_gettime},
};
use tanda_node::Boot;

use super::cgroup;
pub use super::program_pages::unmap_program_pages;

/// The ID of this boot, and the time since; `None` without `/proc`.
pub(crate) fn boot() -> Option<Boot> {
    static ID: LazyLock<Option<u128>> = LazyLock::new(|| {
        let text = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        u128::from_str_radix(&text.trim().replace('-', ""), 16).ok()
    });
    let id = (*ID)?;
    let uptime = Duration::try_from(clock_gettime(ClockId::Boottime)).ok()?;
    let uptime_ms = uptime.as_millis().try_into().ok()?;
    Some(Boot { id, uptime_ms })
}

/// Opens a file for writes that bypass the page cache; `None` if the file system cannot.
pub(crate) fn open_direct(path: &Path) -> Option<File> {
    let flags = i32::try_from(OFlags::DIRECT.bits()).ok()?;
    OpenOptions::new()
        .write(true)
        .custom_flags(flags)
        .open(path)
        .ok()
}

/// Fills `into` if the page cache has all the bytes, and the file system supports such reads.
pub(crate) fn read_resident(file: &File, offset: u64, into: &mut [u8]) -> bool {
    let len = into.len();
    preadv2(
        file,
        &mut [io::IoSliceMut::new(into)],
        offset,
        ReadWriteFlags::NOWAIT,
    ) == Ok(len)
}

/// Reserves the blocks of the first `len_bytes` of a file.
pub(crate) fn allocate(file: &File, len_bytes: u64) -> Result<(), Errno> {
    fallocate(file, FallocateFlags::empty(), 0, len_bytes)
}

/// Turns off Btrfs's copy-on-write for an empty file, whose preallocated blocks could otherwise be
/// written only once on a full volume. `tanda doctor` reports a failure.
pub(crate) fn overwrite_in_place(file: &File) {
    if is_on_btrfs(file)
        && let Ok(flags) = ioctl_getflags(file)
    {
        let flags = flags.difference(IFlags::COMPRESSED) | IFlags::NOCOW;
        ioctl_setflags(file, flags).ok();
    }
}

/// Whether the file is on Btrfs, and each overwrite needs new blocks.
pub fn is_copied_on_write(path: &Path) -> bool {
    let file = File::open(path).ok().filter(is_on_btrfs);
    let flags = file.and_then(|it| ioctl_getflags(it).ok());
    flags.is_some_and(|it| !it.contains(IFlags::NOCOW))
}

fn is_on_btrfs(file: &File) -> bool {
    fstatfs(file).is_ok_and(|it| it.f_type & 0x7fff_ffff == 0x1123_683e)
}

/// The name of a file system that needs care as a data directory; `None` for any other.
pub fn file_system_name(path: &Path) -> Option<&'static str> {
    // The numbers are those of statfs(2).
    match rustix::fs::statfs(path).ok()?.f_type & 0x7fff_ffff {
        0x0102_1994 => Some("tmpfs"),
        0x0584_58f6 => Some("ramfs"),
        0x794c_7630 => Some("overlayfs"),
        0x6969 => Some("NFS"),
        0x2fc1_2fc1 => Some("ZFS"),
        _ => None,
    }
}

/// The address of a Unix socket in the abstract namespace.
///
/// # Errors
/// If the name is too long.
pub fn abstract_address(name: &[u8]) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name)
}

/// Limits the time between a socket's retransmissions or zero-window probes. Linux before 6.15
/// refuses the option, and keeps its limit of two minutes.
#[expect(unsafe_code, reason = "TCP_RTO_MAX_MS has no safe wrapper")]
pub(crate) fn limit_tcp_backoff(socket: BorrowedFd<'_>, max: Duration) {
    const TCP_RTO_MAX_MS: i32 = 44;
    let max_ms = i32::try_from(max.as_millis()).unwrap_or(i32::MAX);
    let max_ms = max_ms.clamp(1_000, 120_000);
    let value = (&raw const max_ms).cast();
    // SAFETY: The descriptor is open, and the kernel reads the four bytes of `max_ms`.
    unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            TCP_RTO_MAX_MS,
            value,
            4,
        )
    };
}

/// The highest soft limit of open files under this hard limit; `None` is unlimited.
pub(crate) const fn open_files_ceiling(hard_limit: Option<u64>) -> Option<u64> {
    hard_limit
}

/// The resident memory of this process; `None` if the OS does not report it.
#[must_use]
pub fn resident_bytes() -> Option<u64> {
    kib_field("/proc/self/status", "VmRSS:")
}

/// The resident memory of this process that no file backs.
pub fn anonymous_bytes() -> Option<u64> {
    kib_field("/proc/self/status", "RssAnon:")
}

/// Whether this process may get transparent huge pages.
pub fn allows_huge_pages() -> bool {
    transparent_huge_pages_are_disabled() == Ok(false)
}

/// Sets whether this process may get new transparent huge pages. A failure only costs memory or
/// speed.
pub fn allow_huge_pages(is_allowed: bool) {
    let mut are_deferred = HUGE_PAGES_DEFERRED.lock();
    *are_deferred = !is_allowed && (*are_deferred || allows_huge_pages());
    disable_transparent_huge_pages(!is_allowed).ok();
}

/// Whether [`allow_huge_pages`] disabled them, rather than the operator.
static HUGE_PAGES_DEFERRED: Mutex<bool> = Mutex::new(false);

/// A mapping, and the offset in it of a page that is huge if the kernel has one; `None` if the
/// operator has disabled them.
pub(crate) fn map_huge_page(page_bytes: usize) -> Option<(MmapMut, usize)> {
    let read =
        |name| fs::read_to_string(format!("/sys/kernel/mm/transparent_hugepage/{name}")).ok();
    let is_offered = !read("enabled")?.contains("[never]")
        && read("hpage_pmd_size")?.trim().parse() == Ok(page_bytes);
    let are_deferred = HUGE_PAGES_DEFERRED.lock();
    if !is_offered || !(*are_deferred || allows_huge_pages()) {
        return None;
    }
    let mut map = MmapMut::map_anon(2 * page_bytes).ok()?;
    let start = map.as_ptr().align_offset(page_bytes);
    map.advise(Advice::HugePage).ok()?;
    let first = map.get_mut(start)?;
    // The first access decides the size of the page.
    disable_transparent_huge_pages(false).ok();
    *first = 1;
    std::hint::black_box(first);
    disable_transparent_huge_pages(*are_deferred).ok();
    Some((map, start))
}

/// The memory available to this process: the machine's, or its cgroup's limit if lower. `None` if
/// unknown.
#[must_use]
pub fn memory_bytes() -> Option<u64> {
    let machine = kib_field("/proc/meminfo", "MemTotal:");
    let group = cgroup::memory_limit(|path| fs::read_to_string(path).ok());
    machine.into_iter().chain(group).min()
}

/// Parses a line like `VmRSS: 1024 kB` into bytes.
fn kib_field(path: &str, name: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = value.split_whitespace().next()?.parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mapping_a_huge_page_leaves_others_disabled() {
        allow_huge_pages(false);
        if let Some((map, start)) = map_huge_page(2 << 20) {
            assert_eq!(map[start..][..2 << 20].as_ptr().align_offset(2 << 20), 0);
        }
        // Another test may be mapping one.
        let _settled = HUGE_PAGES_DEFERRED.lock();
        assert!(!allows_huge_pages());
    }
}
