"""Replaced passwords and deleted users leave no access behind, and a role can look at a queue without changing it."""

import pytest
from confluent_kafka import Producer

from tests.harness.clusters import cluster
from tests.harness.nodes import ADMIN, kafka_settings
from tests.harness.rights import user_with


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    with cluster(tmp_path_factory.mktemp("secured"), logins=True) as [node]:
        yield node


def run_as(node, login, *words, **options):
    name, password = login
    file = node.directory / f"{name}.password"
    file.write_text(password)
    return node.run(*words, "--security", "sasl_plaintext", "--user", name, "--password-file", file, **options)


def acls_of(node, user):
    return [acl["permission"] for acl in node.get("acls")["acls"] if acl["principal"] == f"User:{user}"]


def test_only_another_password_ends_a_connection(secured):
    name, password = user_with(secured, "reader", ("write", "topic", "salaries"))
    secured.create("salaries")
    login = kafka_settings(secured, (name, password)) | {"sasl.mechanism": "SCRAM-SHA-512"}
    producer, results = Producer(login), []
    ending = {"principal": "User:reader", "detail": "password replaced"}
    for _ in range(2):
        producer.produce("salaries", b"1", on_delivery=lambda error, _: results.append(error))
        assert producer.flush(60) == 0
        secured.call("PUT", "users/reader", {"password": password})
    assert results == [None, None]
    assert secured.audit_lines(**ending) == []
    secured.call("PUT", "users/reader", {"password": "another"})
    secured.audited(**ending)


def test_apply_does_not_choose_between_two_passwords(secured, tmp_path):
    file, password = tmp_path / "base.toml", tmp_path / "shop.password"
    file.write_text('[users.declared]\npassword-file = "shop.password"\n')
    password.write_text("the-first-password")
    for _ in range(2):
        run_as(secured, ADMIN, "apply", str(file))
    password.write_text("the-second-password")
    for flags in [[], ["--check"]]:
        assert "--set-passwords" in run_as(secured, ADMIN, "apply", str(file), *flags, status=1).stderr
    assert "wrong password" not in secured.log() and not secured.audit_lines(claimed_user="declared")
    run_as(secured, ADMIN, "apply", str(file), "--set-passwords")
    assert "no changes" in run_as(secured, ADMIN, "apply", str(file), "--set-passwords").stdout
    run_as(secured, ADMIN, "apply", str(file), "--check")
    password.unlink()
    assert "cannot be compared" in run_as(secured, ADMIN, "apply", str(file), status=1).stderr
    assert secured.send("GET", "/v1/session", login=("declared", "the-first-password")).status == 401


def test_deletion_of_a_user_says_what_becomes_of_its_rights(secured):
    for name in ["anna", "bert"]:
        user_with(secured, name, ("read", "topic", "salaries"))
    run_as(secured, ADMIN, "acl", "create", "--principal", "anna", "--deny", "--operation", "write", "--topic", "salaries")
    assert "--delete-acls" in run_as(secured, ADMIN, "user", "delete", "anna", "--yes", status=1).stderr
    assert "delete_acls" in secured.send("DELETE", "/v1/users/bert").data["detail"]
    run_as(secured, ADMIN, "user", "delete", "anna", "--yes", "--delete-acls")
    secured.call("DELETE", "users/bert", delete_acls="false")
    assert [[permission.lower() for permission in acls_of(secured, name)] for name in ["anna", "bert"]] == [["deny"], ["allow"]]
    run_as(secured, ADMIN, "user", "delete", "bert", "--yes", "--delete-acls")
    assert acls_of(secured, "bert") == []


def test_deletion_says_that_it_opens_a_topic(tmp_path):
    with cluster(tmp_path, flags=["--acl-mode", "allow-if-none"], logins=True) as [node]:
        user_with(node, "anna", ("read", "topic", "salaries"))
        for words in [("user", "delete", "anna", "--delete-acls"), ("acl", "delete", "--principal", "anna")]:
            assert "opens it to all users" in run_as(node, ADMIN, *words, "--dry-run").stdout


def test_tombstone_finds_its_key_without_the_right_to_see_configs(secured):
    login = user_with(secured, "eraser", ("read", "topic", "people"), ("write", "topic", "people"))
    run_as(secured, ADMIN, "topic", "create", "people", "-p", "2", "-c", "cleanup.policy=compact")
    for partition in "01":
        run_as(secured, login, "produce", "people", "-k", "c7", "-p", partition, "--value", "address")
    run_as(secured, login, "produce", "people", "-K", ":", "--null-empty", input="c7:\n")
    lines = run_as(secured, login, "consume", "people", "-o", "start", "-e", "-f", "%S %p\n").stdout.splitlines()
    assert {"-1 0", "-1 1"} <= set(lines)


def test_right_that_can_never_match_is_rejected(secured):
    flags = ["--principal", "stars", "--produce", "--topic", "a*"]
    declared = '[users.stars]\nproduce = ["*.events"]\n'
    assert "can never match" in run_as(secured, ADMIN, "apply", "-", input=declared, status=1).stderr
    assert "can never match" in run_as(secured, ADMIN, "acl", "create", *flags, status=1).stderr
    denial = '[[acls]]\nprincipal = "stars"\noperation = "read"\ngroup = "pay*"\ndeny = true\n'
    assert "use a prefix" in run_as(secured, ADMIN, "apply", "-", input=denial, status=1).stderr
    assert acls_of(secured, "stars") == []


def test_inspector_sees_jobs_and_changes_nothing(secured):
    login = user_with(secured, "support")
    run_as(secured, ADMIN, "queue", "create", "mails", "-p", "1")
    run_as(secured, ADMIN, "queue", "send", "mails", "--value", "hello")
    run_as(secured, ADMIN, "acl", "create", "--principal", "support", "--inspect", "--topic", "mails,dlq.mails")
    peeked = secured.send("GET", "/v1/queues/mails/jobs", login=login).data["jobs"]
    assert [job["value"] for job in peeked] == ["hello"]
    run_as(secured, login, "queue", "describe", "mails")
    run_as(secured, login, "queue", "job", "mails", "0-0")
    changes = [("cancel", "mails", "0-0"), ("purge", "mails", "--yes"), ("pause", "mails"), ("send", "mails", "--value", "x")]
    for command in changes:
        run_as(secured, login, "queue", *command, status=1)
    assert len(secured.get("queues/mails/jobs")["jobs"]) == 1
