"""Applications move four times between two secured clusters. LAMINARMQ_SEED selects another schedule."""

import contextlib
import json
import os
import random
import time

import pytest

from tests.harness.clusters import cluster, healthy
from tests.harness.mirrors import Pair
from tests.harness.nodes import ADMIN
from tests.harness.waiting import eventually
from tests.mirrors.standby_checker import LETTERS, QUEUE, TOPIC, History, acls, check_forced, check_planned
from tests.mirrors.standby_load import DELIVERIES_MAX, Load, Operator, create_users

pytestmark = pytest.mark.long

ROUNDS = 30
SEED = os.environ.get("LAMINARMQ_SEED", "1")
FLAGS = ["--group-initial-rebalance-delay", "0s"]
TOPICS = [TOPIC, QUEUE, LETTERS]


def login(nodes, prefix="--"):
    password = nodes[0].directory.parent / "password"
    return [f"{prefix}user={ADMIN[0]}", f"{prefix}password-file={password}"]


def lag_of(output):
    """In seconds, or None while a topic has none."""
    lags = {topic["topic"]: topic["lag_ms"] for topic in json.loads(output)["topics"]}
    return None if any(lags.get(topic) is None for topic in TOPICS) else max(lags.values()) / 1000


class Move:
    """From the cluster in use to the other one."""

    def __init__(self, name, sources, targets, history):
        self.name, self.sources, self.targets, self.history = name, sources, targets, history
        self.source, self.target = sources[0], targets[0]
        flags = ["--security=sasl_plaintext", *login(sources), "--to-security=sasl_plaintext", *login(targets, "--to-")]
        self.pair = Pair(self.source, self.target, [*flags, "--acls", "--no-schemas"])
        self.load = Load(self.source, history, random.Random(f"{SEED} {name}"))
        self.load.warm_up()

    def at_target(self, *words, status=0):
        return self.target.run(*words, "--security=sasl_plaintext", *login(self.targets), status=status)

    def status(self):
        return self.at_target("mirror", "status", "--json", status=None)

    def await_sync(self, meanwhile=lambda: time.sleep(0.5)):
        """Until `mirror status` says that the target has all that the source has now."""
        now = time.monotonic()

        def is_in_sync():
            meanwhile()
            asked, status = time.monotonic(), self.status()
            return status.returncode == 0 and (lag := lag_of(status.stdout)) is not None and asked - lag > now

        eventually("a mirror that is in sync", is_in_sync, seconds=180)

    @contextlib.contextmanager
    def mirroring(self, *flags):
        """The lag of a new mirror counts from its creation, so only a later moment shows that its first copy is complete."""

        def has_begun():
            topics = json.loads(self.status().stdout)["topics"]
            return sum(topic["lag_records"] is not None for topic in topics) == len(TOPICS)

        with self.pair.running(*flags):
            eventually("the start of the mirror", has_begun)
            self.await_sync()
            yield

    def named_acls(self, leftovers):
        """A denial gives nobody a right, so `promote` need not warn of it."""
        verified, promoted = self.pair.run("verify", status=1).stdout, self.pair.promote("--dry-run").stdout
        found = [acl for acl in map(dict, leftovers) if f"`{acl['name']}`" in verified]
        named = [acl for acl in found if acl["permission"] == "deny" or f"`{acl['name']}`" in promoted]
        assert named, (leftovers, verified, promoted)
        return named

    def remove_leftover_acls(self, excusable):
        """The mirror may keep an ACL that it cannot know to be a copy. The commands must then name it, some at a time."""
        leftovers = acls(self.target) - acls(self.source)
        assert leftovers <= excusable
        print(f"{self.name}: only the target has {len(leftovers)} ACLs")
        while leftovers:
            for acl in self.named_acls(leftovers):
                self.target.call("DELETE", "acls", **acl)
                leftovers.remove(tuple(sorted(acl.items())))

    def planned(self, *flags, is_paused):
        load = self.load
        # The target misses these changes, because no mirror runs.
        load.run(1)
        excusable = acls(self.target) - (acls(self.source) if "--reverse" in flags else set())
        with self.mirroring(*flags):
            load.run(ROUNDS)
            load.events.stop()
            load.jobs.finish_held()
            self.await_sync()
            self.remove_leftover_acls(excusable)
            self.pair.run("verify")
            self.promote_after_last_changes(is_paused)
        print(f"{self.name}: {check_planned(self.source, self.target, self.history)}")

    def promote_after_last_changes(self, is_paused):
        """No wait follows the last changes, so the promotion itself must copy them."""
        jobs, operator = self.load.jobs, self.load.operator
        jobs.hold_one()
        assert QUEUE in self.pair.promote(status=1).stderr
        for step in [jobs.finish_held, jobs.send, jobs.cancel, jobs.discard_letter, operator.alter, operator.grant]:
            step()
        if is_paused:
            operator.pause()
        self.pair.promote()

    def forced(self):
        with self.mirroring("--reverse"):
            self.remove_leftover_acls(set())
            began = time.monotonic()
            self.load.run(ROUNDS)
            self.load.jobs.hang(DELIVERIES_MAX)
            self.load.jobs.hang(1)
            self.await_sync(meanwhile=lambda: self.load.run(1))
            self.load.run(2)
            self.load.jobs.hold_one()
            self.load.events.write()
            for node in self.sources:
                node.kill()
            self.load.events.abandon()
            # This group has had members in the target, when that was the cluster in use.
            refusal = self.pair.promote("--force", status=1).stderr
            assert "`billing`" in refusal and "--keep-offsets" in refusal
            asked = time.monotonic()
            lag = lag_of(self.pair.promote("--force", "--keep-offsets", "--json").stdout)
            assert time.monotonic() - lag > began, "this lag would excuse the loss of everything"
        self.restart_sources()
        print(f"{self.name}: lag {lag} s, {check_forced(self.source, self.target, self.history, asked - lag)}")

    def restart_sources(self):
        for node in self.sources:
            node.start()
        for node in self.sources:
            node.ready()
        healthy(self.sources)


def drain(node, history):
    load = Load(node, history, random.Random(SEED))
    load.warm_up()
    load.events.stop()
    load.jobs.drain()


def test_standby_takes_over_every_kind_of_state(tmp_path):
    with contextlib.ExitStack() as stack:
        main, standby = (stack.enter_context(cluster(tmp_path / it, 3, FLAGS, logins=True)) for it in ["main", "standby"])
        history = History()
        create_users(main[0])
        create_users(standby[0])
        Operator(main[0], history, random.Random(SEED)).set_up(main)

        Move("planned", main, standby, history).planned(is_paused=True)
        Move("back", standby, main, history).planned("--reverse", is_paused=False)
        Move("forced", main, standby, history).forced()
        last = Move("back again", standby, main, history)
        last.at_target("topic", "delete", *TOPICS, "--yes")
        last.planned(is_paused=True)
        drain(main[0], history)
        healthy(main)
