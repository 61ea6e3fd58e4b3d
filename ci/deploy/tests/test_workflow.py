"""The workflow for GitHub, as far as it can be checked without GitHub."""

import tomllib

import pytest
import yaml
from tools import PACKAGE, ROOT, Failed, run

PATH = ROOT / ".github/workflows/ci.yaml"
WORKFLOW = yaml.safe_load(PATH.read_text())


def test_workflows_pass_actionlint():
    assert run("actionlint", *PATH.parent.iterdir()) == ""


def test_workflows_can_only_read():
    for path in PATH.parent.iterdir():
        workflow = yaml.safe_load(path.read_text())
        for job in workflow["jobs"].values():
            assert job.get("permissions", workflow["permissions"]) == {"contents": "read"}, path


def test_toolchain_is_that_of_cargo():
    channel = tomllib.loads((ROOT / "rust-toolchain.toml").read_text())["toolchain"]["channel"]
    assert channel.rpartition(".")[0] == PACKAGE["rust-version"]


def test_workflows_do_not_override_the_toolchain():
    for path in PATH.parent.iterdir():
        assert "RUSTUP_TOOLCHAIN" not in path.read_text(), path


def test_tag_must_be_the_version():
    [script] = [step["run"] for step in WORKFLOW["jobs"]["packages"]["steps"] if step.get("id") == "version"]
    run("bash", "-ec", script, cwd=ROOT, env={"GITHUB_REF_NAME": f"v{PACKAGE['version']}"})
    with pytest.raises(Failed, match="is not the version"):
        run("bash", "-ec", script, cwd=ROOT, env={"GITHUB_REF_NAME": "v0.0.1"})
