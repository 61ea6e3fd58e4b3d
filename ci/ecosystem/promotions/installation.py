"""Installs the programs that only these drills need. A copy of the list of packages marks a complete installation."""
# mypy: disable-error-code="import-not-found"

import shutil
import subprocess
import sys
from pathlib import Path

from testbed import DIRECTORY, ROOT

SOURCES = Path(ROOT, "ci/ecosystem")


def is_installed(packages: Path, directory: Path) -> bool:
    copy = directory / packages.name
    return copy.exists() and copy.read_bytes() == packages.read_bytes()


def install_jars(name: str) -> Path:
    """Returns a directory whose lib/ has the dependencies of NAME/pom.xml."""
    pom, directory = SOURCES / name / "pom.xml", Path(DIRECTORY, name)
    if not is_installed(pom, directory):
        shutil.rmtree(directory / "lib", ignore_errors=True)
        goal = ["dependency:copy-dependencies", f"-DoutputDirectory={directory}/lib", "-DincludeScope=runtime"]
        subprocess.run(["mvn", "-q", "-B", "-Dstyle.color=never", "-f", pom, *goal], check=True)
        shutil.copy(pom, directory)
    return directory


def install_python(name: str) -> Path:
    """Returns a Python that has the packages of NAME/requirements.txt."""
    requirements, directory = SOURCES / name / "requirements.txt", Path(DIRECTORY, name, "venv")
    if not is_installed(requirements, directory):
        subprocess.run([sys.executable, "-m", "venv", "--clear", directory], check=True)
        subprocess.run(
            [directory / "bin/pip", "install", "--quiet", "--disable-pip-version-check", "-r", requirements], check=True
        )
        shutil.copy(requirements, directory)
    return directory / "bin/python"
