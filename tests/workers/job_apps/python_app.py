import sys

from laminarmq_worker import Worker, send
from tasks import perform, send_all

if sys.argv[1] == "send":
    send_all(lambda task, delay: send("python", task, delay=delay or None))
else:
    Worker("python", lambda job: perform(job.json()), concurrency=4).run()
