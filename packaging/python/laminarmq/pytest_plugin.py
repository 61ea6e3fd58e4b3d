"""The fixture and its marker. pytest finds this module by an entry point of the wheel."""

from collections.abc import Iterator

import pytest

from ._broker import TempBroker


def pytest_configure(config: pytest.Config) -> None:
    marker = "laminarmq(*flags, apply=None, timeout=60): flags of `laminarmq serve` and a file to apply, for laminarmq_broker"
    config.addinivalue_line("markers", marker)


@pytest.fixture
def laminarmq_broker(request: pytest.FixtureRequest) -> Iterator[TempBroker]:
    """A new broker for this test, with the flags of the closest marker `laminarmq`. Its `apply` is relative to the test."""
    marker = request.node.get_closest_marker("laminarmq")
    options = dict(marker.kwargs) if marker else {}
    if options.get("apply") is not None:
        options["apply"] = request.path.parent / options["apply"]
    broker = TempBroker(*(marker.args if marker else ()), **options)
    with broker:
        yield broker
        request.node.add_report_section("teardown", "laminarmq", broker.log())
