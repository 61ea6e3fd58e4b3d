"""A queue as a worker sees it over HTTP."""

from dataclasses import dataclass

from tests.harness.clusters import known_to_all
from tests.harness.nodes import Node
from tests.harness.waiting import eventually

# No test waits so long, and few run at that time.
YEARLY = {"cron": "30 2 1 7 *", "tz": "Europe/Berlin"}


@dataclass
class Queue:
    node: Node
    name: str

    @classmethod
    def create(cls, nodes, name, **options):
        """No lease ends by itself, and no retry waits, unless a test asks for it."""
        nodes[0].call("POST", "queues", {"name": name, "lease": 600, "backoff": 0} | options)
        known_to_all(nodes, name)
        return cls(nodes[0], name)

    @property
    def path(self):
        return f"queues/{self.name}"

    @property
    def dead_letters(self):
        return Queue(self.node, f"dlq.{self.name}")

    def at(self, node):
        return Queue(node, self.name)

    def post(self, action, body=None, **query):
        return self.node.call("POST", f"{self.path}/{action}", body, **query)

    def failure(self, action, body=None, **query):
        return self.node.failure("POST", f"{self.path}/{action}", body, **query)

    def send(self, *values, **query):
        self.post("jobs", "\n".join(values).encode(), format="lines", **query)

    def receive(self, **query):
        return self.post("receive", **query)["jobs"]

    def take(self, count, **query):
        jobs = []
        while len(jobs) < count:
            received = self.receive(limit=count - len(jobs), wait=50, **query)
            assert received, f"only {len(jobs)} of {count} jobs have arrived"
            jobs += received
        return jobs

    def poll(self, login=...):
        """Starts a long poll, and returns its connection."""
        connection, headers = self.node.connect(login)
        connection.request("POST", f"/v1/{self.path}/receive?wait=50", headers=headers)
        return connection

    def finish(self, job, outcome, **query):
        self.post(f"leases/{job['receipt']}/{outcome}", **query)

    def finish_all(self, jobs, outcome):
        outcomes = [{"receipt": job["receipt"], "outcome": outcome} for job in jobs]
        assert self.post("outcomes", {"outcomes": outcomes}) == {"failures": []}

    def peek(self, **query):
        return self.node.get(f"{self.path}/jobs", **query)["jobs"]

    def describe(self):
        return self.node.get(self.path)

    def reaches(self, **counts):
        wanted = dict.fromkeys(["ready", "held", "delayed", "failed"], 0) | counts
        eventually(f"the counts {wanted}", lambda: wanted.items() <= self.describe().items())

    def redrive(self):
        """Returns the numbers of moved and of skipped letters."""
        steps = [self.post("redrive")]
        while steps[-1]["next"]:
            steps.append(self.post("redrive", cursor=steps[-1]["next"]))
        return sum(step["moved"] for step in steps), sum(step["skipped"] for step in steps)

    def leaders(self):
        def known():
            leaders = [state["leader"] for state in self.node.get(f"topics/{self.name}")["partition_states"]]
            return all(leaders) and leaders

        return eventually("the leaders", known)


def headers_of(job):
    return {header["key"]: header["value"] for header in job["headers"]}


def due_of(job):
    return int(headers_of(job)["laminarmq-schedule-due"])


def set_schedule(queue, name, schedule, **query):
    return queue.node.call("PUT", f"{queue.path}/schedules/{name}", schedule, **query)


def show(queue, name, **query):
    return queue.node.get(f"{queue.path}/schedules/{name}", **query)
