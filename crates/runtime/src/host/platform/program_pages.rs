//! Unmaps the pages of the executable that only startup has used.
//!
//! Linux maps 64 KiB around every page of a file that a process touches, so startup leaves about
//! half of the program mapped. The pages stay in the page cache, from which the next use maps them
//! again.

use std::{env, fs, ops::Range, ptr};

use rustix::mm::{Advice, madvise};

/// Does nothing if `/proc` cannot be read or the kernel refuses.
#[expect(unsafe_code, reason = "madvise has no safe wrapper")]
pub fn unmap_program_pages() {
    let (Ok(program), Ok(smaps)) = (env::current_exe(), fs::read_to_string("/proc/self/smaps"))
    else {
        return;
    };
    for range in unmodified_mappings(&smaps, &program.to_string_lossy()) {
        let start = ptr::without_provenance_mut(range.start);
        // SAFETY: The range is a mapping of the executable, which stays mapped while the process
        // lives. It is not writable and has no private copy of any page, so every page that is
        // dropped is read again from the file, with the same contents.
        unsafe { madvise(start, range.len(), Advice::LinuxDontNeed) }.ok();
    }
}

/// The private, read-only mappings of `file` whose pages all equal the file's. Relocated data, or
/// code with a debugger's breakpoint, has anonymous or swapped pages.
fn unmodified_mappings(smaps: &str, file: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let (mut mapping, mut zero_counts) = (None, 0);
    for line in smaps.lines() {
        let mut words = line.split_ascii_whitespace();
        match (words.next(), words.next()) {
            (Some("Anonymous:" | "Swap:"), Some("0")) => zero_counts += 1,
            (Some(first), access) if !first.ends_with(':') => {
                let path = line.find('/').and_then(|at| line.get(at..));
                let is_wanted = matches!(access, Some("r--p" | "r-xp")) && path == Some(file);
                (mapping, zero_counts) = (addresses(first).filter(|_| is_wanted), 0);
            }
            _ => {}
        }
        found.extend(mapping.take_if(|_| zero_counts == 2));
    }
    found
}

fn addresses(text: &str) -> Option<Range<usize>> {
    let (start, end) = text.split_once('-')?;
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unmodified_read_only_mappings_of_the_program_are_chosen() {
        let mapping = |start: usize, access, path, anonymous, swap| {
            format!(
                "{start:x}-{:x} {access} 00000000 fe:00 77    {path}\nRss:  8 kB\n\
                 Anonymous:  {anonymous} kB\nAnonHugePages:  0 kB\nSwap:  {swap} kB\n\
                 SwapPss:  0 kB\nVmFlags: rd mr\n",
                start + 0x1000
            )
        };
        let smaps = [
            mapping(0x1000, "r--p", "/opt/my bin/tanda", 0, 0),
            mapping(0x2000, "r--p", "/opt/my bin/tanda", 4, 0),
            mapping(0x3000, "r--p", "/opt/my bin/tanda", 0, 4),
            mapping(0x4000, "rw-p", "/opt/my bin/tanda", 0, 0),
            mapping(0x5000, "r--s", "/opt/my bin/tanda", 0, 0),
            mapping(0x6000, "r-xp", "/lib/opt/my bin/tanda", 0, 0),
            mapping(0x7000, "r-xp", "", 0, 0),
            mapping(0xa000, "r-xp", "/opt/my bin/tanda", 0, 0),
        ];
        let found = unmodified_mappings(&smaps.concat(), "/opt/my bin/tanda");
        assert_eq!(found, [0x1000..0x2000, 0xa000..0xb000]);
    }
}
