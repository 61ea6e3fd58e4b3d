"""Makes `connect()` and `ensure_connection()` of kombu reach a node, since health checks rely on them.

The transport cannot tell them from the implicit connection of a send. That one must make no request: Celery would stop trying
within a second, while the send itself outlasts a restart of the broker.
"""

import functools
from collections.abc import Callable
from contextvars import ContextVar

from amqp.exceptions import RecoverableConnectionError
from kombu import Connection
from kombu.exceptions import OperationalError
from laminarmq_worker import Client, Error, UnavailableError

is_checking = ContextVar("is_checking", default=False)


def mark_explicit_connections() -> None:
    """This has no effect on other transports."""
    for name in ("connect", "ensure_connection"):
        setattr(Connection, name, _checking(getattr(Connection, name)))


def _checking[**P, R](method: Callable[P, R]) -> Callable[P, R]:
    @functools.wraps(method)
    def checking(*args: P.args, **kwargs: P.kwargs) -> R:
        with is_checking.set(True):
            return method(*args, **kwargs)

    return checking


def check_connection(client: Client) -> None:
    """kombu tries again only after the first of these errors."""
    try:
        client._nodes.check_connection()
    except UnavailableError as error:
        raise RecoverableConnectionError(str(error)) from error
    except Error as error:
        raise OperationalError(str(error)) from error
