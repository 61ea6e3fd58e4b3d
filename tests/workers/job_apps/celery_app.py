import os

import laminarmq_celery  # noqa: F401
from celery import Celery
from tasks import perform, send_all

app = Celery("celery_app", broker=os.environ["LAMINARMQ_URL"].replace("https://", "laminarmqs://").replace(",", ";"))
task = app.task(name="perform", autoretry_for=[RuntimeError], default_retry_delay=1)(perform)

if __name__ == "__main__":
    send_all(lambda argument, delay: task.apply_async([argument], countdown=delay or None))
