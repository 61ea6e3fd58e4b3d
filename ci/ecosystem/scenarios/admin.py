"""Every admin call of confluent-kafka and of franz-go's kadm (ci/clients/adapters/go/kadm.go)."""
# mypy: allow-untyped-calls, disable-error-code="import-not-found, attr-defined"

import enum
import json
import re
import time
from collections.abc import Iterator
from concurrent.futures import Future

import confluent_kafka as kafka
from confluent_kafka import admin
from testbed import DIRECTORY, ROOT, Testbed

IS_SHORT = False
NAME = "confluent"
CALL_SECONDS = 60
BUILD_SECONDS = 900
# Fields that differ between any two brokers or runs, and the wording of errors.
VARYING = re.compile(
    r"port|cluster(_id)?|orig_broker_name|topic_id|dir|size|(total|usable)bytes|err(or)?message|producerid|starttimestamp"
    r"|(leader|coordinator)_?epoch",
    re.IGNORECASE,
)
# The scenario `calls` compares all configs.
CONFIGS = {"retention.ms", "log.retention.ms"}
# The calls that have a row of their own in ci/ecosystem/README.md.
ROWS = {"kadm, configs of a broker": "DescribeBrokerConfigs"}

Call = tuple[str, tuple[object, ...]]


def plain(value: object) -> object:
    """A result of confluent-kafka as JSON."""
    match value:
        case Future():
            return plain(value.exception(CALL_SECONDS) or value.result())
        case kafka.KafkaException():
            return plain(value.args[0])
        case kafka.KafkaError():
            return value.name()
        case kafka.TopicPartition():
            return f"{value.topic}/{value.partition} at {value.offset}: {plain(value.error)}"
        case enum.Enum() | Exception():
            return str(value)
        case dict():
            return {str(key): plain(item) for key, item in value.items()}
        case list():
            return [plain(item) for item in value]
    return plain(vars(value)) if hasattr(value, "__dict__") else str(value)


def lines(path: str, value: object) -> Iterator[str]:
    """One line for each field that is compared. Lists have no order."""
    match value:
        case {"Key": name, "Source": _} | {"name": name, "source": _} if name not in CONFIGS:
            return
        case dict() if path.endswith(".ActiveProducers"):
            # The keys are producer ids.
            yield from lines(f"{path}.(id)", list(value.values()))
        case dict() if value:
            for key, item in sorted(value.items()):
                if not VARYING.fullmatch(key):
                    yield from lines(f"{path}.{'(directory)' if key.startswith('/') else key}", item)
        case list() if value:
            for item in sorted(list(lines(path, item)) for item in value):
                yield from item
        case _:
            yield f"{path} = {value}"


def topic_calls() -> Iterator[Call]:
    retention = admin.ConfigEntry("retention.ms", "7200000", incremental_operation=admin.AlterConfigOpType.SET)
    yield "describe_cluster", ()
    yield "create_topics", ([admin.NewTopic(NAME, 1, 1), admin.NewTopic("in valid", 1, 1)],)
    yield "create_partitions", ([admin.NewPartitions(NAME, 2)],)
    yield "list_topics", (NAME,)
    yield "describe_topics", (kafka.TopicCollection([NAME, "missing"]),)
    yield "alter_configs", ([admin.ConfigResource("topic", NAME, {"retention.ms": "3600000"})],)
    yield "incremental_alter_configs", ([admin.ConfigResource("topic", NAME, incremental_configs=[retention])],)
    yield "describe_configs", ([admin.ConfigResource("topic", NAME)],)
    yield "list_offsets", ({kafka.TopicPartition(NAME, 0): admin.OffsetSpec.latest()},)
    yield "delete_records", ([kafka.TopicPartition(NAME, 0, 0), kafka.TopicPartition(NAME, 1, 5)],)
    yield "elect_leaders", (kafka.ElectionType.PREFERRED, [kafka.TopicPartition(NAME, 0)])


def group_calls() -> Iterator[Call]:
    yield "alter_consumer_group_offsets", ([kafka.ConsumerGroupTopicPartitions(NAME, [kafka.TopicPartition(NAME, 0, 0)])],)
    yield "list_consumer_group_offsets", ([kafka.ConsumerGroupTopicPartitions(NAME)],)
    yield "list_groups", (NAME, CALL_SECONDS)
    yield "list_consumer_groups", ()
    yield "describe_consumer_groups", ([NAME, "missing"],)
    yield "delete_consumer_groups", ([NAME, "missing"],)


def security_calls() -> Iterator[Call]:
    resource = (admin.ResourceType.TOPIC, NAME, admin.ResourcePatternType.LITERAL)
    rule = (*resource, f"User:{NAME}", "*", admin.AclOperation.READ, admin.AclPermissionType.ALLOW)
    yield "create_acls", ([admin.AclBinding(*rule)],)
    yield "describe_acls", (admin.AclBindingFilter(*rule),)
    yield "delete_acls", ([admin.AclBindingFilter(*rule)],)
    mechanism = admin.ScramMechanism.SCRAM_SHA_256
    user = admin.UserScramCredentialUpsertion(NAME, admin.ScramCredentialInfo(mechanism, 4096), b"a-long-password")
    yield "alter_user_scram_credentials", ([user],)
    yield "describe_user_scram_credentials", ([NAME, "missing"],)
    yield "describe_user_scram_credentials", ()
    yield "alter_user_scram_credentials", ([admin.UserScramCredentialDeletion(NAME, mechanism)],)


def results(bed: Testbed) -> Iterator[tuple[str, str, object]]:
    """The client, the name and the result of each call."""
    bed.run("build", [f"{ROOT}/ci/clients/build-go", DIRECTORY], BUILD_SECONDS)
    for line in bed.run("kadm", [f"{DIRECTORY}/go-adapter", "kadm", bed.address.split(",")[0]], 5 * CALL_SECONDS).splitlines():
        method, *result = json.loads(line)
        yield "kadm", method, result
    client = admin.AdminClient({"bootstrap.servers": bed.address, "log_level": 0})
    for method, arguments in (*topic_calls(), *group_calls(), *security_calls(), ("delete_topics", ([NAME, "missing"],))):
        yield "confluent-kafka", method, plain(getattr(client, method)(*arguments))
        if not method.startswith(("list", "describe")):
            # Kafka applies a change after its response.
            time.sleep(1)


def observe(bed: Testbed) -> Iterator[tuple[str, str]]:
    rows: dict[str, list[str]] = {}
    for client, method, result in results(bed):
        row = next((row for row, pattern in ROWS.items() if re.search(pattern, method)), client)
        rows.setdefault(row, []).extend(lines(method, result))
    for row, found in rows.items():
        yield row, "\n".join(found)
