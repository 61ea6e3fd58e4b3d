"""Compares a promoted cluster with what the clients have learned before. It uses only librdkafka and the HTTP API.

The state of an application is a set of facts. A fact has a key, such as `("job", "j7")`, and is None while it does not exist.
"""

import itertools
import math
import time
from collections import Counter, defaultdict
from dataclasses import dataclass

from confluent_kafka import TopicPartition

from tests.harness.mirrors import consumer, records
from tests.harness.waiting import eventually

TOPIC, QUEUE, LETTERS = "events", "mails", "dlq.mails"
PARTITIONS = 2
GROUPS = ["billing", "audit"]
SETTINGS = ["paused", "max_deliveries", "lease", "backoff", "max_backoff", "max_delay", "id_window", "max_held", "max_bytes"]
CLERK = ("clerk", "the password of clerk")
# In seconds. Such a delay outlasts the drill. A job with a short one may become ready at any moment, so it counts as waiting.
LONG_DELAY = 86_400
FINISHED = ("finished", None)


@dataclass
class Change:
    value: object
    # None if the fact may have had this value, although no response has said so.
    acknowledged: float | None


class History:
    """The values of each fact since the last promotion."""

    def __init__(self):
        self.changes = defaultdict(lambda: [Change(None, -math.inf)])
        self.deaths, self.unanswered = set(), set()

    def begin(self, key, value):
        self.changes[key] = [Change(value, -math.inf)]

    def note(self, key, value):
        self.changes[key].append(Change(value, time.monotonic()))

    def allow(self, key, value):
        self.changes[key].append(Change(value, None))

    def latest(self, key):
        return next(change.value for change in reversed(self.changes[key]) if change.acknowledged is not None)

    def names(self, kind):
        return sorted(name for its_kind, name in self.changes if its_kind == kind)

    def facts(self, kind):
        return {name: value for name in self.names(kind) if (value := self.latest((kind, name))) is not None}

    def since(self, key, horizon):
        """The value at that time, and all later ones."""
        changes = self.changes[key]
        older = [index for index, it in enumerate(changes) if it.acknowledged is not None and it.acknowledged <= horizon]
        return [change.value for change in changes[older[-1] :]]

    def changed_before(self, horizon):
        changes = [(kind, change.acknowledged) for (kind, _), changes in self.changes.items() for change in changes]
        return Counter(kind for kind, moment in changes if moment is not None and -math.inf < moment <= horizon)

    def continue_from(self, facts):
        for key in self.changes.keys() | facts.keys():
            self.begin(key, facts.get(key))
        self.deaths, self.unanswered = set(), set()


def place_of(job):
    return f"{job['partition']}-{job['offset']}"


def acls(node):
    return {tuple(sorted(acl.items())) for acl in node.get("acls")["acls"]}


def is_allowed(node, topic):
    status = node.send("GET", f"/v1/topics/{topic}", login=CLERK).status
    assert status in (403, 404), f"the topic {topic} of a right does not exist, but the status is {status}"
    return status == 404


def committed_offsets(node, group):
    with consumer(node, group) as client:
        found = client.committed([TopicPartition(TOPIC, number) for number in range(PARTITIONS)], 60)
    return {(group, it.partition): (it.offset, it.metadata) for it in found if it.offset >= 0}


def shown_job(node, queue, place):
    """Waits while the job moves to the dead letters."""

    def settled():
        job = node.get(f"queues/{queue}/jobs/{place}")
        return job["state"] != "failed" and job

    job = eventually(f"the dead letter of {place}", settled)
    is_delayed = job["state"] == "delayed" and job["due"] > (time.time() + LONG_DELAY / 2) * 1000
    state = "waiting" if job["state"] in ("ready", "delayed") and not is_delayed else job["state"]
    return {"state": state, "deliveries": job["deliveries"], "due": job["due"] if is_delayed else None}


def place_of_id(node, name):
    response = node.send("GET", f"/v1/queues/{QUEUE}/jobs/id:{name}")
    assert response.status in (200, 404), response.body
    return response.data["job"] if response.status == 200 else None


def values_by_place(log):
    return {f"{partition}-{offset}": content[2].decode() for (partition, offset), content in log.items()}


def read_state(node, history):
    """Only the names of ids and rights come from the history, because no request lists those that do not exist."""
    state = {topic: records(node, topic) for topic in [TOPIC, QUEUE]}
    state["jobs"] = {place: shown_job(node, QUEUE, place) for place in values_by_place(state[QUEUE])}
    state[LETTERS] = records(node, LETTERS)
    state["letters"] = {place: shown_job(node, LETTERS, place) for place in values_by_place(state[LETTERS])}
    state["ids"] = {name: place_of_id(node, name) for name in history.names("job")}
    state["offsets"] = {key: value for group in GROUPS for key, value in committed_offsets(node, group).items()}
    described = node.get(f"queues/{QUEUE}")
    state["settings"] = {name: described[name] for name in SETTINGS}
    state["acls"] = dict.fromkeys(acls(node), True)
    state["rights"] = {topic: is_allowed(node, topic) for topic in history.names("right")}
    return state


def position(log, partition, offset):
    """A forced promotion moves a group across the gap in the offsets, which changes nothing that it reads."""
    return max((other + 1 for number, other in log if number == partition and other < offset), default=0)


def facts_of(state):
    names = values_by_place(state[QUEUE])
    kinds = {
        "record": {value: place for place, value in values_by_place(state[TOPIC]).items()},
        "offset": {key: position(state[TOPIC], key[1], offset) for key, (offset, _) in state["offsets"].items()},
        "place": {name: place for place, name in names.items()},
        "job": {names[place]: (job["state"], job["deliveries"]) for place, job in state["jobs"].items()},
        "id": state["ids"],
        "letters": Counter(values_by_place(state[LETTERS]).values()),
        "discarded": {place: True for place, letter in state["letters"].items() if letter["state"] == "finished"},
        "setting": state["settings"],
        "acl": state["acls"],
        "right": state["rights"],
    }
    assert len(kinds["record"]) == len(state[TOPIC]) and len(kinds["job"]) == len(names), "a record or a job is stored twice"
    return {(kind, name): value for kind, found in kinds.items() for name, value in found.items()}


def require_none(faults):
    kinds = itertools.groupby(sorted(faults), lambda fault: fault.split()[0])
    examples = [fault for _, of_kind in kinds for fault in itertools.islice(of_kind, 5)]
    assert not faults, f"{len(faults)} faults, among them:\n" + "\n".join(examples)


def deviations(history, facts, allowed):
    keys = (history.changes.keys() | facts.keys()) - history.unanswered
    return [f"{key} is {facts.get(key)}, not one of {allowed(key)}" for key in keys if facts.get(key) not in allowed(key)]


def differences(old, new):
    pairs = [(kind, key, old[kind].get(key), new[kind].get(key)) for kind in old for key in old[kind].keys() | new[kind].keys()]
    return [f"{kind} {key}: {before} has become {after}" for kind, key, before, after in pairs if before != after]


def vanished_jobs(history, facts):
    """The outcome and the letter are in different topics. Each alone may be recent enough to be lost, but the job is not."""
    vanished = [name for name in history.deaths if facts.get(("job", name)) == FINISHED and ("letters", name) not in facts]
    return [f"the job {name} has failed and is finished, but it has no dead letter" for name in vanished]


def check_counts(node, state):
    unfinished = [sum(job["state"] != "finished" for job in state[kind].values()) for kind in ["jobs", "letters"]]

    def counts():
        described = node.get(f"queues/{QUEUE}")
        return [described["ready"] + described["delayed"], described["dead"]]

    eventually(f"{unfinished} as the numbers of unfinished and dead jobs", lambda: counts() == unfinished)


def check_ids(node, history):
    """Sends the jobs again. A lost one must be stored now, or its sender could not repair the loss."""
    for name in history.names("job"):
        known, is_lost = history.latest(("id", name)), history.latest(("job", name)) is None
        assert not (known and is_lost), f"the id {name} has arrived without its job"
        assert known or is_lost, f"the job {name} has arrived without its id"
        sent = node.call("POST", f"queues/{QUEUE}/jobs", name.encode(), id=name)
        assert sent["duplicate"] != is_lost and known in (None, place_of(sent)), (name, known, sent)
        if is_lost:
            note_job(history, name, place_of(sent), "waiting")


def note_job(history, name, place, state):
    history.note(("place", name), place)
    history.note(("id", name), place)
    history.note(("job", name), (state, 0))


def finish_check(node, history, state):
    """Returns figures for the log of the test."""
    facts = facts_of(state)
    behind = Counter(kind for kind, name in list(history.changes) if facts.get((kind, name)) != history.latest((kind, name)))
    finished = [name for name, job in history.facts("job").items() if job == FINISHED]
    repeats = sum(facts.get(("job", name), FINISHED) != FINISHED for name in finished)
    check_counts(node, state)
    if state["settings"]["paused"]:
        assert node.call("POST", f"queues/{QUEUE}/receive")["jobs"] == []
    history.continue_from(facts)
    check_ids(node, history)
    sizes = {"records": len(state[TOPIC]), "letters": len(state[LETTERS]), "ACLs": len(state["acls"])}
    return sizes | {"jobs": Counter(job["state"] for job in state["jobs"].values()), "behind": behind, "repeats": repeats}


def check_planned(old, new, history):
    state = read_state(new, history)
    faults = deviations(history, facts_of(state), lambda key: [history.latest(key)])
    require_none(faults + differences(read_state(old, history), state))
    return finish_check(new, history, state)


def check_forced(old, new, history, horizon):
    """`old` has restarted since. What was acknowledged before the time `horizon` must have arrived."""
    state = read_state(new, history)
    facts = facts_of(state)
    require_none(deviations(history, facts, lambda key: history.since(key, horizon)) + vanished_jobs(history, facts))
    for topic in [TOPIC, QUEUE]:
        ends = {partition: offset for partition, offset in sorted(state[topic])}
        assert state[topic] == {place: it for place, it in records(old, topic).items() if place[1] <= ends[place[0]]}, topic
    required = history.changed_before(horizon)
    return finish_check(new, history, state) | {"changes older than the lag": required}
