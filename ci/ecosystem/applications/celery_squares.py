"""A task for Celery that creates a file named after a square. As a program, this queues the given number of tasks."""
import os
import pathlib
import sys

from celery import Celery

app = Celery(broker="confluentkafka://" + os.environ["BROKERS"].split(",")[0])
app.conf.broker_transport_options = {"allow_create_topics": True}


@app.task(name="square")
def square(number):
    pathlib.Path(f"squares/{number * number}").touch()


if __name__ == "__main__":
    for task in range(int(sys.argv[1])):
        square.delay(task)
