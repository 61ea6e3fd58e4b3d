"""`laminarmq apply`, `cluster export` and `serve --apply` on a single node."""

import json
import random
import time
import tomllib

import jsonschema
import pytest

from tests.harness.clusters import cluster
from tests.harness.declarations import ORDER, PASSWORD, apply, export, titles, toml, write
from tests.harness.marks import slow
from tests.harness.nodes import Node, supervised, wait_for_log

BASE = """\
[topics.orders]
partitions = 2
retention = "30d"
max.message.bytes = "2MiB"
schema = "order.avsc"

[topics."audit.log"]
"cleanup.policy" = "compact"

[queues.mails]
max-deliveries = 7
lease = "1m"

[users.shop]
password-env = "SHOP_PASSWORD"
produce = ["orders", "mails"]
consume = ["audit.*"]
quota.produce = "10MB"

[[acls]]
principal = "shop"
operation = "read"
topic = "audit.secret"
deny = true

[[quotas]]
default-client-id = true
consume = "1MB"
"""


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.setenv("SHOP_PASSWORD", PASSWORD)
    monkeypatch.chdir(tmp_path)
    write(tmp_path, json.dumps(ORDER), "order.avsc")


@pytest.fixture
def secured(tmp_path):
    with cluster(tmp_path / "node", logins=True) as nodes:
        yield logged_in(nodes[0], tmp_path / "node")


@pytest.fixture(scope="module")
def unchanged(tmp_path_factory):
    with cluster(tmp_path_factory.mktemp("unchanged")) as nodes:
        yield nodes[0]


def logged_in(node, directory):
    """Its commands log in as `admin`."""
    run = node.run
    login = ["--security", "sasl_plaintext", "--user", "admin", "--password-file", directory / "password"]
    registry = ["--registry-user", "admin", "--registry-password-file", directory / "password"]

    def with_login(*words, **options):
        has_registry = words[0] == "apply" or "export" in words
        return run(*words, *login, *(registry if has_registry else []), **options)

    node.run, node.run_plain = with_login, run
    return node


def append_old(node, topic, count):
    node.append(f"topics/{topic}/records", [{"value": "old", "timestamp": 1_600_000_000_000}] * count, format="records")


def test_a_file_applies_once_and_its_export_applies_elsewhere(secured, tmp_path):
    path = write(tmp_path, BASE)
    planned = apply(secured, path, "--check", status=3)
    assert export(secured) == {}
    result = secured.run("apply", path)
    assert result.stdout.endswith(f"applied {len(planned['changes'])} changes\n")
    assert PASSWORD not in result.stdout + result.stderr
    assert secured.send("GET", "/v1/topics/orders", login=("shop", PASSWORD)).status == 200
    assert secured.run("apply", path).stdout == "no changes\n"

    exported = secured.run("cluster", "export", "--schemas", "schemas").stdout
    assert tomllib.loads(exported)["queues"] == {"mails": {"partitions": 1, "max-deliveries": 7, "lease": "1m"}}
    editors = json.loads(secured.run_plain("apply", "--json-schema").stdout)
    for text in BASE, exported:
        jsonschema.validate(tomllib.loads(text), editors)
    with cluster(tmp_path / "other", logins=True) as nodes:
        other = logged_in(nodes[0], tmp_path / "other")
        other.run("apply", write(tmp_path, exported, "export.toml"))
        other.run("apply", "export.toml", "--check")
        other.run("apply", path, "--check")


def random_file(chance, prefix):
    """It has the spellings of an export."""

    def some(choices):
        return {key: chance.choice(values) for key, values in choices.items() if chance.random() < 0.5}

    def named(kind, choices):
        return {f"{prefix}{kind}{number}": some(choices) for number in range(2) if chance.random() < 0.8}

    configs = {"max.message.bytes": ["2MiB", "3MiB"], "compression.type": ["lz4", "zstd"]}
    of_topics = {"retention": ["1h", "7d", "forever"], "cleanup.policy": ["compact", "delete"], "segment.ms": ["1d"]}
    of_queues = {"max-deliveries": [3, 9], "backoff": ["2s"], "max-backoff": ["1h"], "lease": ["1m", "2m"], "max-held": [50]}
    of_queues |= {"max-delay": ["1d"], "max-bytes": ["1GiB"], "id-window": ["1h"], "partitioner": ["crc32"]}
    names = [["a"], ["a", "b.*"], ["*"]]
    users = named("u", dict.fromkeys(["produce", "consume", "groups", "transactional-ids"], names))
    for user in users.values():
        user["password-env"] = "SHOP_PASSWORD"
    return {
        "topics": named("t.", configs | of_topics),
        "queues": named("q", configs | of_queues),
        "users": users,
        "acls": [
            {"principal": user, "operation": [chance.choice(["read", "alter"])], "topic": "x", "deny": True}
            for user in users
            if chance.random() < 0.5
        ],
    }


@pytest.mark.parametrize("seeds", [range(4), slow(range(4, 40))], ids=["few", "many"])
def test_the_second_file_decides_about_all_that_it_declares(secured, tmp_path, seeds):
    for seed in seeds:
        chance = random.Random(seed)
        first, second = (random_file(chance, f"s{seed}") for _ in range(2))
        for table in first["topics"].values():
            table["partitions"] = chance.randint(1, 2)
        apply(secured, write(tmp_path, toml(first)))
        path = write(tmp_path, toml(second))
        apply(secured, path, "--yes")
        assert apply(secured, path, "--check")["changes"] == []
        exported = export(secured)
        for section in "topics", "queues", "users":
            for name, keys in (first[section] | second[section]).items():
                found = exported[section][name]
                if section == "users":
                    found["password-env"] = "SHOP_PASSWORD"
                else:
                    keys = keys | {"partitions": first[section].get(name, {}).get("partitions", 1)}
                assert found == keys, (seed, name)
        denials = [acl for acl in exported.get("acls", []) if acl["principal"] in second["users"]]
        assert denials == second["acls"], seed


def test_later_files_override_key_by_key(unchanged, tmp_path):
    (tmp_path / "all").mkdir()
    write(tmp_path / "all", '[topics.a]\npartitions = 2\nretention = "1d"\nflush = "os"', "1.toml")
    write(tmp_path / "all", '[topics.a]\nretention.ms = "2d"', "2.toml")
    last = write(tmp_path, "[topics.a]\npartitions = 3")
    details = apply(unchanged, "all", last, "--dry-run")["changes"][0]["details"]
    assert {it["key"]: it["new"] for it in details} == {"partitions": "3", "retention.ms": "2d", "flush": "os"}


def test_a_loss_or_a_conflict_prevents_all_changes(secured, tmp_path):
    apply(secured, write(tmp_path, '[topics.a]\npartitions = 2\nretention = "forever"\nschema = "order.avsc"'))
    append_old(secured, "a", 3)
    assert "--schemas DIR" in secured.run("cluster", "export", status=1).stderr
    before = export(secured, "--allow-partial")
    write(tmp_path, json.dumps(ORDER | {"fields": [{"name": "new", "type": "long"}]}), "other.avsc")
    for text, cause in [
        ("[topics.a]", "loses up to 3 records"),
        ('[topics.a]\nretention = "forever"\npartitions = 1', "partitions cannot be removed"),
        ('[topics.a]\nretention = "forever"\nschema = "other.avsc"', "incompatible"),
        ("[queues.a]", "a topic has this name"),
        ('[topics.b]\ncompression.type = "none of them"', "compression.type"),
        ("[queues.q]\npartitions = 3\nmax-held = 2", "allow at least 3"),
        ('[users.ann]\npassword-env = "UNSET_PASSWORD"', "is not set"),
        ('[topics."b.c"]\n[topics.b_c]', "only in dots and underscores"),
        ("[queues.q]\n[topics.dlq_q]", "only in dots and underscores"),
        ('[users.ANONYMOUS]\npassword-env = "SHOP_PASSWORD"', "choose another name"),
    ]:
        result = secured.run("apply", write(tmp_path, f"[topics.0]\n{text}"), "--yes", status=1)
        assert cause in result.stderr
        assert export(secured, "--allow-partial") == before
    apply(secured, write(tmp_path, "[topics.a]"), "--allow-data-loss")
    assert export(secured, "--allow-partial")["topics"] == {"a": {"partitions": 2}}


def test_a_schema_precedes_the_topic_that_requires_it(unchanged, tmp_path):
    path = write(tmp_path, '[topics.a]\nschema = "order.avsc"\n"schema.validation" = "value"')
    assert titles(apply(unchanged, path, "--dry-run")) == ["create schema a-value", "create topic a"]


def test_configs_of_kafka_3_and_queues_for_dead_letters(secured, tmp_path):
    path = write(tmp_path, '[topics.a]\nmessage.format.version = "3.0-IV1"\n[queues.q]')
    assert "message.format.version is left out" in apply(secured, path)["warnings"][0]
    secured.run("queue", "delete", "dlq.q", "--yes")
    assert "lacks `dlq.q`" in apply(secured, path, "--check")["warnings"][1]
    apply(secured, path, write(tmp_path, '[queues."dlq.q"]\nschema = "order.avsc"', "letters.toml"))
    assert "schema" in export(secured, "--schemas", "schemas")["queues"]["dlq.q"]


def test_state_of_operations_is_neither_changed_nor_exported(tmp_path):
    with cluster(tmp_path / "node", flags=["--default-retention", "30d"]) as [node]:
        path = write(tmp_path, "[topics.a]\n[queues.q]")
        apply(node, path)
        node.run("queue", "pause", "q")
        node.run("topic", "alter-config", "a", "-c", "expiry.suspended=true")
        node.flags = ["--default-retention", "1d"]
        node.restart()
        assert apply(node, path, "--check")["changes"] == []
        # The topic keeps the default retention of its creation.
        assert export(node) == {"topics": {"a": {"partitions": 1, "retention": "30d"}}, "queues": {"q": {"partitions": 1}}}


def test_denials_pruning_and_passwords(secured, tmp_path, monkeypatch):
    apply(secured, write(tmp_path, BASE))
    path = write(tmp_path, '[users.shop]\npassword-env = "SHOP_PASSWORD"\nconsume = ["audit.*"]')
    assert "--yes" in secured.run("apply", path, status=1).stderr
    apply(secured, path, "--yes")
    monkeypatch.setenv("SHOP_PASSWORD", "another password")
    assert "--set-passwords" in secured.run("apply", path, "--yes", status=1).stderr
    assert secured.send("GET", "/v1/topics", login=("shop", PASSWORD)).status == 200
    assert titles(apply(secured, path, "--set-passwords")) == ["alter user shop"]
    assert secured.send("GET", "/v1/topics", login=("shop", "another password")).status == 200

    # A user who may not read the ACLs gets no plan that ignores them.
    write(tmp_path, "another password", "shop.password")
    as_shop = ["--security", "sasl_plaintext", "--user", "shop", "--password-file", "shop.password"]
    assert "cannot list the ACLs" in secured.run_plain("apply", path, "--check", *as_shop, status=1).stderr
    assert secured.run_plain("cluster", "export", *as_shop, status=1).stdout == ""

    assert "declare no users" in secured.run("apply", "-", "--prune", input="", status=1).stderr
    pruned = apply(secured, write(tmp_path, ""), "--prune", "--yes")
    assert titles(pruned) == ["delete quota the default client id", "delete acl shop", "delete user shop"]
    assert export(secured, "--schemas", "schemas").keys() == {"topics", "queues"}


def test_pruning_keeps_the_caller_and_what_a_mirror_owns(secured, tmp_path):
    everything = {"principal": "shop", "operation": "all", "topic": "*", "cluster": True}
    others = [{"principal": name, "operation": "read", "topic": "a"} for name in ("mirrored", "old")]
    apply(secured, write(tmp_path, toml({"users": {"shop": {"password-env": "SHOP_PASSWORD"}}, "acls": [everything, *others]})))
    grants = secured.create("_laminarmq_mirrored_grants")
    secured.append(grants, [{"key": 'acl [2,"a",3,"User:mirrored","*",3,3]', "value": "source"}], format="records")
    write(tmp_path, PASSWORD, "shop.password")
    as_shop = ["--security", "sasl_plaintext", "--user", "shop", "--password-file", "shop.password"]
    pruned = secured.run_plain("apply", write(tmp_path, ""), "--prune", "--yes", "--json", *as_shop)
    assert titles(json.loads(pruned.stdout)) == ["delete acl old"]


@pytest.mark.parametrize("mode", ["enforce", "allow-if-none"])
def test_the_caller_keeps_the_right_to_change_acls(tmp_path, mode):
    shop = {"users": {"shop": {"password-env": "SHOP_PASSWORD"}}}
    own = {"principal": "shop", "operation": "all", "cluster": True}
    other = own | {"principal": "ann"}
    denial = {"principal": "*", "operation": "alter", "cluster": True, "deny": True}
    write(tmp_path, PASSWORD, "shop.password")
    as_shop = ["--yes", "--security", "sasl_plaintext", "--user", "shop", "--password-file", "shop.password"]
    with cluster(tmp_path / "node", flags=["--acl-mode", mode], logins=True) as nodes:
        node = logged_in(nodes[0], tmp_path / "node")
        apply(node, write(tmp_path, toml(shop | {"acls": [own] if mode == "enforce" else []})))
        before = export(node)
        for acls in [other], [own, denial]:
            refused = node.run_plain("apply", write(tmp_path, toml(shop | {"acls": acls})), *as_shop, status=1)
            assert "would lose the right to change ACLs" in refused.stderr
            assert export(node) == before
        node.run_plain("apply", write(tmp_path, toml(shop | {"acls": [other, own]})), *as_shop)
        assert len(export(node)["acls"]) == 2


def test_a_removed_delay_shortens_the_retention(secured, tmp_path):
    apply(secured, write(tmp_path, '[topics.a]\nretention = "1h"\nqueue.delay.max.ms = "1d"'))
    secured.append("topics/a/records", [{"value": "due", "timestamp": int(time.time() - 7200) * 1000}], format="records")
    assert "loses up to 1 record" in secured.run("apply", write(tmp_path, '[topics.a]\nretention = "1h"'), status=1).stderr


def test_unusual_names_survive_an_export(secured, tmp_path):
    declared = {
        "topics": {name: {"schema": "order.avsc"} for name in ("A", "a", "n" * 249)},
        "users": {'a.b, "c"': {"password-env": "SHOP_PASSWORD", "groups": ["x\ny"]}},
        "quotas": [{"principal": "User:User:x", "produce": "1MB"}],
    }
    apply(secured, write(tmp_path, toml(declared)))
    exported = secured.run("cluster", "export", "--schemas", "schemas").stdout
    assert len({path.name.lower() for path in (tmp_path / "schemas").iterdir()}) == 3
    assert apply(secured, write(tmp_path, exported), "--check", "--prune")["changes"] == []


TYPED = '[topics.a]\npartitions = 3\nretention = "30d"\nsegment.bytes = "64MiB"\n[queues.q]\nmax-deliveries = 4\nlease = "2m"\n'


def test_files_as_people_type_them_give_the_same_plan(unchanged, tmp_path):
    expected = apply(unchanged, write(tmp_path, TYPED), "--check", status=3)
    for variant in [
        TYPED.replace("\n", "\r\n"),
        TYPED.replace("\n", "\r"),
        TYPED.encode("utf-8-sig"),
        TYPED.replace("\n", "\r\n").encode("utf-16"),
        TYPED.replace("30d", "30 D").replace("MiB", "mb").replace("2m", "2 Min"),
        TYPED.replace("= 3", '= "3"').replace("= 4", "= '4'"),
        TYPED.replace("segment.bytes", '"segment.bytes"').replace("max-deliveries", "Max_Deliveries").rstrip(),
    ]:
        assert apply(unchanged, write(tmp_path, variant), "--check", status=3) == expected, variant


def test_a_mistake_is_named_with_its_line(unchanged, tmp_path):
    for text, *causes in [
        ('[topics.a]\nretentoin = "1d"', ":2:", "did you mean `retention`?"),
        ("[queues.q]\n\nmax-delivries = 3", ":3:", "did you mean `max-deliveries`?"),
        ("[topic.a]", ":1:", "did you mean `topics`?"),
        ('[topics.app.local]\nretention = "1d"', ":1:", '[topics."app.local"]'),
        ("[topics]\na.b.partitions = 1", ":2:", '[topics."a.b"]'),
        ("[topics.a]\nretention = 30d", ":2:", "quotes"),
        ("[topics.a]\nretention = \u201c30d\u201d", ":2:", "typographic"),
        ("[topics.a]\nretention = 30", ":2:", "neither an age nor a size"),
        ('[queues.q]\nlease = "1M"', ":2:", "not a duration"),
        ("[queues.q]\nqueue.paused = true", ":2:", "files leave it alone"),
        ('[topics.a]\nschema = "missing.avsc"', ":2:", "missing.avsc"),
        (f'[users.a]\npassword = "{PASSWORD}"', ":2:", "password-env"),
        (f'[users.a]\npassword-env = "{PASSWORD}"', ":2:", "name of a variable"),
        ('[[acls]]\nprincipal = "a"\noperation = "read"\ntopic = "a"\ndney = true', ":5:", "did you mean `deny`?"),
    ]:
        error = unchanged.run("apply", write(tmp_path, text), status=2).stderr
        assert all(cause in error for cause in ["cluster.toml", *causes]), error
        assert PASSWORD not in error


@pytest.mark.parametrize("flags", [["--advertise", "127.0.0.1:{closed}"], ["--secure"]], ids=["advertised", "secured"])
def test_serve_applies_before_it_is_ready(tmp_path, flags):
    node = Node(tmp_path / "node")
    path = write(tmp_path, '[topics.a]\nschema = "order.avsc"\n[users.shop]\npassword-env = "SHOP_PASSWORD"\nproduce = "a"')
    with supervised(node):
        node.start("--apply", path, *(flag.format(closed=node.peer.split(":")[1]) for flag in flags))
        wait_for_log(node, "ready kafka=")
        for change in "create topic `a`", "create schema `a-value`", "create user `shop`":
            wait_for_log(node, f"applied: {change}")
        assert "skipped" not in node.log()


def test_serve_grants_nothing_without_the_declared_denials(tmp_path):
    denial = {"principal": "shop", "operation": "read", "topic": ["pay*", "secret"], "deny": True}
    declared = {"topics": {"a": {}}, "users": {"shop": {"password-env": "SHOP_PASSWORD", "consume": "*"}}, "acls": [denial]}
    node = Node(tmp_path / "node", ["--secure", "--apply", write(tmp_path, toml(declared))])
    with supervised(node):
        node.start()
        wait_for_log(node, "ready kafka=")
        wait_for_log(node, "applied: create topic `a`")
        for change in "create ACLs of `shop`", "create user `shop`":
            wait_for_log(node, f"{change}: a declared denial is missing")


def test_serve_skips_only_the_doubtful_changes(tmp_path):
    node = Node(tmp_path / "node", ["--apply", write(tmp_path, '[topics.a]\npartitions = 2\nretention = "forever"')])
    with supervised(node):
        node.start()
        wait_for_log(node, "ready kafka=")
        append_old(node, "a", 1)
        write(tmp_path, '[topics.a]\npartitions = 1\nflush = "os"\n[topics.b]\nreplicas = 3')
        node.restart()
        wait_for_log(node, "(?s)ready kafka=.*ready kafka=")
        assert export(node)["topics"] == {"a": {"partitions": 2, "retention": "forever", "flush": "os"}, "b": {"partitions": 1}}
        assert "unapplied_file" in node.run("cluster", "health", "--json").stdout
        node.stop()
        write(tmp_path, "[topics.a")
        assert node.start().process.wait(60) == 2


def test_probes_wait_for_the_file(tmp_path):
    topics = {f"t{number}": {} for number in range(10)}
    node = Node(tmp_path / "probed", ["--apply", write(tmp_path, toml({"topics": topics}))])
    with supervised(node):
        node.start().ready()
        assert node.log().count("applied: create topic") == len(topics)
    node = Node(tmp_path / "checked", node.flags)
    with supervised(node):
        node.start()
        wait_for_log(node, "applied: create topic")
        if node.run("cluster", "info", "--applied", status=None).returncode == 0:
            assert node.log().count("applied: create topic") == len(topics)
        node.ready().run("cluster", "info", "--applied")


def test_the_limit_of_partitions_counts_all_new_topics(unchanged, tmp_path):
    topics = {f"t{number}": {"partitions": 500} for number in range(66)}
    refused = unchanged.run("apply", write(tmp_path, toml({"topics": topics})), "--dry-run", status=1)
    assert "the new topics do not fit together" in refused.stderr


def test_a_schema_that_cannot_be_registered_is_a_conflict(secured, tmp_path):
    reader = {"principal": "shop", "operation": "describe", "topic": "*"}
    apply(secured, write(tmp_path, toml({"users": {"shop": {"password-env": "SHOP_PASSWORD"}}, "acls": [reader]})))
    path = write(tmp_path, '[topics.a]\nschema = "order.avsc"')
    admin = ["--security", "sasl_plaintext", "--user", "admin", "--password-file", "node/password"]
    shop = ["--registry-user", "shop", "--registry-password-file", write(tmp_path, PASSWORD, "shop.password")]
    assert "needs the right write on topic `a`" in secured.run_plain("apply", path, *admin, *shop, status=1).stderr
    assert secured.send("PUT", "/mode", {"mode": "READONLY"}).status == 200
    assert "is read-only" in apply(secured, path, status=1)["conflicts"][0]


def test_the_last_acl_of_a_resource_needs_a_confirmation_if_that_opens_it(tmp_path):
    def granting(*topics):
        return write(tmp_path, toml({"users": {"shop": {"produce": list(topics)}}}))

    with cluster(tmp_path / "node", flags=["--acl-mode", "allow-if-none"], logins=True) as nodes:
        node = logged_in(nodes[0], tmp_path / "node")
        apply(node, granting("a1", "b"))
        apply(node, granting("a*", "b"))
        assert "opens it to all users" in node.run("apply", granting("a*"), status=1).stderr
        apply(node, granting("a*"), "--yes")


def test_an_export_declares_a_long_default_retention(tmp_path):
    with cluster(tmp_path / "node", flags=["--default-retention", "30d"]) as [node]:
        apply(node, write(tmp_path, '[topics.a]\n[topics.b]\nretention = "30d"\n[queues.q]'))
        topic = {"partitions": 1, "retention": "30d"}
        assert export(node)["topics"] == {"a": topic, "b": topic}


def test_the_size_limit_and_the_right_for_dead_letters(secured, tmp_path):
    creator = {"principal": "shop", "operation": "create", "topic": "*"}
    queues = {"q": {}, "dlq.q": {"max.message.bytes": "5MiB"}, "r": {"max.message.bytes": "2MiB"}}
    apply(
        secured,
        write(tmp_path, toml({"queues": queues, "users": {"shop": {"password-env": "SHOP_PASSWORD"}}, "acls": [creator]})),
    )
    assert export(secured)["queues"] == {name: keys | {"partitions": 1} for name, keys in queues.items()}
    as_shop = ["--security", "sasl_plaintext", "--user", "shop", "--password-file", write(tmp_path, PASSWORD, "shop.password")]
    refused = secured.run_plain("apply", write(tmp_path, "[queues.new]"), *as_shop, status=1)
    assert "--operation write --topic dlq.new" in refused.stderr
