"""The case `prices` of bench/tiering: the requests of three single nodes with default settings, and the price of a month."""

import contextlib
import secrets
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import object_stores
from processes import BINARY, WAIT, Failed
from store_proxy import Request, StoreProxy
from tiered_site import TIERED, SingleNodeSite

DOLLARS_PER_1000 = {"writes": 0.005, "lists": 0.005, "reads": 0.0004, "deletes": 0}
MONTH_SECONDS = 30 * 24 * 3600
STEP_SECONDS, INTERIM_SECONDS = 30, 300
PARTITIONS, RECORDS_PER_STEP, RECORD_BYTES = 100, 1500, 1000
TOPIC, TRIMMED = "events", "repartition"


def kind_of(request: Request) -> str:
    query = request.path.partition("?")[2]
    if request.method == "DELETE" or (request.method == "POST" and query.startswith("delete")):
        return "deletes"
    if request.method in ("PUT", "POST"):
        return "writes"
    return "lists" if "list-type=" in query else "reads"


class Workload:
    """A node with a proxy of its own. It begins with the first upload of each partition, which is not counted."""

    def __init__(self, name: str, site: SingleNodeSite, proxy: StoreProxy, trickles: bool, trims: bool) -> None:
        self.name, self.site, self.proxy, self.trickles, self.trims = name, site, proxy, trickles, trims
        self.written: list[str] = []
        site.ask(f"topic create {TOPIC} -p {PARTITIONS}", *TIERED)
        if trims:
            site.ask(f"topic create {TRIMMED}")
        self.trickle()
        site.ask("backup now")

    def run(self, words: str, lines: list[str]) -> list[str]:
        command = [BINARY, *words.split(), "-b", self.site.brokers]
        return subprocess.check_output(command, input="".join(f"{line}\n" for line in lines), text=True, timeout=WAIT).split()

    def trickle(self) -> None:
        values = [secrets.token_hex(RECORD_BYTES // 2) for _ in range(RECORDS_PER_STEP)]
        self.run(f"produce {TOPIC} -K : -q", [f"{value[:8]}:{value}" for value in values])
        self.written += values

    def step(self) -> None:
        if self.trickles:
            self.trickle()
        if self.trims:
            self.run(f"produce {TRIMMED} -q", list("0123456789"))
            self.site.ask(f"topic trim {TRIMMED} --to end")

    def bill(self, began: float) -> str:
        counts, seconds = Counter(map(kind_of, self.proxy.since(began))), time.monotonic() - began
        dollars = sum(counts[kind] * price / 1000 for kind, price in DOLLARS_PER_1000.items()) * MONTH_SECONDS / seconds
        requests = ", ".join(f"{counts[kind]} {kind}" for kind in DOLLARS_PER_1000)
        return f"{self.name}: {requests} in {seconds:.0f} s; {dollars:.2f} dollars a month"

    def read_back(self) -> int:
        values = self.run(f"consume {TOPIC} -o start -e", [])
        if sorted(values) != sorted(self.written):
            raise Failed(f"{self.name}: the {len(values)} records that were read differ from the {len(self.written)} written")
        return len(values)


def measure(store_port: int, parent: Path, disk_mib: int, seconds: int) -> Iterator[str]:
    """Yields the lines of the report. Later processes must be pointed at their store again."""
    with contextlib.ExitStack() as stack:
        workloads = []
        for name, trickles, trims in ("idle", False, False), ("trickle", True, False), ("trickle and trims", True, True):
            proxy = StoreProxy(store_port, delay=0.05)
            object_stores.use(proxy.port)
            workloads.append(Workload(name, SingleNodeSite(stack, parent, disk_mib, []), proxy, trickles, trims))
        began = time.monotonic()
        yield f"prices: counting for {seconds} s"
        for elapsed in range(STEP_SECONDS, seconds + STEP_SECONDS, STEP_SECONDS):
            for workload in workloads:
                workload.step()
            time.sleep(max(0, began + elapsed - time.monotonic()))
            if elapsed % INTERIM_SECONDS == 0 and elapsed < seconds:
                yield from [f"prices so far: {workload.bill(began)}" for workload in workloads]
        yield from [f"prices: {workload.bill(began)}" for workload in workloads]
        for workload in workloads:
            yield f"prices: {workload.name}: {workload.read_back()} records read back"
