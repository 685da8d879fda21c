"""Runs the image's last stage in Linux namespaces, because the tests have no container engine.

The machine's `/usr` stands in for the base image.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

from broker import BINARY, ROOT
from checks import unique, until
from client import TIMEOUT_S

STAGE = (ROOT / "Dockerfile").read_text().rsplit("\nFROM ", 1)[1].replace("\\\n", " ")
PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# An address of the container that is not loopback, so the broker takes its clients for remote.
REMOTE = "192.0.2.1"
NETWORK = f"""
import fcntl, socket, struct
with socket.socket() as it:
    fcntl.ioctl(it, 0x8914, struct.pack("16sH22x", b"lo", 1))
    address = struct.pack("16sH2x4s16x", b"lo:1", socket.AF_INET, socket.inet_aton("{REMOTE}"))
    fcntl.ioctl(it, 0x8916, address)
"""


def instructions(name: str) -> list[str]:
    return re.findall(f"^{name} (.*)", STAGE, re.MULTILINE)


def exec_form(name: str) -> list[str]:
    return json.loads(re.sub(r"^[^\[]*", "", instructions(name)[0]))


def base_mounts(root: Path) -> list[str]:
    return [
        *(f"mount --rbind /{it} {root}/{it}" for it in ("usr", "proc", "dev")),
        f"mount --bind {root}/local {root}/usr/local",
        f"mount --bind {shlex.quote(str(BINARY))} {root}/usr/local/bin/tanda",
    ]


def build(root: Path) -> Path:
    """Creates the image's files in `root`."""
    for name in ("usr", "proc", "dev", "etc", "var/lib", "local/bin"):
        (root / name).mkdir(parents=True)
    for name in ("bin", "sbin", "lib", "lib64"):
        (root / name).symlink_to(f"usr/{name}")
    for name in ("etc/passwd", "etc/group", "local/bin/tanda"):
        (root / name).touch()
    subprocess.run(["chmod", "-R", "a+rX", root], check=True)
    steps = [f"chroot {root} sh -c {shlex.quote(it)}" for it in instructions("RUN")]
    script = "\n".join([*base_mounts(root), *steps])
    subprocess.run(["unshare", "--mount", "sh", "-ec", script], check=True, env={"PATH": PATH})
    return root


@dataclass
class Service:
    """What a Compose file sets. `mounts` maps paths in the container to the machine's, of which a
    missing one is a new volume."""

    mounts: dict[str, Path] = field(default_factory=dict)
    env: dict[str, str] = field(default_factory=dict)
    user: str = instructions("USER")[0]
    entrypoint: list[str] = field(default_factory=lambda: exec_form("ENTRYPOINT"))
    command: list[str] = field(default_factory=lambda: exec_form("CMD"))


class Container:
    def __init__(self, image: Path, home: Path, service: Service) -> None:
        mounts, env, self.user = service.mounts, service.env, service.user
        self.root, self.output = home / unique(), home / unique()
        subprocess.run(["cp", "-a", image, self.root], check=True)
        self.env = {"PATH": PATH} | dict(it.split("=", 1) for it in instructions("ENV")) | env
        steps = base_mounts(self.root)
        anonymous = {it: home / unique() for it in instructions("VOLUME")}
        for path, source in sorted((anonymous | mounts).items()):
            target = self.root / path.lstrip("/")
            if not source.exists():
                subprocess.run(["cp", "-a", target, source], check=True)
            create = "mkdir -p" if source.is_dir() else "install -D /dev/null"
            steps += [f"[ -e {target} ] || {create} {target}", f"mount --bind {source} {target}"]
        steps += [shlex.join([sys.executable, "-c", NETWORK]), "echo", "exec cat"]
        self.holder = subprocess.Popen(
            ["unshare", "--mount", "--net", "sh", "-ec", "\n".join(["umask 022", *steps])],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert self.holder.stdout.readline()
        with self.output.open("w") as out:
            command = self.inside([*service.entrypoint, *service.command])
            self.process = subprocess.Popen(command, env=self.env, stdout=out, stderr=out)

    def inside(self, command: list[str]) -> list[str]:
        enter = [shutil.which("nsenter"), f"--target={self.holder.pid}", "--mount", "--net"]
        return [*enter, "chroot", f"--userspec={self.user}", str(self.root), *command]

    def exec(self, command: str) -> subprocess.CompletedProcess[str]:
        """Like a health check with `CMD-SHELL`."""
        words = self.inside(["sh", "-c", command])
        return subprocess.run(
            words, env=self.env, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )

    def client(self, login: str, code: str) -> str:
        """Runs Python with pika's `channel`, as from another container. Returns all its output."""
        url = f"amqp://{login}@{REMOTE}"
        connect = f"channel = pika.BlockingConnection(pika.URLParameters({url!r})).channel()"
        command = ["nsenter", f"--target={self.holder.pid}", "--net", sys.executable]
        # Applications still use this class, and the tests compare the whole output.
        command += ["-W", "ignore:BlockingConnection is deprecated"]
        command += ["-c", f"import pika\n{connect}\n{code}"]
        done = subprocess.run(command, capture_output=True, text=True, check=False, env=os.environ)
        return (done.stdout + done.stderr).strip()

    def log(self) -> str:
        return self.output.read_text()

    def wait(self) -> bool:
        """Returns whether the broker has started."""
        until(lambda: "ready in" in self.log() or self.process.poll() is not None, "the start")
        return self.process.poll() is None

    def close(self) -> None:
        for process in (self.process, self.holder):
            process.kill()
            process.communicate()
