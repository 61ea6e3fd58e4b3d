"""A right that the source revokes ends in the target, except on what has moved there."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.harness.mirrors import Pair, commit, committed, pair, write
from tests.harness.nodes import Node
from tests.harness.waiting import eventually

pytestmark = pytest.mark.slow


@pytest.fixture
def both(tmp_path: Path) -> Iterator[Pair]:
    with pair(tmp_path, flags=["--super-users", "ANONYMOUS"]) as both:
        for name in ["moved", "staying"]:
            both.source.create(name)
            write(both.source, name, 1)
            commit(both.source, f"of-{name}", name, 1)
        yield both


def grant(node: Node, *flags: str) -> None:
    node.run("acl", "create", "--principal", "app", *flags)


def acls(node: Node) -> set[str]:
    listed = json.loads(node.run("acl", "list", "--json").stdout)
    return {" ".join(acl[field] for field in ["permission", "operation", "resource", "name", "host"]) for acl in listed}


def follow_until(both: Pair, *expected: str) -> None:
    """Each change precedes the start of the mirror, which then needs no second pass."""
    with both.running("--acls"):
        eventually(f"the ACLs {expected}", lambda: acls(both.target) == set(expected))


def promote_one_topic(both: Pair) -> None:
    with both.running("--acls"):
        both.await_ends("moved", "staying")
        eventually("the ACLs", lambda: acls(both.target) == acls(both.source))
        for name in ["moved", "staying"]:
            eventually("the group", lambda name=name: committed(both.target, f"of-{name}", name).offset == 1)
    both.promote("--acls", "--topics", "moved")


def test_revoked_wildcards_remain_only_on_moved_resources(both: Pair) -> None:
    grant(both.source, "--operation", "read", "--topic", "*", "--group", "*")
    grant(both.source, "--operation", "alter", "--cluster")
    promote_one_topic(both)
    both.source.run("acl", "delete", "--principal", "app", "--yes")
    follow_until(both, "allow read topic moved *", "allow read group of-moved *")


def test_new_denial_holds_on_mirrors_and_spares_the_promoted_topic(both: Pair) -> None:
    grant(both.source, "--operation", "read", "--topic", "*")
    promote_one_topic(both)
    grant(both.source, "--deny", "--operation", "all", "--topic", "*")
    follow_until(both, "allow read topic moved *", "deny all topic * 0.0.0.0")
    both.source.run("acl", "delete", "--principal", "app", "--deny", "--yes")
    follow_until(both, "allow read topic moved *", "allow read topic * *")


def test_right_that_the_target_had_first_ends_although_the_mirrors_have_stopped(both: Pair) -> None:
    for node in [both.source, both.target]:
        grant(node, "--operation", "read", "--topic", "staying")
    grant(both.source, "--operation", "write", "--topic", "staying")
    with both.running("--acls"):
        both.await_ends("moved", "staying")
        eventually("the ACLs", lambda: acls(both.target) == acls(both.source))
    for name in ["moved", "staying"]:
        both.source.call("DELETE", f"topics/{name}")
    both.source.run("acl", "delete", "--principal", "app", "--yes")
    follow_until(both)


def test_health_fails_if_the_source_does_not_list_its_acls(tmp_path: Path) -> None:
    with pair(tmp_path) as both:
        both.source.create("t")
        with both.running("--acls"):
            both.await_problem("cannot list the ACLs")
