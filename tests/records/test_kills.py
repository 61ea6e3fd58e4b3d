"""Appends and a live reader while nodes are killed."""

import contextlib
import http.client
import json
import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.waiting import eventually

KILLS, WRITERS = 30, 4
LOST_CONNECTION = (OSError, http.client.HTTPException)


def write(nodes, path, name, done, choices):
    """Returns the place of each acknowledged value, and the number of requests that had to be repeated."""
    places, repeated = {}, 0
    while not done.is_set():
        sequence = len(places)
        key = {"key": choices.randrange(100)} if sequence % 2 else {}
        while True:
            with contextlib.suppress(*LOST_CONNECTION):
                response = choices.choice(nodes).send(
                    "POST", f"/v1/{path}", f"{name}-{sequence}", producer=name, sequence=sequence, **key
                )
                assert response.status in (200, 503, 504), response.body
                if response.status == 200:
                    break
            repeated += 1
            time.sleep(0.02)
        places[f"{name}-{sequence}"] = (response.data["partition"], response.data["offset"])
    return places, repeated


def follow(nodes, path, records, choices):
    """Reads until each partition has its last record."""
    last = ""
    while True:
        with contextlib.suppress(*LOST_CONNECTION):
            for event in choices.choice(nodes).events(path, last):
                last = event.get("id", last)
                if "data" in event and "event" not in event:
                    records.append(json.loads(event["data"]))
                    if records[-1]["value"] == "last" and sum(it["value"] == "last" for it in records) == 3:
                        return
        time.sleep(0.02)


@pytest.mark.long
def test_each_append_is_stored_once_and_a_live_reader_gets_it_once(tmp_path):
    seed = int(os.environ.get("LAMINARMQ_SEED", 1))
    choices, done, live = random.Random(seed), threading.Event(), []
    with cluster(tmp_path, 3) as nodes, ThreadPoolExecutor(WRITERS) as pool:
        path = nodes[0].create("killed", 3)
        known_to_all(nodes, "killed")
        reader = threading.Thread(target=follow, args=(nodes, path, live, random.Random(seed)), daemon=True)
        reader.start()
        writers = [pool.submit(write, nodes, path, f"w{it}", done, random.Random(seed + it)) for it in range(WRITERS)]
        try:
            for _ in range(KILLS):
                leaders = [it["leader"] for it in nodes[0].get("topics/killed")["partition_states"] if it["leader"]]
                victim, before = nodes[choices.choice(leaders or [1]) - 1], len(live)
                victim.kill()
                eventually("progress with two nodes", lambda before=before: len(live) > before + 100)
                victim.start().ready()
                eventually(
                    "the replicas",
                    lambda: all(len(it["in_sync"]) == 3 for it in nodes[0].get("topics/killed")["partition_states"]),
                )
        finally:
            done.set()
        results = [it.result() for it in writers]
        healthy(nodes)
        for partition in range(3):
            nodes[0].call("POST", path, b"last", partition=partition, producer="last", sequence=0)
        reader.join(60)
        acknowledged = sorted((place, value) for places, _ in results for value, place in places.items())
        for records in (live, nodes[1].read(path, limit=10_000)):
            in_order = sorted(records, key=lambda it: it["partition"])
            assert [((it["partition"], it["offset"]), it["value"]) for it in in_order if it["value"] != "last"] == acknowledged
        print(f"{KILLS} kills, {len(acknowledged)} appends, {sum(it[1] for it in results)} repetitions")
