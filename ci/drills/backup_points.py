"""Backs up a default node, and then three secured ones, under an exactly-once pipeline, compaction, a queue and kills.

All data directories are then deleted, and five points are restored. backup_checker.py has the rules for each of them.
"""
# mypy: allow-untyped-calls

import json
import random
import secrets
import shutil
import signal
import sys
import time
from pathlib import Path
from typing import Any

import backup_checker as checker
import common
from backup_clients import JOBS, ORDERS, OUTPUTS, PARTITIONS, RESULTS, TABLE, Access, Collector, Pipeline, Shop, Worker
from common import Failed, Node
from confluent_kafka import KafkaException

POINTS = 5
# Successes of each client between two events.
STEPS = 5


class Site:
    """The nodes, and what outlasts their data directories: the store, its key, and the settings of clients."""

    def __init__(self, directory: Path, size: int, store: str | None) -> None:
        self.directory = directory
        (directory / "store").mkdir(parents=True)
        self.store = [f"{store}/{secrets.token_hex(8)}" if store else f"file://{directory}/store"]
        self.admin: list[str] = []
        self.is_secured = size > 1
        self.nodes: list[Node] = [Node(f"{directory}/node")]
        if self.is_secured:
            for name in ("key", "secret", "admin", "shop"):
                (directory / name).write_text(secrets.token_hex(32))
            self.store += ["--backup-key-file", f"{directory}/key"]
            self.admin = ["--user", "admin", "--password-file", f"{directory}/admin", "--tls-ca", f"{directory}/ca.pem"]
            self.nodes = common.cluster(directory, arguments=["--secure", "--cluster-secret-file", f"{directory}/secret"])
        self.settings = [node.arguments for node in self.nodes]
        self.brokers: str = common.addresses(self.nodes)

    def run(self, *words: str) -> str:
        return str(common.run(self.brokers, *words, *self.admin))

    def ask(self, *words: str) -> dict[str, Any]:
        return report_in(self.run(*words, "--json"))

    def start(self, *flags: str) -> None:
        for node, settings in zip(self.nodes, self.settings, strict=True):
            node.arguments = [*settings, *flags]
        common.start_all(self.nodes)

    def await_success(self, *words: str) -> None:
        try:
            common.eventually(" ".join(words), lambda: common.succeeds(self.brokers, *words, *self.admin))
        except Failed:
            # The error of a last attempt has the output of the command.
            self.run(*words)

    def begin(self, *flags: str) -> Access:
        """Starts the nodes for the first time, with their backup."""
        password = ["--admin-password-file", f"{self.directory}/admin"] if self.is_secured else []
        self.start("--backup", *self.store, *flags, *password)
        if self.is_secured:
            shutil.copy(f"{self.nodes[0].data}/security/ca.pem", self.directory)
        self.await_success("backup", "now")
        return Access(self.brokers, self.create_login() if self.is_secured else {})

    def create(self) -> Access:
        access = self.begin("--backup-interval", "1s")
        shape = ["-p", str(PARTITIONS), "-r", str(len(self.nodes))]
        self.run("topic", "create", ORDERS, RESULTS, *OUTPUTS, *shape)
        compaction = ["cleanup.policy=compact", "segment.ms=1000", "delete.retention.ms=1000", "min.cleanable.dirty.ratio=0.01"]
        self.run("topic", "create", TABLE, *shape, *(word for config in compaction for word in ("-c", config)))
        self.run("queue", "create", JOBS, *shape, "--lease", "5s", "--backoff", "10ms")
        return access

    def create_login(self) -> dict[str, str]:
        self.run("user", "create", "shop", "--new-password-file", f"{self.directory}/shop")
        self.run("acl", "create", "--principal", "shop", "--operation", "all", "--topic=*", "--group=*", "--transactional-id=*")
        return {
            "security.protocol": "sasl_ssl",
            "ssl.ca.location": f"{self.directory}/ca.pem",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": "shop",
            "sasl.password": (self.directory / "shop").read_text(),
        }

    def next_point(self) -> dict[str, Any]:
        """Waits for a complete point that the interval has caused."""
        after_ms = time.time() * 1000

        def later() -> list[dict[str, Any]]:
            [history] = report_in(common.run("", "backup", "list", "--from", *self.store, "--json"))["histories"]
            return [it for it in history["points"] if it["complete"] and it["time_ms"] > after_ms]

        return dict(common.eventually("a complete point", later)[0])

    def destroy(self) -> None:
        for node in self.nodes:
            node.stop(signal.SIGKILL)
            shutil.rmtree(node.data)

    def restore(self, number: int, *flags: str) -> None:
        command = ["cluster", "recover", "--from", *self.store, "--point", str(number), "--yes", "--json"]
        nodes = ["--nodes", "1,2,3"] if len(self.nodes) > 1 else []
        report = report_in(common.run("", *command, "--data-dir", f"{self.directory}/new", *nodes))
        for node, new in zip(self.nodes, report["directories"], strict=True):
            shutil.move(new["data_dir"], node.data)
        self.start(*flags, *(["--cluster-id", report["cluster_id"]] if nodes else []))
        self.await_success("cluster", "health")


def report_in(output: str) -> dict[str, Any]:
    return dict(json.loads(output.splitlines()[0]))


def run_load(site: Site, access: Access, responses: checker.Responses, chance: random.Random) -> list[dict[str, Any]]:
    """Returns a point from after each kill. A node of a cluster is still down at that point."""

    def is_compacted() -> bool:
        changes = len(responses.committed)
        return len(access.read(TABLE)) < changes / 2

    shop, pipeline, worker = clients = [kind(kind.__name__, access, responses) for kind in (Shop, Pipeline, Worker)]
    points = []
    with shop.running(), pipeline.running(), worker.running():
        for number in range(POINTS):
            for client in clients:
                client.await_successes(STEPS)
            if number == POINTS // 2:
                common.eventually("a compaction", is_compacted)
            time.sleep(chance.random())
            victim = chance.choice(site.nodes)
            victim.stop(signal.SIGKILL)
            if len(site.nodes) == 1:
                victim.start()
            for client in clients:
                client.await_successes(STEPS)
            points.append(site.next_point())
            if len(site.nodes) > 1:
                victim.start()
    return points


def collect_jobs(site: Site, access: Access) -> set[str]:
    collector = Collector("collector", access, checker.Responses())
    with collector.running():
        common.eventually("an empty queue", lambda: site.ask("queue", "describe", JOBS)["unfinished"] == 0)
    return collector.received


def continue_pipeline(access: Access) -> checker.Responses:
    responses = checker.Responses()
    shop, pipeline = Shop("new", access, responses), Pipeline("pipeline", access, responses)
    with shop.running():
        shop.await_successes(STEPS)
    with pipeline.running():
        common.eventually(
            "the pipeline gets the new orders", lambda: all(it.name in responses.committed for it in responses.ordered)
        )
    return responses


def check(site: Site, access: Access, responses: checker.Responses, point: dict[str, Any]) -> None:
    point_time = point["time_ms"] / 1000
    stored = access.stored()
    findings = [*checker.of_point(responses, point_time, stored), *checker.of_pipeline(stored)]
    delivered = collect_jobs(site, access)
    settled = {*access.names(RESULTS), *access.names(f"dlq.{JOBS}")}
    findings += checker.of_jobs(responses, point_time, stored, settled, delivered)
    new = continue_pipeline(access)
    continued = access.stored()
    findings += [*checker.of_pipeline(continued), *checker.of_new_orders(responses, new, continued)]
    title = f"nodes={len(site.nodes)} point {point['point']}"
    if findings:
        raise Failed(f"{title}: {'; '.join(findings)}")
    counts = f"{len(stored.orders)} orders, {len(stored.consumed)} consumed, {len(delivered)} unfinished jobs"
    print(f"backup: {title}: passed with {counts}", file=sys.stderr)


def main(directory: str, nodes: int | None = None, seed: int | None = None, store: str | None = None) -> str:
    sizes = [nodes] if nodes else [1, 3]
    for size in sizes:
        site = Site(Path(directory, str(size)), size, store)
        responses = checker.Responses()
        try:
            access = site.create()
            points = run_load(site, access, responses, random.Random(seed))
            site.destroy()
            for point in points:
                site.restore(point["point"])
                check(site, access, responses, point)
                site.destroy()
        except KafkaException as error:
            raise Failed(f"nodes={size}: {error}") from error
    return f"{POINTS * len(sizes)} points are restored, and their clients continue"
