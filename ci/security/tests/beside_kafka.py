"""Logins, wrong credentials, missing ACLs and Kafka's scripts have the same outcomes as at Apache Kafka."""

import json
import os
import re
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

import applications
import clients
import common
from confluent_kafka import Producer
from secured import Authority, Login, properties, trust, want, write
from testbed import Testbed, java

PROVIDER = "oauth2-mock-server@9.4.0"
AUDIENCE = "broker"
RULES = "RULE:^CN=([^,]*),.*$/$1/L,DEFAULT"
PASSWORDS = {"admin": "password-of-admin", "shop": "password-of-shop"}
SECURITY = "org.apache.kafka.common.security"
SCRIPTS = [
    "kafka-topics --create --topic allowed",
    "kafka-topics --create --topic secret",
    "kafka-configs --alter --entity-type users --entity-name shop --add-config "
    f"'SCRAM-SHA-256=[iterations=8192,password={PASSWORDS['shop']}]'",
    f"kafka-configs --alter --entity-type users --entity-name shop --add-config 'SCRAM-SHA-512=[password={PASSWORDS['shop']}]'",
    "kafka-configs --alter --entity-type users --entity-name weak --add-config 'SCRAM-SHA-512=[iterations=1000,password=x]'",
    "kafka-configs --alter --entity-type users --entity-name nobody --delete-config SCRAM-SHA-512",
    "kafka-configs --alter --entity-type users --entity-name shop --add-config producer_byte_rate=100000000",
    "kafka-configs --alter --entity-type clients --entity-default --add-config consumer_byte_rate=100000000",
    "kafka-configs --describe --entity-type users --entity-name shop",
    "kafka-configs --describe --entity-type clients",
    "kafka-acls --add --allow-principal User:shop --operation Read --operation Write --topic allowed",
    "kafka-acls --add --allow-principal User:shop --operation Read --group allow --resource-pattern-type prefixed",
    "kafka-acls --add --allow-principal User:other --allow-host 10.0.0.1 --producer --topic '*'",
    "kafka-acls --list --topic allowed --resource-pattern-type match",
    "kafka-acls --remove --force --allow-principal User:other --allow-host 10.0.0.1 --producer --topic '*'",
    "kafka-acls --list",
]


@dataclass
class Material:
    """What both brokers and their clients share."""

    own: Authority
    foreign: Authority
    server: str
    certificates: dict
    provider: str

    def login(self, user):
        return Login(user, PASSWORDS[user], self.own.cert)


def start_provider(bed):
    """Starts an OAuth provider on the loopback interface. Returns its URL, which is also its issuer."""
    prefix = f"{os.environ['CLIENTS_DIR']}/provider"
    if not os.path.exists(f"{prefix}/node_modules/.bin/oauth2-mock-server"):
        subprocess.run(["npm", "install", "--silent", "--no-fund", "--no-audit", "--prefix", prefix, PROVIDER], check=True)
    (port,) = common.free_ports(1)
    bed.start("provider", [f"{prefix}/node_modules/.bin/oauth2-mock-server", "-a", "127.0.0.1", "-p", str(port)])
    common.eventually("the provider", lambda: "issuer is" in bed.last_lines("provider"))
    return f"http://localhost:{port}"


def token(provider, audience):
    form = f"grant_type=client_credentials&scope=shop&aud={audience}".encode()
    with urllib.request.urlopen(f"{provider}/token", form, timeout=30) as response:
        return json.load(response)["access_token"]


def start_kafka(bed, material, sasl, certificates):
    internal, controller = (f"127.0.0.1:{port}" for port in common.free_ports(2))
    listeners = f"SASL://{sasl},CERTS://{certificates},INTERNAL://{internal}"
    users = " ".join(f'user_{user}="{password}"' for user, password in PASSWORDS.items())
    own = "listener.name.sasl"
    settings = {
        "process.roles": "broker,controller",
        "node.id": 1,
        "controller.quorum.voters": f"1@{controller}",
        "controller.listener.names": "CONTROLLER",
        "listeners": f"{listeners},CONTROLLER://{controller}",
        "advertised.listeners": listeners,
        "inter.broker.listener.name": "INTERNAL",
        "listener.security.protocol.map": "SASL:SASL_SSL,CERTS:SSL,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "log.dirs": f"{bed.directory}/kafka",
        "offsets.topic.replication.factor": 1,
        "offsets.topic.num.partitions": 1,
        "group.initial.rebalance.delay.ms": 0,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:admin;User:ANONYMOUS",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": material.server,
        **trust(material.own.cert),
        "ssl.principal.mapping.rules": RULES,
        "listener.name.certs.ssl.client.auth": "required",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
        f"{own}.plain.sasl.jaas.config": f"{SECURITY}.plain.PlainLoginModule required {users};",
        f"{own}.scram-sha-256.sasl.jaas.config": f"{SECURITY}.scram.ScramLoginModule required;",
        f"{own}.scram-sha-512.sasl.jaas.config": f"{SECURITY}.scram.ScramLoginModule required;",
        f"{own}.oauthbearer.sasl.jaas.config": f"{SECURITY}.oauthbearer.OAuthBearerLoginModule required;",
        f"{own}.oauthbearer.sasl.server.callback.handler.class": f"{SECURITY}.oauthbearer.OAuthBearerValidatorCallbackHandler",
        "sasl.oauthbearer.jwks.endpoint.url": f"{material.provider}/jwks",
        "sasl.oauthbearer.expected.issuer": material.provider,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
        "sasl.oauthbearer.sub.claim.name": "scope",
    }
    file = bed.write("server.properties", properties(settings))
    admin = f"SCRAM-SHA-512=[name=admin,password={PASSWORDS['admin']}]"
    bed.run("format", java("kafka.tools.StorageTool", "format", "-t", "laminarmq-security0000", "-c", file, "--add-scram", admin))
    allowed = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={material.provider}/jwks"
    process = bed.start("kafka", java("kafka.Kafka", file, heap=512, options=[allowed]))
    common.eventually("Kafka", lambda: process.poll() is not None or common.succeeds(internal, "topic", "list"))
    want(process.poll() is None, f"Kafka did not start: {bed.last_lines('kafka')}")


def start_laminarmq(bed, material, sasl, certificates):
    flags = {
        "--security": "sasl=sasl_ssl,certs=ssl",
        "--tls-cert": material.server,
        "--tls-key": material.server,
        "--tls-client-ca": material.own.cert,
        "--tls-principal-rules": RULES,
        "--admin-password-file": bed.write("admin.password", PASSWORDS["admin"]),
        "--oauth-jwks": f"{material.provider}/jwks",
        "--oauth-issuer": material.provider,
        "--oauth-audience": AUDIENCE,
        "--oauth-user-claim": "scope",
        "--group-initial-rebalance-delay": 0,
    }
    node = common.Node(f"{bed.directory}/data", arguments=[str(word) for flag in flags.items() for word in flag])
    node.address = f"sasl://{sasl},certs://{certificates}"
    node.start()


def scripts(bed, material):
    config = bed.write("admin.properties", properties(material.login("admin").java()))
    for line in SCRIPTS:
        status, output = bed.tool(f"{line} --command-config {config}")
        exceptions = sorted(set(re.findall(r"errors\.(\w+Exception)", output)))
        # Neither broker promises an order of ACLs or credentials.
        yield line, (status, exceptions or sorted(re.split(r"[\s,]+", output)))


def password_cases(material):
    shop = material.login("shop")
    for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"):
        yield mechanism, replace(shop, mechanism=mechanism)
        yield f"{mechanism}, wrong password", replace(shop, mechanism=mechanism, password="wrong")
    yield "unknown user", replace(shop, user="nobody")
    yield "foreign CA", replace(shop, ca=material.foreign.cert)


def java_outcomes(bed, material, certificates):
    tokens = {name: bed.write(f"{name}.token", token(material.provider, name)) for name in (AUDIENCE, "other")}
    allowed = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={','.join(f'file://{it}' for it in tokens.values())}"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    process = bed.start("java", java("Logins", options=[allowed]), **pipes)

    def ask(settings, what="produce", address=bed.address):
        file = bed.write("client.properties", properties({"bootstrap.servers": address, "max.block.ms": 20000, **settings}))
        print(file, what, sep="\t", file=process.stdin, flush=True)
        return process.stdout.readline().strip()

    for name, login in password_cases(material):
        yield name, ask(login.java())
    for name, file in material.certificates.items():
        key = {"ssl.keystore.type": "PEM", "ssl.keystore.location": file} if file else {}
        yield name, ask({"security.protocol": "SSL", **trust(material.own.cert), **key}, address=certificates)
    for audience, file in tokens.items():
        oauth = {
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.jaas.config": f"{SECURITY}.oauthbearer.OAuthBearerLoginModule required;",
            "sasl.login.callback.handler.class": f"{SECURITY}.oauthbearer.OAuthBearerLoginCallbackHandler",
            "sasl.oauthbearer.token.endpoint.url": f"file://{file}",
            "sasl.oauthbearer.sub.claim.name": "scope",
        }
        yield f"token for {audience}", ask(material.login("shop").java() | oauth)
    yield from (tuple(call.split("=", 1)) for call in ask(material.login("shop").java(), "calls").split("\t"))


def librdkafka_outcome(config, topic="allowed"):
    """The first result of a write, or the first error of a connection."""
    seen = []

    def note(error, _message=None):
        # The code of this one depends on whether the certificate arrives during librdkafka's first call of OpenSSL.
        is_untrusted = error and "certificate verify failed" in error.str()
        seen.append("certificate verify failed" if is_untrusted else error.name() if error else "ok")

    producer = Producer({**config, "log_level": 0, "error_cb": note})
    producer.produce(topic, "value", on_delivery=note)
    common.eventually("an outcome of librdkafka", lambda: producer.poll(0.1) is not None and seen)
    producer.purge()
    return seen[0]


def librdkafka_outcomes(bed, material, certificates):
    at_sasl = {"bootstrap.servers": bed.address}
    for name, login in password_cases(material):
        yield name, librdkafka_outcome(at_sasl | login.librdkafka())
    yield "missing ACL", librdkafka_outcome(at_sasl | material.login("shop").librdkafka(), "secret")
    ca = {"ssl.ca.location": str(material.own.cert)}
    for name, file in material.certificates.items():
        key = {"ssl.certificate.location": str(file), "ssl.key.location": str(file)} if file else {}
        yield name, librdkafka_outcome({"bootstrap.servers": certificates, "security.protocol": "SSL", **ca, **key})
    for audience in (AUDIENCE, "other"):
        oauth = {"security.protocol": "SASL_SSL", "sasl.mechanism": "OAUTHBEARER"}
        oauth["oauth_cb"] = lambda _, audience=audience: (token(material.provider, audience), 4e9)
        yield f"token for {audience}", librdkafka_outcome(at_sasl | ca | oauth)


def without_timing(outcome):
    """Without ports, times, and whether the client has given up or exited yet."""
    if found := re.search("unable to verify the first certificate", outcome):
        return found[0]
    return re.sub(r"\d{2,}|status \w+", "N", outcome)


def other_outcomes(bed, material):
    shop = material.login("shop")
    cases = {
        "SCRAM": (shop, "allowed"),
        "wrong password": (replace(shop, password="wrong"), "secret"),
        "foreign CA": (replace(shop, ca=material.foreign.cert), "secret"),
        "missing ACL": (shop, "secret"),
    }
    names = [name for name in clients.CLIENTS if name != "confluent-kafka"]
    with ThreadPoolExecutor(3) as pool:
        for case, (login, topic) in cases.items():
            found = pool.map(lambda name, login=login, topic=topic: clients.attempt(name, bed.address, login, topic), names)
            yield from ((f"{name}: {case}", without_timing(it)) for name, it in zip(names, found, strict=True))


def observe(directory, material, start):
    directory.mkdir()
    sasl, certificates = (f"127.0.0.1:{port}" for port in common.free_ports(2))
    bed = Testbed(str(directory), sasl, 1)
    try:
        start(bed, material, sasl, certificates)
        outcomes = dict(scripts(bed, material))
        outcomes |= {f"Java: {name}": it for name, it in java_outcomes(bed, material, certificates)}
        outcomes |= {f"librdkafka: {name}": it for name, it in librdkafka_outcomes(bed, material, certificates)}
        return outcomes | dict(other_outcomes(bed, material))
    finally:
        bed.stop_all()
        common.kill_all()


def main(directory):
    applications.compile_programs()
    own, foreign = Authority(directory, "own"), Authority(directory, "foreign")
    subject = "/O=Example/CN=Shop"
    certificates = {
        "certificate": own.issue("valid", subject),
        "certificate of another user": own.issue("other", "/O=Example/CN=Other"),
        "expired certificate": own.issue("expired", subject, days=0),
        "foreign certificate": foreign.issue("stranger", subject),
        "no certificate": None,
    }
    shared = Testbed(str(directory), None, 1)
    try:
        material = Material(own, foreign, own.issue("server", "/CN=broker"), certificates, start_provider(shared))
        here = observe(directory / "here", material, start_laminarmq)
        there = observe(directory / "there", material, start_kafka)
    finally:
        shared.stop_all()
    if report := os.environ.get("OUTCOMES_FILE"):
        write(directory / report, json.dumps({name: [it, here.get(name)] for name, it in there.items()}, indent=1))
    logins = [name for name in here if re.search(r": (PLAIN|SCRAM[-SHA0-9]*|certificate|token for broker)$", name)]
    different = [f"{name}\n  Kafka: {it}\n  here:  {here.get(name)}" for name, it in there.items() if it != here.get(name)]
    want(not different, "\n".join(["other outcomes than at Kafka:", *different]))
    want(all(here[name] == "ok" for name in logins), f"a login fails at both brokers: {[(it, here[it]) for it in logins]}")
    return f"{len(there)} outcomes as at Kafka, among them {len(logins)} logins that succeed"
