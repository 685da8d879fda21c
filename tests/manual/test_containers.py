"""Renders what the samples for Compose and Helm would deploy."""

import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest
import yaml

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


def test_the_chart_and_the_image_have_the_versions_of_the_workspace() -> None:
    package = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]
    chart = yaml.safe_load((ROOT / "packaging/helm/tanda/Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == package["version"]
    build, image = re.findall(r"^FROM (\S+)", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
    # The binary needs a glibc at least as new as that of its build.
    release = image.removeprefix("debian:").removesuffix("-slim")
    assert build == f"rust:{package['rust-version']}-{release}"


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
