import dramatiq
from laminarmq_dramatiq import LaminarmqBroker
from tasks import perform, send_all

dramatiq.set_broker(LaminarmqBroker())
actor = dramatiq.actor(perform, queue_name="dramatiq", min_backoff=500, max_backoff=1000)

if __name__ == "__main__":
    send_all(lambda task, delay: actor.send_with_options(args=[task], delay=delay * 1000 or None))
