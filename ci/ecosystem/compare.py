"""Every call of the Java client, with valid and invalid arguments.

An outcome is the content of the result or the class of the exception. Each difference must match a line of the table under
"Calls of the Java client" in ci/ecosystem/README.md, which gives the reason, and each line of the table must match a difference.
"""
import fnmatch
import os
import re
import subprocess
import sys
import tempfile

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.append(ROOT)
from tests.harness import panics

DIRECTORY = os.environ["ECOSYSTEM_DIR"]
PAGE = "ci/ecosystem/README.md"
IS_SHORT = False
HEADING = "## Calls of the Java client"
# Seconds for all calls at one broker.
CALLS_SECONDS = 600


def call_all(address, file):
    """Makes all calls at a broker. Returns the outcomes by call."""
    command = ["java", "-Xmx512m", "-XX:+UseSerialGC", f"-Dlog4j2.configurationFile={ROOT}/ci/ecosystem/log4j2.properties",
               "-cp", f"{DIRECTORY}/classes:{DIRECTORY}/lib/*", "Calls", address, file]
    subprocess.run(command, check=True, timeout=CALLS_SECONDS)
    with open(file, encoding="utf-8") as lines:
        return dict(line.rstrip("\n").split("\t", 1) for line in lines)


def at_kafka(directory):
    os.mkdir(f"{directory}/kafka")
    return call_all(f"kafka:{directory}/kafka", f"{directory}/kafka.txt")


def at_laminarmq(directory):
    command = [os.environ["LAMINARMQ_BIN"], "serve", "--listen", "127.0.0.1:0", "--data-dir", f"{directory}/data",
               "--http", "off", "--group-initial-rebalance-delay", "0"]
    broker = panics.start(command, f"{directory}/log", cwd=directory, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          text=True)
    try:
        for line in broker.stdout:
            if found := re.search(r"ready kafka=(\S+)", line):
                return call_all(found[1], f"{directory}/laminarmq.txt")
        with open(f"{directory}/log", encoding="utf-8") as log:
            sys.exit(f"the broker did not start:\n{log.read()}")
    finally:
        broker.terminate()
        if broker.wait(60) != 0:
            sys.exit(f"the broker exited with status {broker.returncode}")
        panics.check_logs()


def explained():
    """The patterns of the table in the documentation."""
    with open(f"{ROOT}/{PAGE}", encoding="utf-8") as page:
        section = page.read().partition(HEADING)[2].partition("\n#")[0]
    return re.findall(r"^\| `([^`]+)` \|", section, re.MULTILINE)


def part_that_differs(mine, other, length=110):
    start = len(os.path.commonprefix([mine, other]))
    start = max(0, start - 30)
    return ("... " if start else "") + mine[start:start + length]


def main(show_all):
    with tempfile.TemporaryDirectory() as directory:
        kafka = at_kafka(directory)
        here = at_laminarmq(directory)
    patterns = explained()
    used = set()
    unexplained = 0
    differences = [call for call in kafka if kafka[call] != here.get(call)]
    for call in differences:
        matching = {pattern for pattern in patterns if fnmatch.fnmatchcase(call, pattern)}
        used |= matching
        unexplained += not matching
        if show_all or not matching:
            there, got = kafka[call], here.get(call, "not called")
            print(f"{call}\n    Kafka      {part_that_differs(there, got)}\n    laminarmq  {part_that_differs(got, there)}")
    outdated = [pattern for pattern in patterns if pattern not in used]
    for pattern in outdated:
        print(f"{PAGE}: no call that matches `{pattern}` ends differently any longer")
    print(f"{len(kafka) - len(differences)} of {len(kafka)} calls end in the same way; "
          f"{len(differences) - unexplained} differences are explained in {PAGE}, {unexplained} are not")
    return 1 if unexplained or outdated or kafka.keys() != here.keys() else 0
