//! The memory limit of the process's control group, in cgroup v1 and v2.

use std::path::{Component, Path, PathBuf};

/// One version of the cgroup file system.
struct Hierarchy {
    /// Its type in `/proc/self/mountinfo`.
    file_system: &'static str,
    /// Its controller in `/proc/self/cgroup`; v2 lists none.
    controller: &'static str,
    usual_mount: &'static str,
    /// Files that hold a limit, each with the text before the number.
    limits: [(&'static str, &'static str); 2],
}

const HIERARCHIES: [Hierarchy; 2] = [
    Hierarchy {
        file_system: "cgroup2",
        controller: "",
        usual_mount: "/sys/fs/cgroup",
        // Above `memory.high` the kernel throttles the process.
        limits: [("memory.max", ""), ("memory.high", "")],
    },
    Hierarchy {
        file_system: "cgroup",
        controller: "memory",
        usual_mount: "/sys/fs/cgroup/memory",
        // The second covers ancestors that a container cannot see.
        limits: [
            ("memory.limit_in_bytes", ""),
            ("memory.stat", "hierarchical_memory_limit "),
        ],
    },
];

/// The lowest limit, in bytes, of the process's group and its ancestors. `read` returns a file.
pub(crate) fn memory_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let mounts = read(Path::new("/proc/self/mountinfo")).unwrap_or_default();
    let mut limits = Vec::new();
    for hierarchy in &HIERARCHIES {
        for directory in hierarchy.directories(&groups, &mounts) {
            for (file, prefix) in hierarchy.limits {
                let text = read(&directory.join(file)).unwrap_or_default();
                // "max" does not parse, and means no limit.
                let number = |line: &str| line.strip_prefix(prefix)?.trim().parse::<u64>().ok();
                limits.extend(text.lines().find_map(number));
            }
        }
    }
    limits.into_iter().min()
}

impl Hierarchy {
    /// The directories of the process's group and its ancestors, under every mount point.
    fn directories(&self, groups: &str, mounts: &str) -> Vec<PathBuf> {
        let group = groups.lines().find_map(|line| self.group(line));
        let group = Path::new(group.unwrap_or("/"));
        let mounts = mounts.lines().filter_map(|line| self.mount(line));
        let mut directories = Vec::new();
        for (root, point) in mounts.chain([("/", self.usual_mount)]) {
            // A group outside of the mount or of the cgroup namespace has no directory there.
            let inside = group.strip_prefix(root).ok();
            let inside = inside.filter(|it| it.components().all(|it| it != Component::ParentDir));
            let ancestors = inside.into_iter().flat_map(Path::ancestors);
            directories.extend(ancestors.map(|it| Path::new(point).join(it)));
        }
        directories
    }

    /// The path in a line `id:controllers:path`.
    fn group<'a>(&self, line: &'a str) -> Option<&'a str> {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let is_ours = controllers.split(',').any(|it| it == self.controller);
        is_ours.then_some(path)
    }

    /// The root and the mount point in a line `id parent device root point ... - type source
    /// options`. Hierarchies of other v1 controllers match too, but have no memory files.
    fn mount<'a>(&self, line: &'a str) -> Option<(&'a str, &'a str)> {
        let (mount, file_system) = line.split_once(" - ")?;
        let mut fields = mount.split(' ').skip(3);
        let paths = (fields.next()?, fields.next()?);
        (file_system.split(' ').next()? == self.file_system).then_some(paths)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Relative paths are under `/sys/fs/cgroup`.
    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        let proc = [
            ("/proc/self/cgroup", groups),
            ("/proc/self/mountinfo", mounts),
        ];
        memory_limit(|path| {
            let mut all = files.iter().chain(&proc);
            let found = all.find(|(name, _)| Path::new("/sys/fs/cgroup").join(name) == path);
            found.map(|(_, text)| format!("{text}\n"))
        })
    }

    #[test]
    fn v2_takes_the_lowest_limit_of_the_group_and_its_ancestors() {
        assert_eq!(limit("0::/", "", &[("memory.max", "512")]), Some(512));
        assert_eq!(limit("0::/", "", &[("memory.max", "max")]), None);
        let files = [
            ("a/b:c/memory.max", "max"),
            ("a/memory.max", "300"),
            ("a/d/memory.high", "200"),
            ("memory.max", "900"),
        ];
        assert_eq!(limit("0::/a/b:c", "", &files), Some(300));
        assert_eq!(limit("0::/a/d", "", &files), Some(200));
        assert_eq!(limit("0::/../a", "", &files), None);
    }

    #[test]
    fn v1_is_found_in_containers_and_at_any_mount_point() {
        let groups = "5:cpu:/other\n4:blkio,memory:/docker/x/app\n0::/";
        let root = [("memory/memory.limit_in_bytes", "700")];
        assert_eq!(limit(groups, "", &root), Some(700));
        let mounts = "31 25 0:27 /docker/x /cg/mem rw shared:9 - cgroup cgroup rw,blkio,memory";
        let own = [("/cg/mem/app/memory.limit_in_bytes", "600")];
        assert_eq!(limit(groups, mounts, &own), Some(600));
        let hidden = [
            ("/cg/mem/memory.limit_in_bytes", "9223372036854771712"),
            (
                "/cg/mem/memory.stat",
                "rss 1\nhierarchical_memory_limit 400",
            ),
        ];
        assert_eq!(limit(groups, mounts, &hidden), Some(400));
    }
}
