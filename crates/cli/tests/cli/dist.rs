//! The archive and the Debian package, built from the test binary and unpacked outside the
//! checkout.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

use tanda_test_support::{TempDir, on_free_ports};

use super::broker::{Broker, TANDA, clean, run};

/// A temporary directory with the output of `dist.sh` in `dist`.
struct Dist(TempDir);

impl Dist {
    fn build() -> Self {
        let dist = Self(TempDir::new());
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/dist.sh");
        let mut command = clean(script);
        command.arg(TANDA).arg(dist.0.join("dist"));
        // xz would take a minute for an unoptimized binary.
        command.env("DPKG_DEB_COMPRESSOR_TYPE", "none");
        command.env("GZIP", "-1");
        succeed(command);
        dist.shell("cd dist && sha256sum --check SHA256SUMS");
        dist
    }

    fn shell(&self, line: &str) -> String {
        let mut command = clean("sh");
        command.args(["-ec", line]).current_dir(self.0.path());
        succeed(command)
    }

    /// Runs the `ExecStart` line of a unit with its paths moved below `root`, on free ports.
    fn start_service(&self, unit: &str) -> Broker {
        let root = self.0.join("root");
        let unit = fs::read_to_string(root.join(unit)).unwrap();
        let line = unit.lines().find_map(|it| it.strip_prefix("ExecStart="));
        let line = format!(" {}", line.unwrap()).replace(" /", " ./");
        let mut words = line.split_whitespace();
        let mut command = clean(root.join(words.next().unwrap()));
        command.args(words).current_dir(&root);

        // The unit may write only to its StateDirectory, so the sample must keep the data there.
        assert!(unit.contains("\nStateDirectory=tanda\n"));
        self.shell(r#"grep -x 'data_dir = "/var/lib/tanda"' root/etc/tanda/tanda.toml"#);
        let data_dir = root.join("var/lib/tanda");
        command.env("TANDA_DATA_DIR", &data_dir);
        on_free_ports(&mut command).env("TANDA_LOG_LEVEL", "error");
        Broker::spawn(command, data_dir)
    }

    fn send_and_receive(&self, broker: &Broker, binary: &str) {
        let received = self.shell(&format!(
            "export TANDA_URL={}
             {binary} queue create jobs >&2
             {binary} send jobs hello --quiet
             {binary} consume jobs --ack --count 1",
            broker.http
        ));
        assert!(received.ends_with(" hello\n"), "{received}");
    }
}

fn succeed(command: Command) -> String {
    let shown = format!("{command:?}");
    let ran = run(command, b"");
    assert_eq!(ran.code, 0, "{shown}: {ran:?}");
    ran.out
}

/// One test checks both, because one slow run of the script builds both.
#[test]
fn the_archive_and_the_debian_package_work_when_installed() {
    let dist = Dist::build();
    check_archive(&dist);
    dist.shell("rm -r root");
    check_debian_package(&dist);
}

fn check_archive(dist: &Dist) {
    dist.shell(
        "mkdir -p root/usr/local root/etc/tanda
         tar -xzf dist/tanda-*.tar.gz -C root/usr/local --strip-components=1 --no-overwrite-dir
         cp -p root/usr/local/share/tanda/* root/etc/tanda
         cd root/usr/local
         ls lib/sysusers.d/tanda.conf share/doc/tanda/LICENSE-MIT share/doc/tanda/LICENSE-APACHE
         ls share/man/man1/tanda.1.gz share/bash-completion/completions/tanda",
    );
    let licenses = dist.shell("zcat root/usr/local/share/doc/tanda/THIRD-PARTY-LICENSES.gz");
    for holder in ["Tokio Contributors", "Lua.org", "preact"] {
        assert!(licenses.contains(holder), "{holder}");
    }
    let sections = dist.shell("readelf --sections --wide root/usr/local/bin/tanda");
    assert!(!sections.contains(".symtab"), "not stripped: {sections}");

    let mut broker = dist.start_service("usr/local/lib/systemd/system/tanda.service");
    dist.send_and_receive(&broker, "root/usr/local/bin/tanda");
    assert!(broker.terminate().success());
}

fn check_debian_package(dist: &Dist) {
    // Other distributions build no package. `.ci/run` installs the tool.
    if clean("dpkg-shlibdeps").arg("--version").output().is_err() {
        return;
    }
    let depends = dist.shell("dpkg-deb --field dist/*.deb Depends");
    assert!(depends.contains("libc6 (>= "), "{depends}");
    dist.shell("dpkg-deb --raw-extract dist/*.deb root; cd root; md5sum --check DEBIAN/md5sums");
    let secrets = fs::metadata(dist.0.join("root/etc/tanda/tanda.env")).unwrap();
    assert_eq!(secrets.permissions().mode() & 0o777, 0o600);

    let mut broker = dist.start_service("usr/lib/systemd/system/tanda.service");
    dist.send_and_receive(&broker, "root/usr/bin/tanda");
    assert!(broker.terminate().success());

    let data = dist.shell("find root/var/lib/tanda");
    let notice = dist.shell(
        r#"export DPKG_ROOT="$PWD/root" DPKG_MAINTSCRIPT_PACKAGE=tanda
           root/DEBIAN/prerm remove; root/DEBIAN/postrm remove; root/DEBIAN/postrm purge"#,
    );
    assert!(notice.contains("still in /var/lib/tanda"), "{notice}");
    assert_eq!(dist.shell("find root/var/lib/tanda"), data);
}
