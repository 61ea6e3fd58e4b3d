import pytest
from brokers import cluster


def pytest_configure(config):
    config.addinivalue_line("markers", "long: runs with ci/system-tests/run --long")


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    with cluster(
        tmp_path_factory.mktemp("node"), flags=["--http-hosts", "Broker.test", "--http-origins", "https://shop.test/"]
    ) as nodes:
        yield nodes[0]


@pytest.fixture(scope="session")
def trio(tmp_path_factory):
    with cluster(tmp_path_factory.mktemp("trio"), 3) as nodes:
        yield nodes
