"""The fixture and its marker. pytest finds this module by an entry point of the wheel."""

from collections.abc import Iterator

import pytest

from ._broker import TempBroker


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "laminarmq(*flags, timeout=60): flags of `laminarmq serve` for laminarmq_broker")


@pytest.fixture
def laminarmq_broker(request: pytest.FixtureRequest) -> Iterator[TempBroker]:
    """A new broker for this test, with the flags of the closest marker `laminarmq`."""
    marker = request.node.get_closest_marker("laminarmq")
    broker = TempBroker(*marker.args, **marker.kwargs) if marker else TempBroker()
    with broker:
        yield broker
        request.node.add_report_section("teardown", "laminarmq", broker.log())
