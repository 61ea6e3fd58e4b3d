"""Passes five times the size of a small disk through a tiered topic, on a default node and on three secured ones.

Meanwhile transactions are aborted, brokers are killed, and the store is away until the disks are full. Three clients read
everything, from the start and from times. Then all data directories are deleted, and they read a restored cluster.
tiering_checker.py has the rules.
"""
# mypy: allow-untyped-calls

import random
import shutil
import signal
import sys
import time
from pathlib import Path

import common
from backup_clients import Access
from backup_points import Site
from common import Failed
from confluent_kafka import KafkaException
from faults import SmallDisk
from tiering_checker import PARTITIONS, History
from tiering_clients import TOPIC, Follower, FranzGo, Java, Librdkafka, Writer

sys.path.append(f"{common.ROOT}/bench/scripts")
import object_stores  # noqa: E402
from store_proxy import StoreProxy  # noqa: E402

SERVERS = {"seaweedfs": object_stores.seaweedfs, "minio": object_stores.minio_with_object_lock}
DISK_MIB = 96
DISK_BYTES = DISK_MIB << 20
DISKS_WRITTEN = 5
# The load has a kill after each step, and the outage after the third.
STEP_BYTES = DISK_BYTES // 2
STEPS_BEFORE_OUTAGE = 3
TIMES = 5
RECORDS_AFTER_TIME = 50


class Drill:
    def __init__(self, directory: Path, size: int, proxy: StoreProxy, chance: random.Random) -> None:
        self.proxy = proxy
        self.chance = chance
        self.site = Site(directory, size, "s3://bucket")
        self.disks = [SmallDisk(f"{node.data}-disk", DISK_MIB) for node in self.site.nodes]
        for node, settings, disk in zip(self.site.nodes, self.site.settings, self.disks, strict=True):
            if self.site.is_secured:
                # The broker resolves the links in this path, which fails for a disk in another mount namespace.
                settings += ["--audit-log", f"{node.data}.audit"]
            node.data = f"{disk.path}/data"
        self.access: Access = self.site.begin()
        configs = ["-c", "remote.storage.enable=true", "-c", "retention=forever"]
        self.site.run("topic", "create", TOPIC, "-p", str(PARTITIONS), "-r", str(size), *configs)
        # Their transactions overlap, and the long ones span blocks and runs.
        self.writers = [Writer("short", self.access, 16), Writer("long", self.access, 256)]
        self.began = time.monotonic()
        self.kills = 0

    def note(self, text: str) -> None:
        print(f"tiering: {self.site.directory.name}: {text} ({time.monotonic() - self.began:.0f} s)", file=sys.stderr)

    def written_bytes(self) -> int:
        return sum(writer.written_bytes for writer in self.writers)

    def write_more(self, size: int) -> None:
        goal = self.written_bytes() + size
        while self.written_bytes() < goal:
            self.await_progress(self.written_bytes())

    def await_progress(self, written_bytes: int) -> None:
        try:
            common.eventually("more records", lambda: self.written_bytes() > written_bytes)
        except Failed:
            errors = [writer.last_error for writer in self.writers]
            health = common.run(self.site.brokers, "cluster", "health", *self.site.admin, status=None)
            raise Failed(f"the writers are stuck after {self.written_bytes() >> 20} MiB: {errors}\n{health}") from None

    def kill(self, missed_bytes: int = 0) -> None:
        """A node of a cluster stays down while the others get `missed_bytes`."""
        victim = self.chance.choice(self.site.nodes)
        victim.stop(signal.SIGKILL)
        self.kills += 1
        if len(self.site.nodes) > 1:
            self.write_more(missed_bytes)
        victim.start()

    def write_step(self) -> None:
        self.write_more(STEP_BYTES // 2)
        self.kill(STEP_BYTES // 2)

    def is_disk_full(self) -> bool:
        return any(shutil.disk_usage(disk.path).free < DISK_BYTES // 16 for disk in self.disks)

    def is_unhealthy(self) -> bool:
        return not common.succeeds(self.site.brokers, "backup", "status", *self.site.admin)

    def load(self) -> History:
        follower = Follower(self.access)
        with self.writers[0].running(), self.writers[1].running():
            while self.written_bytes() < STEPS_BEFORE_OUTAGE * STEP_BYTES:
                self.write_step()
            with self.proxy.outage():
                follower.start()
                common.eventually("a full disk in the outage", self.is_disk_full)
                common.eventually("a report of the outage", self.is_unhealthy)
                self.kill()
            self.note(f"the outage has ended after {self.written_bytes() >> 20} MiB")
            while self.written_bytes() < DISKS_WRITTEN * DISK_BYTES:
                self.write_step()
        # All partitions end with a committed record, and no transaction stays open.
        for writer in self.writers:
            writer.transact(commits=True)
        transactions = [transaction for writer in self.writers for transaction in writer.transactions]
        lasts = set(self.writers[-1].transactions[-1].acknowledged)
        try:
            follower.await_records(lasts)
        finally:
            follower.ends.set()
            follower.join(common.WAIT)
        history = History(transactions, follower.records)
        history.check_all("the follower", follower.records)
        return history

    def check(self, history: History, readers: list[Librdkafka | Java | FranzGo]) -> None:
        lasts = [records[-1].offset for records in history.committed]
        first_ms = min(records[0].time_ms for records in history.committed)
        last_ms = min(records[-1].time_ms for records in history.committed)
        history.check_uncommitted("read_uncommitted", Librdkafka(self.access).read(0, lasts, "read_uncommitted"))
        for reader in readers:
            history.check_all(reader.name, reader.read(0, lasts))
            for time_ms in (self.chance.randint(first_ms, last_ms) for _ in range(TIMES)):
                received = reader.read(time_ms, history.lasts_after(time_ms, RECORDS_AFTER_TIME))
                history.check_from_time(reader.name, time_ms, RECORDS_AFTER_TIME, received)
            self.note(f"{reader.name} has read everything")

    def restore(self) -> int:
        """Returns the bytes that were downloaded until the cluster was healthy."""
        self.site.await_success("backup", "now")
        point = self.site.ask("backup", "now")["point"]
        self.site.destroy()
        began = time.monotonic()
        self.site.restore(point, "--backup", *self.site.store)
        downloaded = sum(request.downloaded for request in self.proxy.since(began))
        if downloaded > DISK_BYTES // 2:
            raise Failed(f"the restore has downloaded {downloaded >> 20} MiB")
        return downloaded

    def run(self) -> None:
        history = self.load()
        self.note(f"{self.written_bytes() >> 20} MiB are written, with {self.kills} kills")
        self.site.await_success("cluster", "health")
        directory = self.site.directory
        readers: list[Librdkafka | Java | FranzGo]
        readers = [Librdkafka(self.access), Java(self.access, directory), FranzGo(self.access, directory)]
        self.check(history, readers)
        self.note(f"the restore has downloaded {self.restore() >> 10} KiB")
        self.check(history, readers)


def main(directory: str, nodes: int | None = None, seed: int | None = None, server: str | None = None) -> str:
    forms = [(name, size) for name in ([server] if server else SERVERS) for size in ([nodes] if nodes else [1, 3])]
    for name, size in forms:
        home = Path(directory, f"{name}{size}")
        home.mkdir()
        with SERVERS[name](home) as port:
            proxy = StoreProxy(port)
            object_stores.use(proxy.port)
            try:
                Drill(Path(directory, f"{name}-nodes-{size}"), size, proxy, random.Random(seed)).run()
            except (Failed, KafkaException) as error:
                raise Failed(f"{name}, nodes={size}: {error}") from error
            finally:
                common.kill_all()
        shutil.rmtree(home)
    return f"{len(forms)} times, three clients have read {DISKS_WRITTEN} disks of records, also after a restore"
