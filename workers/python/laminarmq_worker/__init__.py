"""Sends jobs to the queues of laminarmq, and works on them."""

from ._client import Client, Sent, send
from ._errors import BrokerError, ConfigurationError, Error, TlsError, UnavailableError
from ._job import Job, Postpone, Reject
from ._worker import Worker

__all__ = [
    "BrokerError",
    "Client",
    "ConfigurationError",
    "Error",
    "Job",
    "Postpone",
    "Reject",
    "Sent",
    "TlsError",
    "UnavailableError",
    "Worker",
    "send",
]
