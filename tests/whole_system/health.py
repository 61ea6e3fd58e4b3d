"""The second and the third check: green health means progress, and health turns green after a mishap."""

import contextlib
import faulthandler
import re
import shlex
import threading
import time

from tests.harness import panics
from tests.whole_system.ledger import Finding, require
from tests.whole_system.system import Refused

# The seconds after which the operator runs the command that health prints, and after which it is a finding.
REMEDY_AFTER, RECOVERY_LIMIT = 25, 120
ONLY_SHOWS = re.compile(r"\w+ (status|health|info|list|describe|connections|verify|check)\b")
DISCARDS = re.compile(r"discard-|--store-lost|--accept-gaps|--force|topic (trim|empty)|cluster (recover|remove)")


def commands_of(findings):
    """The commands in problems or reminders that change something. TOPIC stands for the topic that a finding names first."""
    commands = []
    for text in [f"{finding['summary']} {finding['next_step']}" for finding in findings]:
        topic = re.search(r"`([\w.-]+)`|$", text)[1] or "TOPIC"
        commands += [command.replace("TOPIC", topic) for command in re.findall("`laminarmq ([^`]*)`", text)]
    return [command for command in commands if not ONLY_SHOWS.match(command)]


class Health:
    """Asks a cluster for its health each second."""

    def __init__(self, cluster):
        self.cluster, self.green_since, self.problems = cluster, None, []
        # The time of the request for the latest report.
        self.asked_at = 0
        threading.Thread(target=self.watch, daemon=True).start()

    def watch(self):
        while True:
            asked_at = time.monotonic()
            try:
                report = self.cluster.call("GET", "cluster")
            except Refused as failure:
                report = {"healthy": False, "problems": [{"summary": str(failure), "next_step": ""}]}
            self.problems = report["problems"]
            self.green_since = (self.green_since or time.monotonic()) if report["healthy"] else None
            self.asked_at = asked_at
            time.sleep(1)

    def green_seconds(self):
        since = self.green_since
        return time.monotonic() - since if since else 0

    def has_recovered(self, since):
        """A report from before this time does not count, because it may precede a change."""
        return self.asked_at > since and self.green_seconds() >= 2

    def remedies(self):
        return commands_of(self.problems)

    def describe(self):
        return " ".join(f"{problem['summary']} {problem['next_step']}" for problem in self.problems)


class Watch:
    def __init__(self, system):
        self.system, self.applications = system, []
        self.health = {cluster: Health(cluster) for cluster in system.clusters}

    def green_seconds(self, application):
        """A mirror also depends on its source."""
        return min(self.health[cluster].green_seconds() for cluster in [application.cluster, self.system.main])

    def raise_findings(self):
        for application in self.applications:
            if application.finding:
                raise application.finding

    def check(self):
        """Raises what the applications have found, and a stall during which health was green."""
        self.system.supervise()
        panics.check_logs()
        self.raise_findings()
        for application in self.applications:
            stalled = min(time.monotonic() - application.progressed_at, self.green_seconds(application))
            what = f"{application.name} has made no progress for {stalled:.0f} s of green health: {application.last_failure}"
            if stalled >= application.patience:
                self.write_stacks()
                raise Finding(what)

    def write_stacks(self):
        """They show whether an application that has stalled waits for the broker, or for its own library."""
        with open(self.system.directory / "stacks.log", "w") as log:
            faulthandler.dump_traceback(log)

    def laggards(self, since):
        return [application for application in self.applications if application.is_awaited and application.progressed_at < since]

    def await_verdict(self, since):
        """Until each application has made progress after this time, or health has failed for it."""
        while any(self.green_seconds(application) for application in self.laggards(since)):
            self.check()
            time.sleep(0.5)

    def await_recovery(self, has_one_mishap):
        """Until health is green and each application has made progress. Returns false if that needs more than the test can do."""
        began, has_run = time.monotonic(), False
        while self.laggards(began) or not all(self.health[it].has_recovered(began) for it in self.system.clusters):
            self.check()
            waited = time.monotonic() - began
            for health in [self.health[it] for it in self.system.clusters if not self.health[it].green_seconds()]:
                if waited > REMEDY_AFTER and not has_run and health.remedies():
                    has_run = self.run_remedy(health, has_one_mishap)
                if waited > RECOVERY_LIMIT:
                    require(not has_one_mishap, f"{health.cluster.name} does not recover: {health.describe()}")
                    return False
            time.sleep(0.5)
        return True

    def run_remedy(self, health, has_one_mishap):
        command = health.remedies()[0]
        if DISCARDS.search(command):
            # Each mishap leaves a copy of every record. The advice may be for a problem that is about to end.
            if has_one_mishap and "discard-" in command:
                raise Finding(f"health advises to discard records: {health.describe()}")
            return False
        print(f"   running `{command}` in {health.cluster.name}", flush=True)
        with contextlib.suppress(Refused):
            health.cluster.run_confirmed(*shlex.split(command))
        return True
