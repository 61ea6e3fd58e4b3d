"""A broker for Dramatiq, on the queues of laminarmq."""

from ._broker import LaminarmqBroker

__all__ = ["LaminarmqBroker"]
