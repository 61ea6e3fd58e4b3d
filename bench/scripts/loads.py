"""The loads of bench/peers."""
from dataclasses import dataclass, replace


@dataclass(frozen=True)
class Load:
    name: str
    # produce; tail: a consumer reads while the producer writes; cached and cold: a consumer reads a full topic.
    # transactions: a Java producer writes in transactions.
    mode: str = "produce"
    # Bytes of a value, and records of a request.
    size: int = 100
    batch: int = 1
    connections: int = 1
    in_flight: int = 5
    partitions: int = 1
    replicas: int = 1
    # Records a second; 0: as fast as possible.
    rate: int = 0
    sync: bool = False
    # Each system has its default settings: laminarmq syncs, Kafka does not.
    defaults: bool = False
    # Kafka syncs each batch too, and has the other defaults.
    all_sync: bool = False
    # Kafka's Java clients generate the load, and choose the batches.
    java: bool = False
    # Milliseconds for which a transaction takes records; 0: it has one record.
    commit_ms: int = 0
    # Segments of 16 MiB are deleted while it runs.
    expires: bool = False
    # One of Kafka's performance tests generates the load: producer, consumer or latency.
    tool: str = ""

    @property
    def reads_only(self):
        return self.mode in ("cached", "cold")

    @property
    def servers(self) -> tuple[int, bool, bool]:
        """What the settings of the servers depend on. Loads that agree in it share the processes."""
        return self.replicas, self.defaults, self.sync or self.defaults

    @property
    def is_large(self):
        return self.size * self.batch >= 1 << 16

    @property
    def is_lone(self) -> bool:
        """Whether each record waits for a sync of its own."""
        return self.sync and self.connections == self.in_flight == self.batch == 1


LARGE = {"size": 1024, "batch": 1000}
# Number of records of a full topic.
STORED_RECORDS = 500_000
WRITES = [
    Load("large", **LARGE),
    Load("pipelined", in_flight=100),
    Load("64-connections", connections=64),
    Load("1000-connections", connections=1000, in_flight=1),
    Load("1000-partitions", batch=10, connections=64, partitions=1000),
    Load("rate-1000", rate=1000, in_flight=100),
    Load("rate-50000", rate=50_000, batch=50, in_flight=100),
    Load("tail", mode="tail", **LARGE),
    Load("replicated-large", replicas=3, **LARGE),
    Load("replicated-small", replicas=3, connections=64),
]
LOADS = [replace(load, name=f"{load.name}-{flush}", sync=flush == "sync") for load in WRITES for flush in ("os", "sync")]
LOADS += [Load("lone-sync", in_flight=1, sync=True)]
LOADS += [Load(f"consume-{mode}", mode=mode, **LARGE) for mode in ("cached", "cold")]
JAVA = {"java": True, "size": 1024, "rate": 10_000, "partitions": 100}
TRANSACTIONS = {"mode": "transactions", "java": True, "size": 1024}
MANY = [
    Load("100-small", batch=10, connections=64, partitions=100),
    Load("1000-small", batch=10, connections=64, partitions=1000),
    Load("100-medium", size=1024, batch=16, connections=16, partitions=100),
    Load("500-steady", batch=10, connections=4, in_flight=100, partitions=500, rate=20_000),
    Load("12-expiring", size=1024, batch=16, connections=4, in_flight=100, partitions=12, rate=30_000, expires=True),
    Load("kafka-producer", tool="producer", size=1024, partitions=12),
    Load("kafka-consumer", tool="consumer", size=1024, partitions=12),
    Load("kafka-latency", tool="latency", size=1024),
    Load("java-produce", **JAVA),
    Load("java-consume", mode="tail", **JAVA),
    Load("java-txn-single", **TRANSACTIONS),
    Load("java-txn-100ms", commit_ms=100, partitions=100, **TRANSACTIONS),
]
LOADS += [replace(load, name=f"defaults-{load.name}-r{replicas}", replicas=replicas, sync=True, defaults=True)
          for replicas in (1, 3) for load in MANY]
SMALL = replace(MANY[0], defaults=True)
LOADS += [replace(SMALL, name="defaults-100-small-os-r1"), replace(SMALL, name="defaults-100-small-sync-r1", sync=True, all_sync=True)]
