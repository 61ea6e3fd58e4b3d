"""Importing this package lets Celery use `laminarmq://host:8080`, or `laminarmqs://host:8080` with TLS, as its broker."""

from celery import signals
from kombu.transport import TRANSPORT_ALIASES

from ._checks import mark_explicit_connections
from ._shutdown import watch_for_shutdown
from ._tasks import prepare_worker
from ._transport import Transport, UnsupportedError

__all__ = ["Transport", "UnsupportedError"]

TRANSPORT_ALIASES.update(dict.fromkeys(["laminarmq", "laminarmqs"], "laminarmq_celery:Transport"))
signals.worker_init.connect(prepare_worker)
signals.worker_ready.connect(watch_for_shutdown)
mark_explicit_connections()
