"""Machines on a bridge, in namespaces that have no route out and end with this process."""

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

# RFC 5737 reserves these addresses.
SUBNET = "192.0.2"
ISOLATED = "TANDA_SOAK_ISOLATED"
PACKAGES = {"ip": "iproute2", "nft": "nftables", "unshare": "util-linux", "mount": "mount"}


def isolate() -> None:
    """Restart this program in new namespaces. At its end, the kernel kills all its children."""
    if os.environ.get(ISOLATED) and os.getpid() == 1:
        return
    if sys.platform != "linux" or os.geteuid() != 0:
        sys.exit("the network soak test creates network namespaces; run it as root on Linux")
    for program, package in PACKAGES.items():
        if not shutil.which(program):
            sys.exit(f"the network soak test needs the program `{program}`; install {package}")
    unshare = ["unshare", "--net", "--mount-proc", "--pid", "--kill-child"]
    if subprocess.run([*unshare, "nft", "add table ip soak"], check=False).returncode:
        sys.exit("cannot use namespaces with nftables; a container needs --privileged")
    os.execvpe("unshare", [*unshare, sys.executable, *sys.argv], {**os.environ, ISOLATED: "1"})


def run(command: str, *arguments: str | Path) -> None:
    subprocess.run([*command.split(), *arguments], check=True)


@dataclass
class Machine:
    """A network namespace."""

    name: str
    ip: str

    def connect(self) -> None:
        """Create a network stack that knows no earlier connection."""
        name = self.name
        run(f"ip netns add {name}")
        run(f"ip link add {name} up master switch type veth peer name eth0 netns {name}")
        # The MAC address follows the IP address, so that no ARP cache becomes outdated. Without
        # segmentation offload, the firewall sees packets of the size that a wire carries.
        mac = f"02:00:00:00:00:{int(self.ip.rpartition('.')[2]):02x}"
        run(f"ip -n {name} link set eth0 up address {mac} gso_max_segs 1")
        run(f"ip -n {name} link set lo up")
        run(f"ip -n {name} address add {self.ip}/24 dev eth0")
        self.accept_all()

    def disconnect(self) -> None:
        run(f"ip link delete {self.name}")
        run(f"ip netns delete {self.name}")

    def drop_from(self, sender: Machine, match: str = "") -> None:
        """Drop packets on arrival, so that their sender gets no error."""
        self._nft(f"add rule ip soak input ip saddr {sender.ip} {match} drop")

    def accept_all(self) -> None:
        chain = "add chain ip soak input { type filter hook input priority 0; }"
        self._nft(f"add table ip soak; {chain}; flush chain ip soak input")

    def _nft(self, commands: str) -> None:
        run(f"ip netns exec {self.name} nft", commands)


def create_bridge(directory: Path) -> Machine:
    """Return this process's machine, which has the bridge, the clients and the DNS server."""
    own = Machine("clients", f"{SUBNET}.100")
    Path("/run/netns").mkdir(exist_ok=True)
    run("mount -t tmpfs tmpfs /run/netns")
    if Path("/run/nscd").exists():
        # The host's cache would answer look-ups.
        run("mount -t tmpfs tmpfs /run/nscd")
    for name, text in ("resolv.conf", f"nameserver {own.ip}\n"), ("nsswitch.conf", "hosts: dns\n"):
        (directory / name).write_text(text)
        run("mount --bind", directory / name, f"/etc/{name}")
    run(f"ip netns attach {own.name} {os.getpid()}")
    run("ip link set lo up")
    run("ip link add switch up address 02:00:00:00:01:00 gso_max_segs 1 type bridge")
    run(f"ip address add {own.ip}/24 dev switch")
    own.accept_all()
    return own
