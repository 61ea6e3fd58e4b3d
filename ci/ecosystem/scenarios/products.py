"""Products from PyPI, with the applications in applications/: Quix Streams, Bytewax and Celery."""
import os
import shutil
import subprocess

import common
from testbed import ROOT, Failed, eventually

IS_SHORT = False
PACKAGES = ["quixstreams==3.28.2", "bytewax==0.21.1", "celery==5.7.0"]
# The latest release of Bytewax has no build for a newer one.
PYTHON = "python=3.12"
WORDS = [b"tea", b"milk", b"tea", b"sugar"] * 25


def install():
    """Returns a Python with the products. They need other versions of the client than the scenarios."""
    prefix = subprocess.check_output([f"{ROOT}/ci/conda", "products", PYTHON, "pip"], text=True).strip()
    python = f"{prefix}/bin/python"
    subprocess.run([python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", *PACKAGES], check=True)
    return python


def observe(bed):
    python = install()
    env = {**os.environ, "BROKERS": bed.address, "PYTHONPATH": f"{ROOT}/ci/ecosystem/applications", "PYTHONDONTWRITEBYTECODE": "1"}

    def run_until(name, arguments, is_done):
        process = bed.start(name, [python, "-m", *arguments], env=env)
        eventually(f"{name} has all results", lambda: process.poll() is not None or is_done())
        if process.poll() is not None:
            raise Failed(f"{name} exited:\n{bed.last_lines(name)}")
        bed.stop(process)

    def counts(name, arguments, total):
        """Runs an application that writes a count for each word to the topic of its name. Returns the last counts."""
        run_until(name, arguments, lambda: len(list(common.read(bed.address, name))) >= total)
        return sorted({key.decode(): int(value) for _, _, _, key, value, _ in common.read(bed.address, name)}.items())

    for topic in ("product-words", "quix", "bytewax"):
        bed.must(f"kafka-topics --create --topic {topic} --partitions 2")
    for number, run in enumerate(("first run", "state restored"), 1):
        common.write(bed.address, "product-words", [(len(word) % 2, 0, word, word, []) for word in WORDS])
        yield f"Quix Streams, {run}", counts("quix", ["quix_counts"], number * len(WORDS))
        shutil.rmtree(f"{bed.directory}/state")
    yield "Bytewax", counts("bytewax", ["bytewax.run", "bytewax_counts"], 2 * len(WORDS))

    os.mkdir(squares := f"{bed.directory}/squares")
    bed.run("tasks", [python, "-m", "celery_squares", "20"], env=env)
    worker = "celery -A celery_squares worker --pool solo --without-mingle --without-gossip --without-heartbeat"
    run_until("celery", worker.split(), lambda: len(os.listdir(squares)) == 20)
    yield "Celery", sorted(map(int, os.listdir(squares)))
