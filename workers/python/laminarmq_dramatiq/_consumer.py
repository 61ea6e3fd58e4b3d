"""Hands the jobs of a queue to a worker of Dramatiq, and reports their outcomes."""

from collections.abc import Callable, Iterable
from typing import Any, override

from dramatiq import Consumer, Message, MessageProxy
from laminarmq_worker import Client, Error, Job, _queues
from laminarmq_worker._leases import ACCEPT, RETURN, Outcome, failure, failure_of, log
from laminarmq_worker._receiver import Receiver


class Delivery(MessageProxy):
    """It keeps its receiver, because Dramatiq replaces a consumer after a pause or an error while its messages still run."""

    def __init__(self, message: Message[Any], job: Job, receiver: Receiver) -> None:
        super().__init__(message)
        self.job, self.receiver = job, receiver
        # Why its retry, or the next message of its pipeline, was not sent.
        self.send_error: Exception | None = None

    def finish(self, outcome: Outcome) -> None:
        self.receiver.finish(self.job, outcome)


class QueueConsumer(Consumer):
    def __init__(self, client: Client, queue: str, prefetch: int, timeout: float, on_error: Callable[[Error], None]) -> None:
        self._timeout, self._on_error = timeout, on_error
        self._receiver = Receiver(
            client._nodes, on_missing=lambda: _queues.create_missing(client, [queue]), is_for_framework=True
        )
        self._receiver.listen([queue], prefetch)

    @override
    def __next__(self) -> MessageProxy | None:
        try:
            job = self._receiver.take(self._timeout)
        except Error as error:
            self._on_error(error)
            raise
        if not job:
            return None
        try:
            # Dramatiq finds the consumer of a message by this name.
            return Delivery(Message.decode(job.value).copy(queue_name=job.queue), job, self._receiver)
        except Exception as error:
            log.error("%r is not a message of Dramatiq, and becomes a dead letter: %r", job, error)
            self._receiver.finish(job, failure_of("reject", error))
            return None

    @override
    def ack(self, message: MessageProxy) -> None:
        assert isinstance(message, Delivery)
        message.finish(failure_of("release", message.send_error) if message.send_error else ACCEPT)

    @override
    def nack(self, message: MessageProxy) -> None:
        assert isinstance(message, Delivery)
        error = message._exception
        message.finish(failure_of("reject", error) if error else failure("reject", "a middleware has failed the message"))

    @override
    def requeue(self, messages: Iterable[MessageProxy]) -> None:
        deliveries = [message for message in messages if isinstance(message, Delivery)]
        # Dramatiq requeues only before it closes the consumer, whose polls would otherwise take the jobs again.
        self._receiver.stop()
        for delivery in deliveries:
            delivery.finish(RETURN)
        for receiver in {delivery.receiver for delivery in deliveries}:
            receiver.close()

    @override
    def close(self) -> None:
        self._receiver.close()
