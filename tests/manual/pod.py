"""Runs a pod of the rendered Helm chart as a local process, as the kubelet would start it."""

import json
import re
import shlex
from typing import Any

from broker import ENVIRONMENT, ROOT
from machine import Machine

DOCKERFILE = (ROOT / "Dockerfile").read_text()
# The objects of a release, by kind and name.
Objects = dict[tuple[str, str], Any]
# The contents of each Secret, by key.
Secrets = dict[str, dict[str, str]]


class Pod:
    """Each pod has its own loopback address in `hosts`, so its listeners keep their ports."""

    def __init__(
        self, machine: Machine, objects: Objects, secrets: Secrets, hosts: list[str], number: int
    ) -> None:
        self.machine, self.objects, self.secrets = machine, objects, secrets
        self.hosts, self.host, self.name = hosts, hosts[number], f"tanda-{number}"
        self.set = objects["StatefulSet", "tanda"]["spec"]
        (self.container,) = self.set["template"]["spec"]["containers"]
        self.local_http = f"127.0.0.1:{machine.reserve('127.0.0.1:15672')}"
        self.mount_secrets()
        variables = {name: self.localize(value) for name, value in self.variables().items()}
        # The image's `::` would turn authentication on.
        variables |= {"TANDA_AUTH_ENABLED": "true", "PATH": machine.environment["PATH"]}
        machine.environment = ENVIRONMENT | variables

    def mount_secrets(self) -> None:
        volumes = {it["name"]: it for it in self.set["template"]["spec"]["volumes"]}
        claims = [it["metadata"]["name"] for it in self.set["volumeClaimTemplates"]]
        for mount in self.container["volumeMounts"]:
            if mount["name"] in claims:
                continue
            source = volumes[mount["name"]]["secret"]
            secret = self.secrets[source["secretName"]]
            for item in source.get("items", [{"key": it, "path": it} for it in secret]):
                file = self.machine.path(f".{mount['mountPath']}/{item['path']}")
                file.write_text(secret[item["key"]])
                file.chmod(source["defaultMode"])

    def variables(self) -> dict[str, str]:
        variables = dict(re.findall("^ENV (.+?)=(.*)", DOCKERFILE, re.MULTILINE))
        # Outside a container, the broker must not look for the image's directories.
        del variables["TANDA_IMAGE"]
        (variables["TANDA_DATA_DIR"],) = re.findall("^VOLUME (.*)", DOCKERFILE, re.MULTILINE)
        for source in self.container["envFrom"]:
            variables |= self.objects["ConfigMap", source["configMapRef"]["name"]]["data"]
        for variable in self.container["env"]:
            match variable:
                case {"valueFrom": {"secretKeyRef": {"name": name, "key": key}}}:
                    value = self.secrets[name][key]
                case {"valueFrom": {"fieldRef": {"fieldPath": path}}}:
                    value = self.name if path == "metadata.name" else ""
                case _:
                    value = re.sub(r"\$\((\w+)\)", lambda it: variables[it[1]], variable["value"])
            variables[variable["name"]] = value
        return variables

    def localize(self, value: str) -> str:
        """Replaces the pod's paths, host names and wildcard addresses."""
        if value.startswith("/"):
            return f"{self.machine.root}{value}"
        name = rf"tanda-(\d)\.{self.set['serviceName']}\.default\.svc"
        value = re.sub(name, lambda it: self.hosts[int(it[1])], value)
        value = re.sub(r"^::$|^\[::\]", self.host, value)
        assert not re.search(r"\.svc|0\.0\.0\.0|::", value), f"map {value} to loopback"
        return value.replace("127.0.0.1:15672", self.local_http)

    def start(self) -> None:
        def image(instruction: str) -> list[str]:
            return json.loads(re.findall(f"^{instruction} (.*)", DOCKERFILE, re.MULTILINE)[0])

        command = self.container.get("command", image("ENTRYPOINT"))
        arguments = self.container.get("args", image("CMD"))
        self.process = self.machine.start(shlex.join(["exec", *command, *arguments]))

    def passes(self, probe: Any) -> bool:
        assert self.process.poll() is None, self.machine.read(self.process, "err")
        return self.machine.start(shlex.join(probe["exec"]["command"])).wait(120) == 0

    def listeners(self) -> dict[str, str]:
        """Empty until the broker has printed all of them."""
        output = self.machine.read(self.process, "out")
        found = re.findall(r"(.+) listening on (\S+)", output) if "ready in" in output else []
        return {name.replace(" ", "-"): address for name, address in found}
