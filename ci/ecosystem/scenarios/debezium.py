"""Debezium's engine reads the changes of a MariaDB, with its offsets and schema history in topics, over a restart."""
import getpass
import json
import os
import subprocess

import common
from testbed import ROOT, Failed, eventually, java

IS_SHORT = False
SETTINGS = """
name=shop
connector.class=io.debezium.connector.mariadb.MariaDbConnector
database.hostname=127.0.0.1
database.port={port}
database.user=root
database.password=
database.server.id=2
database.include.list=shop
topic.prefix=shop
include.schema.changes=false
tombstones.on.delete=false
converter.schemas.enable=false
bootstrap.servers={address}
offset.storage=org.apache.kafka.connect.storage.KafkaOffsetBackingStore
offset.storage.topic=debezium-offsets
offset.storage.partitions=1
offset.storage.replication.factor={replicas}
offset.flush.interval.ms=0
schema.history.internal.kafka.bootstrap.servers={address}
schema.history.internal.kafka.topic=debezium-history
"""


def database(bed, port):
    """Starts a MariaDB. Returns a function that executes statements."""
    subprocess.run([f"{ROOT}/ci/deps", "mariadb", "mariadb-install-db"], check=True)
    socket = f"{bed.directory}/socket"
    options = ["--no-defaults", f"--datadir={bed.directory}/mariadb", f"--user={getpass.getuser()}", "--skip-name-resolve"]
    bed.run("install", ["mariadb-install-db", *options, "--force", "--auth-root-authentication-method=normal"])
    bed.start("mariadb", ["/usr/sbin/mariadbd", *options, f"--socket={socket}", "--bind-address=127.0.0.1", f"--port={port}",
                          "--log-bin=changes", "--binlog-format=ROW", "--server-id=1"])
    eventually("MariaDB starts", lambda: os.path.exists(socket))
    return lambda statements: bed.run("sql", ["mariadb", "--no-defaults", "-S", socket, "-u", "root", "-e", statements])


class Engine:
    def __init__(self, bed, name, settings):
        self.bed, self.name = bed, name
        self.process = bed.start(name, java("Changes", settings), stdin=subprocess.PIPE)

    def changes(self):
        """The operations so far, each with its row."""
        if self.process.poll():
            raise Failed(f"Debezium exited:\n{self.bed.last_lines(self.name, 40)}")
        with open(self.bed.log(self.name), encoding="utf-8") as log:
            changes = [json.loads(line[7:]) for line in log if line.startswith("change ") and line.endswith("\n")]
        return [(change["op"], change["after"] or change["before"]) for change in changes]

    def wait_for(self, operation):
        eventually(f"Debezium reads the operation {operation}", lambda: operation in dict(self.changes()))

    def stop(self):
        self.process.communicate(timeout=common.WAIT)
        return self.changes()


def observe(bed):
    (port,) = common.free_ports(1)
    execute = database(bed, port)
    settings = bed.write("debezium.properties", SETTINGS.format(port=port, address=bed.address, replicas=bed.replicas))
    execute("create database shop; create table shop.orders (id int primary key); insert shop.orders values (1), (2)")
    engine = Engine(bed, "first", settings)
    engine.wait_for("r")
    execute("alter table shop.orders add item text; insert shop.orders values (3, 'tea')")
    engine.wait_for("c")
    # The offset of a row in the binary log, not that of the snapshot.
    eventually("the offset is stored", lambda: any(b'"row"' in it[4] for it in common.read(bed.address, "debezium-offsets")))
    yield "snapshot and changes", engine.stop()

    # Only the schema history knows the column `item` at the next start.
    execute("update shop.orders set item = 'milk' where id = 1; alter table shop.orders drop item; "
            "delete from shop.orders where id = 2")
    engine = Engine(bed, "second", settings)
    engine.wait_for("d")
    yield "changes while it was stopped", engine.stop()
