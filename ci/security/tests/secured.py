"""Secured brokers, their users, and certificates that OpenSSL makes."""

import json
import secrets
import subprocess
from dataclasses import dataclass
from pathlib import Path

import common
from common import Failed


def want(condition, message):
    if not condition:
        raise Failed(message)


@dataclass(frozen=True)
class Login:
    user: str
    password: str
    ca: Path
    mechanism: str = "SCRAM-SHA-512"

    def librdkafka(self):
        return {
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self.ca),
            "sasl.mechanism": self.mechanism,
            "sasl.username": self.user,
            "sasl.password": self.password,
        }

    def java(self):
        module = "plain.PlainLoginModule" if self.mechanism == "PLAIN" else "scram.ScramLoginModule"
        jaas = f'org.apache.kafka.common.security.{module} required username="{self.user}" password="{self.password}";'
        return {"security.protocol": "SASL_SSL", "sasl.mechanism": self.mechanism, "sasl.jaas.config": jaas, **trust(self.ca)}

    def for_adapter(self):
        return json.dumps({"user": self.user, "password": self.password, "ca": str(self.ca)})


def trust(ca):
    """The settings with which the Java client trusts a CA."""
    return {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(ca)}


def properties(settings, prefix=""):
    return "".join(f"{prefix}{name}={value}\n" for name, value in settings.items())


def write(path, text):
    path.write_text(text)
    return path


def ca_of(node):
    return Path(node.data) / "security/ca.pem"


def set_password(address, user, directory, verb="create", login=()):
    """Creates a user, or with the verb `password` changes it. Returns the password."""
    password = secrets.token_hex(12)
    file = write(directory / f"{user}.password", password)
    common.run(address, "user", verb, user, "--new-password-file", str(file), *login)
    return password


def allow(address, user, *rule):
    common.run(address, "acl", "create", "--principal", user, *rule)


def output_of(address, *arguments):
    """The standard output of a command, without its notes."""
    done = subprocess.run([common.BINARY, *arguments, "-b", address], capture_output=True, text=True, timeout=common.WAIT)
    want(done.returncode == 0, f"laminarmq {' '.join(arguments)} ended with {done.returncode}: {done.stderr}")
    return done.stdout


def openssl(*arguments):
    done = subprocess.run(["openssl", *map(str, arguments)], capture_output=True, text=True)
    want(done.returncode == 0, f"openssl failed: {done.stderr}")


class Authority:
    """A CA with its files in a directory."""

    def __init__(self, directory, name, parent=None):
        self.directory, self.name = directory, name
        self.cert, self.key = directory / f"{name}.pem", directory / f"{name}.key"
        usage = "keyUsage=critical,keyCertSign,cRLSign"
        signer = ["-CA", parent.cert, "-CAkey", parent.key] if parent else []
        openssl("req", "-x509", *signer, *self.new_key(self.key), "-out", self.cert, "-subj", f"/CN={name}", "-addext", usage)

    @staticmethod
    def new_key(path):
        return ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", path]

    def issue(self, name, subject, days=30):
        """Returns a file with the key and the certificate, for a server or a client. With 0 days it expires at once."""
        key, request, cert = (self.directory / f"{name}.{kind}" for kind in ("key", "csr", "crt"))
        extensions = write(self.directory / "extensions", "subjectAltName=DNS:localhost,IP:127.0.0.1\n")
        openssl("req", *self.new_key(key), "-out", request, "-subj", subject)
        signer = ["-CA", self.cert, "-CAkey", self.key, "-set_serial", secrets.randbits(60)]
        openssl("x509", "-req", "-in", request, *signer, "-days", days, "-extfile", extensions, "-out", cert)
        return write(self.directory / f"{name}.pem", key.read_text() + cert.read_text())
