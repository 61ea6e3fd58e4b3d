import os

import pytest

from tests.harness import panics, releases
from tests.harness.clusters import cluster
from tests.harness.programs import BINARY, ROOT
from tests.harness.tiered_topics import tiered_node

# Like the tests, the processes that they start import the packages for workers from the source.
WORKERS = str(ROOT / "workers/python")
os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [WORKERS, os.environ.get("PYTHONPATH")]))

# A new group would otherwise wait for further members.
SHARED_FLAGS = ["--group-initial-rebalance-delay", "0s"]


def pytest_itemcollected(item):
    if "old_binary" in item.fixturenames:
        item.add_marker("upgrade")


@pytest.fixture(autouse=True)
def no_panic():
    """Also covers the nodes that several tests share, so that the failure names the test."""
    yield
    panics.check_logs()


@pytest.fixture
def old_binary():
    """The binary of the previous release. A test that uses it gets the marker `upgrade`."""
    return releases.old_binary()


@pytest.fixture(params=["this-release", pytest.param("upgrade", marks=pytest.mark.upgrade)])
def first_binary(request):
    """For a test that holds both with and without an upgrade."""
    return releases.old_binary() if request.param == "upgrade" else BINARY


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    flags = [*SHARED_FLAGS, "--http-hosts", "Broker.test", "--http-origins", "https://shop.test/"]
    with cluster(tmp_path_factory.mktemp("node"), flags=flags) as nodes:
        yield nodes[0]


@pytest.fixture(scope="module")
def trio(tmp_path_factory):
    """The heartbeats of an idle cluster cost more processor time than its start, so it ends with each file."""
    with cluster(tmp_path_factory.mktemp("trio"), 3, SHARED_FLAGS) as nodes:
        yield nodes


@pytest.fixture
def own_node(tmp_path):
    """A node with a backup that evicts nothing for lack of space, however full the disk of the tests is."""
    with tiered_node(tmp_path) as node:
        yield node
