"""The ways to read and write, for test_endings.py.

A way is a generator. It uses its right and yields; then the right ends, and the record `late` is written. It yields again,
with the status that it gets now. It reads the topic `out`, which has the record `early`, and writes to `in`.
"""

import contextlib
import http.client
import json
import ssl
import threading

from tests.harness import wire
from tests.harness.records import next_records, values
from tests.harness.registry import body

# Instead of a status: the broker has closed the connection, or rejected its handshake.
CLOSED = "closed"
CLOSINGS = (ConnectionError, ssl.SSLError, http.client.RemoteDisconnected)
STATUS_OF_CODE = {0: 200, 29: 403}


def fetch(client, epochs=(wire.NO_SESSION,) * 3):
    connection, topic = wire.Connection(client.node, client.login), client.name("{out}")
    connection.send_fetch(topic, 0, epochs[0])
    assert b"early" in connection.fetched(topic)[1]
    assert bool(connection.session) == (epochs[0] == wire.NEW_SESSION)
    connection.send_fetch(topic, 1, epochs[1])
    yield
    assert not connection.fetched(topic)[1]
    connection.send_fetch(topic, None if connection.session else 1, epochs[2], wait_ms=0)
    code, batches = connection.fetched(topic)
    assert not batches
    yield STATUS_OF_CODE[code]


def fetch_in_session(client):
    return fetch(client, (wire.NEW_SESSION, 1, 2))


def share_fetch(client):
    connection = wire.Connection(client.node, client.login)
    group, topic_id = client.name("{workers}"), connection.topic_id(client.name("{out}"))
    connection.send_share_fetch(group, topic_id, wire.NEW_SESSION)
    assert b"early" in connection.share_fetched(topic_id)[1]
    connection.send_share_fetch(group, topic_id, 1)
    yield
    assert b"late" not in connection.share_fetched(topic_id)[1]
    connection.send_share_fetch(group, topic_id, 2)
    code, rest = connection.share_fetched(topic_id)
    assert b"late" not in rest
    yield STATUS_OF_CODE[code]


def produce(client):
    connection = wire.Connection(client.node, client.login)
    connection.send_fetch(client.name("{out}"), 0)
    _, batch = connection.fetched(client.name("{out}"))
    assert connection.produce(client.name("{in}"), batch) == 0
    yield
    yield STATUS_OF_CODE[connection.produce(client.name("{in}"), batch)]


def long_poll(client):
    connection, headers = client.node.connect(client.login)
    connection.request("GET", client.name("/v1/topics/{out}/records?offset=1&wait=60"), headers=headers)
    client.wait_for_login()
    yield
    yield connection.getresponse().status


def stream(client):
    events = client.node.events(client.name("topics/{out}/records"), login=client.login)
    assert values(next_records(events, 1)) == ["early"]
    yield
    yield next_records(events, 1)[0].get("status")


def slow_append(client):
    """Its body is complete only after the end of the right."""
    connection, headers = client.node.connect(client.login)
    has_ended = threading.Event()

    def parts():
        while not has_ended.wait(0.2):
            yield b"."

    def send():
        with contextlib.suppress(*CLOSINGS):
            connection.request("POST", client.name("/v1/topics/{in}/records"), parts(), headers)

    sender = threading.Thread(target=send, daemon=True)
    sender.start()
    try:
        client.wait_for_login()
        yield
    finally:
        has_ended.set()
    sender.join()
    yield connection.getresponse().status


def request(method, path, content=None):
    """It is sent before and after the end, on the same connection if that stays open."""

    def way(client):
        connection, headers = client.node.connect(client.login)

        def status():
            connection.request(method, client.name(path), content and json.dumps(content), headers)
            with connection.getresponse() as response:
                assert b'"late"' not in response.read()
                return response.status

        assert status() == 200
        yield
        try:
            yield status()
        except CLOSINGS:
            connection.close()
            yield status()

    return way


# These are in progress when the right ends. The others log in again afterwards.
LASTING = {fetch, fetch_in_session, share_fetch, produce, long_poll, stream, slow_append}

KAFKA = {wire.FETCH: [fetch, fetch_in_session], wire.SHARE_FETCH: [share_fetch], wire.PRODUCE: [produce]}
# The requests that carry no records. They pass the same check of the login.
# The tests of the broker in `security::access` have their rights.
KAFKA_OTHERS = {2, 3, *range(8, 52), 55, 57, 60, 61, 65, 66, 68, 69, 74, 75, 76, 77, 79, 90, 91, 92}

# By the ids in /openapi.json.
HTTP = {
    "read": [
        request("GET", "/v1/topics/{out}/records"),
        request("GET", "/v1/topics/{out}/records?order=newest"),
        long_poll,
        stream,
    ],
    "readPartition": [request("GET", "/v1/topics/{out}/partitions/0/records")],
    "getRecord": [request("GET", "/v1/topics/{out}/partitions/0/records/0")],
    "getValue": [request("GET", "/v1/topics/{out}/partitions/0/records/0/value")],
    "append": [request("POST", "/v1/topics/{in}/records", "value"), slow_append],
    "appendToPartition": [request("POST", "/v1/topics/{in}/partitions/0/records", "value")],
}

# By the handlers that the router of the registry calls.
REGISTRY = {
    "schemas::get": [request("GET", "/schemas/ids/{id}")],
    "subjects::versions": [request("GET", "/subjects/{out}-value/versions")],
    "subjects::get": [request("GET", "/subjects/{out}-value/versions/1")],
    "subjects::look_up": [request("POST", "/subjects/{out}-value", body("long"))],
    "subjects::check": [request("POST", "/compatibility/subjects/{out}-value/versions", body("long"))],
    "subjects::register": [request("POST", "/subjects/{in}-value/versions", body("long"))],
    "settings::handle": [request("PUT", "/config/{in}-value", {"compatibility": "NONE"})],
}

ACL = {"principal": "User:other", "operation": "read", "resource_type": "topic", "name": "other"}
GRANT = {"principal": "User:other", "consume": True, "resources": [{"resource_type": "group", "name": "g"}]}
ACL_QUERY = "&".join(f"{name}={value}" for name, value in ACL.items())

# The other operations are sent only after the end. Without a right, a listing names nothing, and any other request is denied.
LISTINGS = {
    "schemas::list": "/schemas",
    "subjects::list": "/subjects",
    "listTopics": "/v1/topics",
    "listQueues": "/v1/queues",
    "listGroups": "/v1/groups",
    "listTransactions": "/v1/transactions",
    "getSession": "/v1/session",
}
# They need only a login. test_sessions.py has their endings.
SESSIONS = {"beginSession", "endSession", "checkPermissions"}
ADMINISTRATION = {
    "schemas::reserve": ("PUT", "/schemas/reserved-ids", {"maxId": 1}),
    "subjects::with_metadata": ("GET", "/subjects/{out}-value/metadata?key=a&value=b"),
    "subjects::delete": ("DELETE", "/subjects/{out}-value"),
    "listTopicGroups": ("GET", "/v1/topics/{out}/groups"),
    "deleteOffsets": ("DELETE", "/v1/groups/other/offsets/{out}"),
    "getNodeConfigs": ("GET", "/v1/nodes/1/configs"),
    "changeClusterConfigs": ("PATCH", "/v1/cluster/configs", {"message.max.bytes": 5000}),
    "previewClusterConfigs": ("POST", "/v1/cluster/configs/preview", {"log.retention.bytes": 1}),
    "createTopic": ("POST", "/v1/topics", {"name": "other"}),
    "getTopic": ("GET", "/v1/topics/{out}"),
    "changeTopic": ("PATCH", "/v1/topics/{out}", {"partitions": 2}),
    "deleteTopic": ("DELETE", "/v1/topics/{out}"),
    "trimTopic": ("POST", "/v1/topics/{out}/trim", {"before": "end"}),
    "getConfigs": ("GET", "/v1/topics/{out}/configs"),
    "changeConfigs": ("PATCH", "/v1/topics/{out}/configs", {"retention.ms": 1}),
    "previewConfigs": ("POST", "/v1/topics/{out}/configs/preview", {"retention.ms": 1}),
    # test_queue_clusters.py ends the right of a worker while it waits.
    "receiveJobs": ("POST", "/v1/queues/{out}/receive"),
    "receiveFromQueues": ("POST", "/v1/receive?queues={out}"),
    "sendJobs": ("POST", "/v1/queues/{out}/jobs"),
    "peekJobs": ("GET", "/v1/queues/{out}/jobs"),
    "acceptJob": ("POST", "/v1/queues/{out}/leases/receipt/accept"),
    "releaseJob": ("POST", "/v1/queues/{out}/leases/receipt/release"),
    "rejectJob": ("POST", "/v1/queues/{out}/leases/receipt/reject"),
    "extendLease": ("POST", "/v1/queues/{out}/leases/receipt/extend"),
    "acknowledgeJobs": ("POST", "/v1/queues/{out}/outcomes", {"outcomes": []}),
    "createQueue": ("POST", "/v1/queues", {"name": "other"}),
    "getQueue": ("GET", "/v1/queues/{out}"),
    "deleteQueue": ("DELETE", "/v1/queues/{out}"),
    "purgeQueue": ("POST", "/v1/queues/{out}/purge"),
    "redriveQueue": ("POST", "/v1/queues/{out}/redrive"),
    "changeQueue": ("PATCH", "/v1/queues/{out}", {"max_held": 100}),
    "pauseQueue": ("POST", "/v1/queues/{out}/pause"),
    "resumeQueue": ("POST", "/v1/queues/{out}/resume"),
    "postponeJob": ("POST", "/v1/queues/{out}/leases/x/postpone"),
    "getJob": ("GET", "/v1/queues/{out}/jobs/0-0"),
    "cancelJob": ("DELETE", "/v1/queues/{out}/jobs/0-0"),
    "runJob": ("POST", "/v1/queues/{out}/jobs/0-0/run"),
    "replaceJob": ("POST", "/v1/queues/{out}/jobs/0-0/replace"),
    "replaceLetter": ("POST", "/v1/queues/{out}/letters/0-0/replace"),
    "listSchedules": ("GET", "/v1/queues/{out}/schedules"),
    "getSchedule": ("GET", "/v1/queues/{out}/schedules/other"),
    "setSchedule": ("PUT", "/v1/queues/{out}/schedules/other", {"every": 60}),
    "previewSchedule": ("POST", "/v1/queues/{out}/schedules/other/preview", {"every": 60}),
    "deleteSchedule": ("DELETE", "/v1/queues/{out}/schedules/other"),
    "pauseSchedule": ("POST", "/v1/queues/{out}/schedules/other/pause"),
    "resumeSchedule": ("POST", "/v1/queues/{out}/schedules/other/resume"),
    "runSchedule": ("POST", "/v1/queues/{out}/schedules/other/run"),
    "getGroup": ("GET", "/v1/groups/other"),
    "deleteGroup": ("DELETE", "/v1/groups/other"),
    "getGroupHistory": ("GET", "/v1/groups/other/history"),
    "getOffsets": ("GET", "/v1/groups/other/offsets"),
    "commitOffsets": ("POST", "/v1/groups/other/offsets", {"offsets": [{"topic": "other", "partition": 0, "offset": 0}]}),
    "resetOffsets": ("POST", "/v1/groups/other/reset", {"topic": "other", "to": "start"}),
    "getCluster": ("GET", "/v1/cluster"),
    "getHistory": ("GET", "/v1/cluster/history"),
    "listNodes": ("GET", "/v1/nodes"),
    "changeNode": ("PATCH", "/v1/nodes/1", {"state": "active"}),
    "listClients": ("GET", "/v1/nodes/1/clients"),
    "listMoves": ("GET", "/v1/moves"),
    "startMove": ("PUT", "/v1/topics/{out}/partitions/0/move", {"to": [1]}),
    "cancelMove": ("DELETE", "/v1/topics/{out}/partitions/0/move"),
    "rebalance": ("POST", "/v1/cluster/rebalance", {}),
    "previewFile": ("POST", "/v1/topics/{in}/preview", "value"),
    "getTopicHistory": ("GET", "/v1/topics/{out}/history"),
    "getQueueHistory": ("GET", "/v1/queues/{out}/history"),
    "getNode": ("GET", "/v1/nodes/1"),
    "listReplicas": ("GET", "/v1/nodes/1/replicas"),
    "getNodeHistory": ("GET", "/v1/nodes/1/history"),
    "getBackup": ("GET", "/v1/backup"),
    "listPoints": ("GET", "/v1/backup/points"),
    "createPoint": ("POST", "/v1/backup/points"),
    "listRestores": ("GET", "/v1/restores"),
    "restoreTopic": ("POST", "/v1/restores", {"source": "other"}),
    "getRestore": ("GET", "/v1/restores/other"),
    "moveSkippedGroup": ("POST", "/v1/restores/other/groups", {"group": "other"}),
    "listMirrors": ("GET", "/v1/mirrors"),
    "getMirror": ("GET", "/v1/mirrors/{out}"),
    "listUsers": ("GET", "/v1/users"),
    "setUser": ("PUT", "/v1/users/other", {"password": "p"}),
    "deleteUser": ("DELETE", "/v1/users/admin"),
    "listAcls": ("GET", "/v1/acls"),
    "createAcl": ("POST", "/v1/acls", ACL),
    "grant": ("POST", "/v1/acls/grants", GRANT),
    "deleteAcl": ("DELETE", f"/v1/acls?{ACL_QUERY}"),
    "explain": ("GET", f"/v1/acls/explanation?{ACL_QUERY}"),
}
