"""What operators set and see of tiered storage."""

import json
import re
import secrets

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from tests.harness.backups import Backup
from tests.harness.clusters import cluster, known_to_all
from tests.harness.disks import small_disk
from tests.harness.nodes import kafka_settings
from tests.harness.tiered_topics import ENABLE, MIB, RECORDS, create_evicted_topic, partly_evicted
from tests.harness.waiting import eventually

CONSENT = "remote.log.delete.on.disable"


@pytest.fixture(scope="module")
def backed_up(tmp_path_factory):
    directory = tmp_path_factory.mktemp("tiering")
    with cluster(directory, flags=Backup(directory).flags()) as [node]:
        yield node


def config(node, topic, name):
    described = json.loads(node.run("topic", "describe", topic, "--json").stdout)
    return next(setting["value"] for setting in described["settings"] if setting["name"] == name)


def edit(node, kind, name, key, value):
    """Deletes the config if the value is None."""
    operation = AlterConfigOpType.DELETE if value is None else AlterConfigOpType.SET
    resource = ConfigResource(kind, name, incremental_configs=[ConfigEntry(key, value, incremental_operation=operation)])
    admin = AdminClient(kafka_settings(node))
    admin.incremental_alter_configs([resource])[resource].result(60)


def offsets(node, topic):
    return [record["offset"] for record in node.read(f"topics/{topic}/records", offset="start")]


def test_tiering_needs_a_backup(node, backed_up):
    assert "--backup" in node.run("topic", "create", "untierable", "-c", f"{ENABLE}=true", status=1).stderr
    node.create("untierable")
    assert "--backup" in node.run("topic", "alter-config", "untierable", "-c", f"{ENABLE}=true", status=1).stderr
    response = node.send("POST", "/v1/topics", {"name": "untierable-2", "configs": {ENABLE: "true"}})
    assert response.status == 422 and b"--backup" in response.body
    for broker, value in [(node, "false"), (backed_up, "true")]:
        described = broker.run("kafka-configs", "--describe", "--all", "--entity-type", "brokers", "--entity-name", "1").stdout
        assert re.findall(r"^\s*remote.log.storage.system.enable=(\w+)", described, re.MULTILINE) == [value]


@pytest.mark.parametrize(
    "setting", ["cleanup.policy=compact", "queue.enable=true", "queue.delay.max.ms=1000", "backup.enable=false"]
)
def test_tiered_topic_rejects_what_must_stay_local(backed_up, setting):
    name = setting.partition("=")[0]
    assert name in backed_up.run("topic", "create", name, "-c", f"{ENABLE}=true", "-c", setting, status=1).stderr
    backed_up.create(name, configs={ENABLE: "true"})
    assert name in backed_up.run("topic", "alter-config", name, "-c", setting, status=1).stderr


def test_defaults_neither_tier_topics_nor_compact_tiered_ones(backed_up):
    backed_up.create("inheriting", configs={ENABLE: "true"})
    for key, value, reason in [
        ("remote.log.storage.system.enable", "true", "not a broker config that clients can change"),
        ("log.cleanup.policy", "compact", "tiered topics inherit it"),
    ]:
        with pytest.raises(KafkaException, match=reason):
            edit(backed_up, "broker", "1", key, value)


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_kafka_requests_end_tiering_only_with_consent(backed_up):
    backed_up.create("guarded", configs={ENABLE: "true"})
    for value in ["false", None]:
        with pytest.raises(KafkaException, match=CONSENT):
            edit(backed_up, "topic", "guarded", ENABLE, value)
    admin = AdminClient(kafka_settings(backed_up))
    resource = ConfigResource("topic", "guarded", set_config={"retention.ms": "-1"})
    with pytest.raises(KafkaException, match=CONSENT):
        admin.alter_configs([resource])[resource].result(60)
    edit(backed_up, "topic", "guarded", CONSENT, "true")
    edit(backed_up, "topic", "guarded", ENABLE, None)
    assert config(backed_up, "guarded", ENABLE) == "false"


def test_command_says_what_the_end_of_tiering_deletes_and_asks(backed_up):
    create_evicted_topic(backed_up, "ending")
    backed_up.append("topics/ending/records", [{"value": "local"}])
    words = ["topic", "alter-config", "ending", "-c", f"{ENABLE}=false"]
    declined = backed_up.run(*words, status=1)
    assert f"with up to {RECORDS} records that the disks no longer have" in declined.stdout and "--yes" in declined.stderr
    backed_up.run("topic", "alter-config", "ending", "--unset", ENABLE, status=1)
    assert "would alter" in backed_up.run(*words, "--dry-run").stdout
    assert offsets(backed_up, "ending") == list(range(RECORDS + 1))
    backed_up.run(*words, "--yes")
    eventually("the end of the tier", lambda: backed_up.get("topics/ending")["remote_bytes"] == 0)
    assert offsets(backed_up, "ending") == [RECORDS]
    assert config(backed_up, "ending", CONSENT) == "false", "the next end of tiering must ask again"


@pytest.mark.slow
def test_command_api_and_metrics_show_the_same_sizes(tmp_path):
    def agree():
        [state] = nodes[0].get("topics/t")["partition_states"]
        [described] = json.loads(nodes[1].run("topic", "describe", "t", "--json").stdout)["partitions"]
        [listed] = json.loads(nodes[2].run("topic", "list", "--json").stdout)
        metrics = "".join(node.send("GET", "/metrics").body.decode() for node in nodes)
        remote = re.findall(r'^laminarmq_partition_remote_bytes{topic="t".*} (\d+)', metrics, re.MULTILINE)
        assert state["start_offset"] == described["start_offset"] == 0
        return (
            state["local_start_offset"] == described["local_start_offset"] == RECORDS
            and state["bytes"] == described["local_bytes"]
            # The list measures the log itself, whereas a partition does not publish each small change of its size.
            and max(state["bytes"], listed["bytes"]) < state["remote_bytes"] / RECORDS
            and [state["remote_bytes"]] == [described["remote_bytes"]] == [listed["remote_bytes"]] == list(map(int, remote))
        )

    with cluster(tmp_path, 3, flags=Backup(tmp_path).flags()) as nodes:
        create_evicted_topic(nodes[0], "t")
        known_to_all(nodes, "t")
        eventually("the same sizes", agree)
        assert "REMOTE-SIZE" in nodes[0].run("topic", "describe", "t").stdout
        assert nodes[0].run("topic", "list").stdout.splitlines()[0].endswith("REMOTE")
        assert nodes[0].run("kafka-get-offsets", "--topic", "t", "--time", "earliest-local").stdout == f"t:0:{RECORDS}\n"
        assert nodes[0].run("kafka-get-offsets", "--topic", "t", "--time", "latest-tiered").stdout == f"t:0:{RECORDS - 1}\n"


@pytest.mark.slow
def test_downloads_are_counted(backed_up):
    def downloaded():
        return int(re.search(rb"^laminarmq_tier_downloaded_bytes_total (\d+)", backed_up.send("GET", "/metrics").body, re.M)[1])

    create_evicted_topic(backed_up, "counted")
    before = downloaded()
    offsets(backed_up, "counted")
    assert downloaded() > before


@pytest.mark.slow
def test_trim_of_remote_records_promises_no_disk_space(backed_up):
    create_evicted_topic(backed_up, "trimmed")
    space = json.loads(backed_up.run("topic", "trim", "trimmed", "--to", "3", "--json").stdout)["space"]
    assert (space["remote_records"], space["freed_bytes"]) == (3, 0)
    assert f"{RECORDS - 3} records in tiered storage" in backed_up.run("topic", "delete", "trimmed").stderr


@pytest.mark.slow
def test_copy_has_the_remote_records(backed_up, node):
    create_evicted_topic(backed_up, "original")
    for target in [node, backed_up]:
        copied = backed_up.run("topic", "copy", "original", "untiered-copy", "--to-brokers", target.kafka)
        assert f"{ENABLE}=true" in copied.stderr
        assert offsets(target, "untiered-copy") == list(range(RECORDS))


@pytest.mark.long
def test_forecast_names_only_the_topic_that_is_not_uploaded(tmp_path):
    def grow_until_reminded():
        node.try_append(tiered, {"value": secrets.token_hex(5000)})
        node.try_append(local, {"value": secrets.token_hex(1000)})
        return node.get("cluster")["reminders"]

    with small_disk(tmp_path / "disk") as disk, cluster(disk, flags=Backup(tmp_path).flags("1s")) as [node]:
        tiered, local = node.create("tiered", configs={ENABLE: "true"}), node.create("local")
        [reminder] = eventually("the forecast", grow_until_reminded)
        assert reminder["summary"].startswith("At its present growth") and reminder["summary"].endswith("grow most: local.")


def test_backup_cannot_end_while_a_topic_is_tiered(tmp_path):
    with cluster(tmp_path, flags=Backup(tmp_path).flags()) as [node]:
        node.create("t", configs={ENABLE: "true"})
        node.run("backup", "now")
        node.stop()
        node.flags = []
        node.start().ready()
        assert "tiered topics" in node.run("backup", "end", status=1).stderr
        node.run("topic", "alter-config", "t", "-c", f"{ENABLE}=false", "--yes")
        node.run("backup", "end")
        node.run("cluster", "health")


def test_sizes_include_the_tier_and_count_each_record_once(own_node):
    written, _ = partly_evicted(own_node, "t")
    size = pytest.approx(sum(map(len, written)), rel=0.03)
    [listed] = json.loads(own_node.run("topic", "list", "--json").stdout)
    [served] = own_node.get("topics")["topics"]
    for topic in listed, served:
        assert topic["bytes"] != size and topic["total_bytes"] == size
    [shown] = re.findall(r"^t +1 +1 +\d+ +([\d.]+)MiB", own_node.run("topic", "list").stdout, re.MULTILINE)
    assert float(shown) * MIB == size

    assert own_node.get("backup")["backup"]["tier_bytes"] == served["remote_bytes"]
    [(total, tiered)] = re.findall(r"([\d.]+) MiB, of which ([\d.]+) MiB in tiered", own_node.run("backup", "status").stdout)
    assert float(total) * MIB == size and float(tiered) * MIB == size
