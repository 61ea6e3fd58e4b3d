"""Certificates, the CA and passwords change on three nodes under load, without a failed request."""

import os
import socket
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import common
import secured
import traffic
from secured import Authority, Login, want, write

LIFETIME = "15s"


def served(node, ca):
    """The serial number of the node's certificate, or None if this CA has not signed it."""
    host, port = node.address.split(":")
    try:
        with socket.create_connection((host, port)) as plain:
            with ssl.create_default_context(cafile=ca).wrap_socket(plain, server_hostname=host) as tls:
                return tls.getpeercert()["serialNumber"]
    except ssl.SSLCertVerificationError:
        return None


def all_change(nodes, ca, before):
    common.eventually("new certificates", lambda: all(served(node, ca) not in (None, *before) for node in nodes))


class Load:
    """One producer with lasting connections, and one new client after another."""

    def __init__(self, nodes, login):
        self.brokers, self.login, self.clients = common.addresses(nodes), login, 0
        self.writer = traffic.Writer(self.config(), "load", patient=False)
        self.turn, self.ends = threading.Lock(), threading.Event()
        self.newcomers = ThreadPoolExecutor(1).submit(self.connect)
        self.writer.more()

    def config(self):
        return {"bootstrap.servers": self.brokers, **self.login.librdkafka()}

    def connect(self):
        while not self.ends.wait(0.1):
            with self.turn:
                traffic.connects(self.config(), "load")
                self.clients += 1

    def more(self):
        goal = self.clients + 2
        common.eventually("new clients", lambda: self.clients >= goal or self.newcomers.done())
        if self.newcomers.done():
            self.newcomers.result()
        self.writer.more()


@contextmanager
def loaded(nodes, directory, ca, flags=()):
    address = nodes[0].address
    common.eventually("a healthy cluster", lambda: common.succeeds(address, "cluster", "health", *flags))
    common.run(address, "topic", "create", "load", "-p", str(traffic.PARTITIONS), "-r", "3", *flags)
    secured.allow(address, "shop", "--produce", "--consume", "--topic", "load", "--group", "unused", *flags)
    login = Login("shop", secured.set_password(address, "shop", directory, login=flags), ca)
    common.eventually("a healthy cluster", lambda: common.succeeds(address, "cluster", "health", *flags))
    load = Load(nodes, login)
    try:
        yield load
        load.more()
    finally:
        load.ends.set()
    load.newcomers.result()
    load.writer.stop()
    load.writer.check(load.config())
    for node in nodes:
        node.stop()


def start(directory, *arguments):
    directory.mkdir(exist_ok=True)
    secret = write(directory / "secret", os.urandom(24).hex())
    nodes = common.cluster(directory, arguments=["--cluster-secret-file", str(secret), *map(str, arguments)])
    common.start_all(nodes)
    return nodes


def managed(directory):
    nodes = start(directory, "--secure", "--certificate-lifetime", LIFETIME)
    address = nodes[0].address
    old_ca = write(directory / "old.pem", secured.ca_of(nodes[0]).read_text())
    with loaded(nodes, directory, old_ca) as load:
        all_change(nodes, old_ca, [served(node, old_ca) for node in nodes])
        # A replaced password ends its connections. So the new clients move to a second user, whose password then changes,
        # and the connections of the first user stay open.
        secured.allow(address, "till", "--produce", "--consume", "--topic", "load", "--group", "unused")
        for verb in ("create", "password"):
            with load.turn:
                load.login = replace(load.login, user="till", password=secured.set_password(address, "till", directory, verb))
            load.more()
        common.run(address, "cluster", "ca", "rotate")
        both = write(directory / "both.pem", secured.output_of(address, "cluster", "ca"))
        with load.turn:
            load.login = replace(load.login, ca=both)
        load.more()
        common.run(address, "cluster", "ca", "activate", "--yes")
        common.eventually("certificates of the new CA", lambda: not any(served(node, old_ca) for node in nodes))
        want(all(served(node, both) for node in nodes), "the new certificates are not from the bundle")
    return load


def own_files(directory):
    directory.mkdir()
    old, new = Authority(directory, "old"), Authority(directory, "new")
    both = write(directory / "both.pem", old.cert.read_text() + new.cert.read_text())
    cert, key = directory / "tls.crt", directory / "tls.key"

    def install(authority, name, between=lambda: None):
        authority.issue(name, "/CN=broker")
        write(key, Path(directory / f"{name}.key").read_text())
        between()
        write(cert, Path(directory / f"{name}.crt").read_text())

    install(old, "first")
    password = write(directory / "admin.password", os.urandom(12).hex())
    nodes = start(directory, "--security", "sasl_ssl", "--tls-cert", cert, "--tls-key", key, "--admin-password-file", password)
    flags = ["--user", "admin", "--password-file", str(password), "--tls-ca", str(both)]
    with loaded(nodes, directory, both, flags) as load:
        # For a while the key does not match the certificate.
        install(new, "second", between=load.more)
        all_change(nodes, new.cert, [])
    return load


def main(directory):
    loads = [managed(directory / "managed"), own_files(directory / "own")]
    records, clients = sum(load.writer.sent for load in loads), sum(load.clients for load in loads)
    return f"renewed, replaced the CA, a password and own files, with {records} writes and {clients} new clients"
