"""MirrorMaker 2 from another Kafka broker to the broker under test, and back: records, topic configs and group offsets."""
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, NewTopic

import common
from testbed import eventually, java, kafka

IS_SHORT = False
PARTITIONS, RECORDS, COMMITTED = 3, 300, 100
CONFIGS = {
    "cleanup.policy": "compact,delete", "compression.type": "zstd", "compression.gzip.level": 5, "compression.lz4.level": 12,
    "compression.zstd.level": 5, "delete.retention.ms": 1000, "file.delete.delay.ms": 1000, "flush.messages": 1000,
    "flush.ms": 1000, "follower.replication.throttled.replicas": "*", "index.interval.bytes": 8192,
    "leader.replication.throttled.replicas": "0:1", "local.retention.bytes": 1000, "local.retention.ms": 1000,
    "max.compaction.lag.ms": 9_000_000, "max.message.bytes": 2_000_000, "message.timestamp.after.max.ms": 60_000,
    "message.timestamp.before.max.ms": 9_000_000, "message.timestamp.type": "CreateTime", "min.cleanable.dirty.ratio": 0.1,
    "min.compaction.lag.ms": 1000, "min.insync.replicas": 2, "preallocate": "true", "remote.log.copy.disable": "true",
    "remote.log.delete.on.disable": "true", "remote.storage.enable": "false", "retention.bytes": 9_000_000,
    "retention.ms": 9_000_000, "segment.bytes": 2_000_000, "segment.index.bytes": 1_000_000, "segment.jitter.ms": 1000,
    "segment.ms": 9_000_000, "unclean.leader.election.enable": "true", "errors.deadletterqueue.group.enable": "false",
    "max.decompressed.message.bytes": 4_000_000, "remote.copy.lag.bytes": 1000, "remote.copy.lag.ms": 1000}
SETTINGS = """
clusters=there,here
there.bootstrap.servers={there}
here.bootstrap.servers={here}
there->here.enabled=true
here->there.enabled=true
topics=mirrored
groups=mirrored-.*
config.properties.exclude=none
sync.group.offsets.enabled=true
sync.group.offsets.interval.seconds=1
sync.topic.configs.interval.seconds=1
# Configs are synced only for topics that the last refresh has found, and a node lists a new topic a moment after its creation.
refresh.topics.interval.seconds=5
emit.checkpoints.interval.seconds=1
offset.lag.max=0
offset.flush.interval.ms=1000
offset.storage.partitions=1
""" + "".join(f"{name}replication.factor=-1\n" for name in (
    "", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.", "offset.storage.", "status.storage.", "config.storage."))


class Cluster:
    """A cluster with a topic and a group to mirror."""

    def __init__(self, name, address):
        self.name, self.address, self.group = name, address, f"mirrored-{name}"
        self.admin = AdminClient({"bootstrap.servers": address, "log_level": 0})
        topic = NewTopic("mirrored", PARTITIONS, config={name: str(value) for name, value in CONFIGS.items()})
        self.admin.create_topics([topic])["mirrored"].result(common.WAIT)
        common.write(address, "mirrored", [(n % PARTITIONS, 0, b"%d" % n, f"{name} {n}", [("h", b"v")]) for n in range(RECORDS)])
        eventually("the group commits", self.commit)

    def commit(self):
        """A new Kafka broker has no coordinator at first."""
        try:
            common.commit(self.address, self.group, {("mirrored", partition): COMMITTED for partition in range(PARTITIONS)})
        except KafkaException:
            return False
        return True

    def configs(self, topic):
        """The configs that a topic sets itself, or none if it does not exist."""
        try:
            (found,) = self.admin.describe_configs([ConfigResource("topic", topic)]).values()
            return {name: entry.value for name, entry in found.result(common.WAIT).items()
                    if entry.source == ConfigSource.DYNAMIC_TOPIC_CONFIG.value}
        except KafkaException:
            return {}

    def records(self, topic):
        return sorted(common.read(self.address, topic))


def mirrored(bed, direction, source, target):
    copy = f"{source.name}.mirrored"
    configs = eventually(f"{copy} is created", lambda: target.configs(copy))
    wrong = [name for name, value in CONFIGS.items() if configs.get(name) != str(value)]
    bed.must("kafka-configs --alter --topic mirrored --add-config retention.ms=8000000", broker=source.address)
    eventually("a changed config is mirrored", lambda: target.configs(copy).get("retention.ms") == "8000000")
    yield f"configs {direction}", f"{len(configs)} configs, different: {wrong}"

    eventually(f"{copy} has all records", lambda: len(target.records(copy)) >= RECORDS)
    yield f"records {direction}", f"identical: {target.records(copy) == source.records('mirrored')}"

    wanted = {(copy, partition): COMMITTED for partition in range(PARTITIONS)}
    eventually("the offsets are translated", lambda: common.offsets(target.address, source.group) == wanted)
    yield f"group offsets {direction}", sorted(common.offsets(target.address, source.group).items())


def observe(bed):
    there, here = Cluster("there", kafka(bed)), Cluster("here", bed.address)
    settings = bed.write("mirror.properties", SETTINGS.format(there=there.address, here=here.address))
    bed.start("mirror", java("org.apache.kafka.connect.mirror.MirrorMaker", settings, heap=512))
    yield from mirrored(bed, "from Kafka", there, here)
    yield from mirrored(bed, "to Kafka", here, there)
