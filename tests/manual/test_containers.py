"""Renders what the samples for Compose and Helm would deploy."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from broker import ROOT
from machine import Machine
from pages import find


@pytest.mark.skipif(not shutil.which("docker-compose"), reason="needs docker-compose")
def test_compose_gets_the_variables_of_three_nodes(machine: Machine) -> None:
    machine.link("packaging", ROOT / "packaging")
    sample = find("operations/deployment.md", "docker compose").text
    export, file = re.fullmatch(r"(export .*)\ndocker compose -f (\S+) up\n", sample).groups()
    project = machine.json(f"{export}\ndocker-compose -f {file} config --format json")
    passwords = [it["environment"]["RABBITMQ_DEFAULT_PASS"] for it in project["services"].values()]
    assert passwords == ["change-me"] * 3
    assert len(machine.environment[project["secrets"]["cluster"]["environment"]]) == 64


@pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")
def test_the_chart_uses_the_objects_that_kubectl_names(machine: Machine) -> None:
    machine.link("packaging", ROOT / "packaging")
    create, arguments = find("operations/deployment.md", "helm install").text.split("helm install")
    (arguments,) = arguments.splitlines()
    chart = machine.run(f"helm template {arguments} --show-only templates/statefulset.yaml")
    assert re.search('image: "?YOUR_REGISTRY/tanda:', chart)
    (secret,) = re.findall(r"secretName: (\S+)", chart)
    assert f"create secret generic {secret} " in create
    keys = set(re.findall(r" key: (\S+)", chart))
    assert set(re.findall("--from-literal=(.*?)=", create)) == keys

    rotate = find("operations/deployment.md", "kubectl patch").text
    (file,) = re.findall(r"items:\s+- key: (\S+)", chart)
    machine.write("cluster.secret", "old\nnew\n")
    patch, _ = rotate.split(f"| kubectl patch secret {secret} ")
    assert machine.run(patch) == f"data: {{{file}: b2xkCm5ldwo=}}\n"
    assert set(re.findall(r"statefulset/(\S+)", rotate)) == set(re.findall("\n  name: (.*)", chart))


def test_a_checkout_on_windows_has_the_bytes_that_the_image_needs(tmp_path: Path) -> None:
    names = ["Dockerfile", "Cargo.lock", "packaging/licenses.sh", "crates/cli/src/main.rs"]
    (tmp_path / "source").mkdir()
    subprocess.run(
        ["cp", "--parents", ".gitattributes", *names, tmp_path / "source"], cwd=ROOT, check=True
    )
    checkout = f"git -c core.autocrlf=true checkout-index --all --prefix={tmp_path}/windows/"
    script = f"git init --quiet && git add . && {checkout}"
    subprocess.run(script, shell=True, cwd=tmp_path / "source", check=True)
    assert [it for it in names if b"\r" in (tmp_path / "windows" / it).read_bytes()] == []
