"""Queues over HTTP on three nodes: with faults, and with logins."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.harness.clusters import cluster
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually


def test_workers_on_all_nodes_get_each_job_once(trio):
    queue = Queue.create(trio, "spread", partitions=6)

    def work(node):
        own = queue.at(node)
        done = []
        for _ in range(10):
            [job] = own.take(1)
            own.finish(job, "accept")
            done.append(int(job["value"]))
        return done

    with ThreadPoolExecutor(6) as pool:
        results = pool.map(work, trio * 2)
        for number in range(60):
            queue.at(trio[number % 3]).send(str(number))
        assert sorted(number for done in results for number in done) == list(range(60))
    queue.reaches(dead=0)


@pytest.mark.slow
def test_a_large_job_passes_between_nodes_and_a_larger_one_becomes_a_dead_letter(trio):
    queue = Queue.create(trio, "large-jobs", max_deliveries=1, configs={"max.message.bytes": 4 << 20})
    queue = queue.at(trio[queue.leaders()[0] % 3])
    queue.post("jobs", b"x" * 3_100_000)
    [job] = queue.take(1)
    assert len(job["value"]) == 3_100_000
    queue.finish(job, "reject")
    queue.post("jobs", b"x" * ((3 << 20) - 200))
    assert queue.failure("receive", wait=50) == (422, "invalid_request")
    queue.reaches(dead=2)
    assert queue.redrive() == (1, 1)


def test_leases_outlast_their_leader_and_a_restart_of_all_nodes(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        unreplicated = Queue.create(nodes, "unreplicated", partitions=3, replication_factor=1)
        queue = Queue.create(nodes, "durable")
        queue.send("accepted", "across the election", "across the restart")
        jobs = queue.take(3)
        queue.finish(jobs[0], "accept")
        [leader] = queue.leaders()
        lost = unreplicated.leaders().index(leader)
        queue, unreplicated = queue.at(nodes[leader % 3]), unreplicated.at(nodes[leader % 3])
        poll = queue.poll()

        nodes[leader - 1].kill()
        queue.finish(jobs[1], "accept")
        queue.send("new")
        assert values(json.load(poll.getresponse())["jobs"]) == ["new"]
        unreplicated.send("served", partition=(lost + 1) % 3)
        assert values(unreplicated.take(1)) == ["served"]
        state = unreplicated.describe()
        assert (state["ready"], state["partition_states"][(lost + 1) % 3]["held"]) == (None, 1)
        assert state["problems"][0].startswith(f"partition {lost}: no leader")

        for node in nodes:
            node.kill()
        for node in [node.start() for node in nodes]:
            node.ready()
        queue.reaches(held=2)
        assert queue.receive() == []
        queue.at(nodes[leader - 1]).finish(jobs[2], "accept")
        queue.reaches(held=1)


@pytest.mark.slow
def test_a_worker_needs_read_on_topic_and_group_also_while_it_waits(tmp_path):
    with cluster(tmp_path, 3, logins=True) as nodes:
        admin, worker = nodes[0], ("worker", "its password")
        rule = {"principal": "User:worker", "operation": "read"}
        admin.call("PUT", "users/worker", {"password": worker[1]})
        for name, types in {"topic-only": ["topic"], "group-only": ["group"], "mails": ["topic", "group"]}.items():
            for resource_type in types:
                admin.call("POST", "acls", rule | {"resource_type": resource_type, "name": name})
            queue = Queue.create(nodes, name)
        for node in nodes:
            queue.send("job")
            [job] = queue.at(node).take(1, login=worker)
            queue.at(node).finish(job, "accept", login=worker)
            assert [(it["name"], it["dead"]) for it in node.get("queues", login=worker)["queues"]] == [("mails", None)]
            denied = [("POST", f"queues/{name}/receive") for name in ("topic-only", "group-only", "dlq.mails", "missing")]
            denied += [("POST", f"queues/mails/{action}") for action in ("jobs", "purge", "redrive")]
            denied += [("DELETE", "queues/mails")]
            assert [node.failure(*request, login=worker)[0] for request in denied] == [403] * len(denied)

        polls = [queue.at(node).poll(worker) for node in nodes]
        admin.call("POST", "acls", rule | {"operation": "write", "resource_type": "topic", "name": "mails"})
        assert queue.failure("redrive", login=worker)[0] == 403
        admin.call("DELETE", "acls", **rule, resource_type="group", name="mails")
        for node in nodes:
            eventually("the deletion", lambda node=node: node.send("GET", "/v1/queues/mails", login=worker).status == 403)
        queue.send("hidden")
        assert [poll.getresponse().status for poll in polls] == [403] * 3
        queue.reaches(ready=1)


@pytest.mark.long
def test_a_purge_that_cannot_reach_a_partition_removes_nothing(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        queue = Queue.create(nodes, "spread", partitions=3, replication_factor=1)
        leader = queue.leaders()[0]
        queue = queue.at(nodes[leader % 3])
        queue.node.append(f"{queue.path}/jobs", [{"partition": number, "value": "job"} for number in range(3)])
        nodes[leader - 1].kill()
        assert "no job was removed" in str(queue.node.send("POST", f"/v1/{queue.path}/purge").data)
        nodes[leader - 1].start().ready()
        queue.reaches(ready=3)
