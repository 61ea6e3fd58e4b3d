"""The move from Kafka 2.3 as docs/guides/moving-from-kafka.md describes it, with a restart of Kafka while the mirror runs."""
# mypy: allow-untyped-calls, disable-error-code="import-not-found, import-untyped, attr-defined"

import time

import common
from checker import PARTITIONS
from common import WAIT, Failed, eventually
from confluent_kafka import Consumer, KafkaException, Message, TopicPartition
from old_kafka import OldKafka
from standby import UNCOMMITTED, Standby, admin_of, create_topic, expect_equal, log_of, records_of
from testbed import Processes

PLAIN, COMPACTED, TRANSACTIONAL = TOPICS = ("plain", "compacted", "transactional")
GROUP = "billing"
BEFORE, AFTER = range(300), range(300, 600)
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
TRANSACTION_RECORDS = 30
HOUR_MS = 3_600_000
# Each key of the compacted topic has this many values at first.
VERSIONS = 3
# Several tasks of the mirror list the topics, and each of them must meet the starting broker.
EMPTY_LISTINGS = 10

Positions = dict[tuple[str, int], int]


def write_plain(address: str, numbers: range) -> None:
    for index, codec in enumerate(CODECS):
        # Kafka can lose the first batch for a new topic if a second one is in flight.
        producer = common.producer(address, **{"compression.type": codec, "max.in.flight": 1})
        for number in numbers[index :: len(CODECS)]:
            producer.produce(PLAIN, f"value {number} " * 20, str(number), number % PARTITIONS, headers=[("codec", codec)])
        expect_equal("records that were not sent", producer.flush(WAIT), 0)


def write_keys(address: str, numbers: range, timestamp: int) -> None:
    """Some of the records are tombstones."""
    values = {number: str(timestamp) if number % 10 else None for number in numbers}
    common.write(address, COMPACTED, [(key % PARTITIONS, timestamp, str(key), value, []) for key, value in values.items()])


def write_transactions(address: str, numbers: range) -> None:
    """Every second transaction is aborted, also the last, so that each partition ends with offsets that have no record."""
    producer = common.producer(address, **{"transactional.id": "writer", "transaction.timeout.ms": WAIT * 1000})
    producer.init_transactions(WAIT)
    for index, start in enumerate(numbers[::TRANSACTION_RECORDS]):
        producer.begin_transaction()
        for number in range(start, start + TRANSACTION_RECORDS):
            producer.produce(TRANSACTIONAL, "aborted" if index % 2 else "committed", str(number), number % PARTITIONS)
        expect_equal("records that were not sent", producer.flush(WAIT), 0)
        (producer.abort_transaction if index % 2 else producer.commit_transaction)(WAIT)


def fill_compacted(kafka: OldKafka) -> None:
    """Leaves nothing more to compact, because the clusters would do that at different times."""
    now = int(time.time() * 1000)
    replaced, newest = BEFORE[:-PARTITIONS], BEFORE[-PARTITIONS:]
    for version in range(VERSIONS):
        write_keys(kafka.address, replaced, now - 2 * HOUR_MS + version)
    # These timestamps begin new segments, and Kafka compacts only the earlier ones.
    write_keys(kafka.address, newest, now)
    kafka.wait("the topic is compacted", lambda: len(records_of(kafka.address, COMPACTED)) == len(BEFORE))


def fill(kafka: OldKafka) -> None:
    kafka.wait("Kafka has a controller", lambda: has_controller(kafka.address))
    create_topic(kafka.address, PLAIN)
    create_topic(kafka.address, TRANSACTIONAL)
    create_topic(kafka.address, COMPACTED, {"cleanup.policy": "compact", "segment.ms": str(HOUR_MS)})
    write_plain(kafka.address, BEFORE)
    write_transactions(kafka.address, BEFORE)
    fill_compacted(kafka)


def has_controller(address: str) -> bool:
    return bool(admin_of(address).list_topics(timeout=WAIT).brokers)


def commit(address: str, offset: int) -> Positions:
    positions = {(topic, partition): offset + partition for topic in TOPICS for partition in range(PARTITIONS)}

    def is_committed() -> bool:
        """A broker that has just started has no coordinator."""
        try:
            common.commit(address, GROUP, positions)
        except KafkaException:
            return False
        return True

    eventually("the group commits", is_committed)
    return positions


def expect_no_deletion(standby: Standby) -> None:
    status = common.run(standby.address, "mirror", "status", status=None)
    lines = (status + log_of(standby.processes, "mirror")).splitlines()
    expect_equal("reports of a deletion", [line for line in lines if "deleted" in line], [])


def restart(kafka: OldKafka, standby: Standby) -> None:
    def has_seen_no_topics() -> bool:
        expect_no_deletion(standby)
        return kafka.empty_listings() >= EMPTY_LISTINGS

    kafka.restart_without_controller()
    standby.wait("the mirror has asked the starting broker", has_seen_no_topics)
    kafka.elect_controller()
    kafka.wait("Kafka has a controller", lambda: has_controller(kafka.address))


def consumer_of(address: str) -> Consumer:
    settings = {"group.id": GROUP, "enable.auto.commit": False, "auto.offset.reset": "error"}
    return Consumer({"bootstrap.servers": address, "log_level": 0, **settings})


def ends_of(address: str) -> Positions:
    consumer = consumer_of(address)
    try:
        partitions = [TopicPartition(topic, partition) for topic in TOPICS for partition in range(PARTITIONS)]
        return {(one.topic, one.partition): consumer.get_watermark_offsets(one, WAIT)[1] for one in partitions}
    finally:
        consumer.close()


def expect_same_records(source: str, target: str) -> None:
    total = len(BEFORE) + len(AFTER)
    expect_equal("records of all transactions in Kafka", len(records_of(source, TRANSACTIONAL, UNCOMMITTED)), total)
    for topic, count in {PLAIN: total, COMPACTED: total, TRANSACTIONAL: total // 2}.items():
        originals = records_of(source, topic)
        expect_equal(f"records of {topic} in Kafka", len(originals), count)
        copies = records_of(target, topic, UNCOMMITTED)
        expect_equal(f"records of {topic} in the target", len(copies), count)
        for copy, original in zip(copies, originals, strict=True):
            expect_equal(f"a record of {topic}", copy, original)
    expect_equal("the ends of the partitions", ends_of(target), ends_of(source))


def place_of(message: Message) -> tuple[str | None, int | None, int | None]:
    if message.error():
        raise Failed(f"the group cannot read: {message.error()}")
    return message.topic(), message.partition(), message.offset()


def expect_group_to_continue(source: str, target: str, positions: Positions) -> None:
    """A member reads what the group has left in Kafka, and then a new record at each of Kafka's end offsets."""
    expect_equal("the offsets of the group", common.offsets(target, GROUP), positions)
    old = [(topic, *record[:2]) for topic in TOPICS for record in records_of(source, topic)]
    unread = [(topic, partition, offset) for topic, partition, offset in old if offset >= positions[topic, partition]]
    expected = unread + [(*partition, end) for partition, end in ends_of(source).items()]
    for topic in TOPICS:
        common.write(target, topic, [(partition, 0, "new", "new", []) for partition in range(PARTITIONS)])
    consumer = consumer_of(target)
    found: list[tuple[str | None, int | None, int | None]] = []

    def has_read_all() -> bool:
        found.extend(map(place_of, consumer.consume(1000, 0.1)))
        return len(found) >= len(expected)

    try:
        consumer.subscribe(list(TOPICS))
        eventually("the group reads the remaining records", has_read_all)
    finally:
        consumer.close()
    expect_equal("what the group has read", sorted(found), sorted(expected))


def move(processes: Processes) -> None:
    kafka = OldKafka(processes)
    fill(kafka)
    positions = commit(kafka.address, 20)
    standby = Standby(processes, kafka.address)
    standby.wait_for_copies(*TOPICS)
    standby.wait("the group is mirrored", lambda: common.offsets(standby.address, GROUP) == positions)

    restart(kafka, standby)
    write_plain(kafka.address, AFTER)
    write_transactions(kafka.address, AFTER)
    write_keys(kafka.address, AFTER, int(time.time() * 1000))
    positions = commit(kafka.address, 150)
    # The promotion copies what is missing, so it would hide a mirror that has not continued.
    standby.wait_for_copies(*TOPICS)
    standby.wait("the group follows", lambda: common.offsets(standby.address, GROUP) == positions)
    standby.wait("the status has no problem", lambda: common.succeeds(standby.address, "mirror", "status"))
    expect_no_deletion(standby)

    standby.verify()
    standby.promote()
    expect_same_records(kafka.address, standby.address)
    expect_group_to_continue(kafka.address, standby.address, positions)
