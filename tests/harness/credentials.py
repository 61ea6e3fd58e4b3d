"""Certificates, and the tokens of an OAuth provider. Another library than the broker's makes them."""

import base64
import ipaddress
import json
import secrets
import ssl
import time
from datetime import UTC, datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa, utils

PEM = serialization.Encoding.PEM
DAY = 86_400


class Certificate:
    """Without an issuer, it is an authority. `pem` has the certificate, and `both` its key too."""

    def __init__(self, directory, name, issuer=None, expires=None):
        self.directory, self.key = directory, ec.generate_private_key(ec.SECP256R1())
        self.name, self.issuer = x509.Name.from_rfc4514_string(f"CN={name}"), issuer or self
        hosts = [x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]
        builder = (
            x509.CertificateBuilder(self.issuer.name, self.name, self.key.public_key(), x509.random_serial_number())
            .not_valid_before(datetime.fromtimestamp(time.time() - DAY, UTC))
            .not_valid_after(datetime.fromtimestamp(expires or time.time() + DAY, UTC))
            .add_extension(x509.BasicConstraints(ca=issuer is None, path_length=None), critical=True)
            .add_extension(x509.SubjectAlternativeName(hosts), critical=False)
        )
        certificate = builder.sign(self.issuer.key, hashes.SHA256()).public_bytes(PEM)
        key = self.key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        self.pem, self.both = directory / f"{name}.pem", directory / f"{name}-and-key.pem"
        self.pem.write_bytes(certificate)
        self.both.write_bytes(certificate + key)

    def issue(self, name, expires=None):
        return Certificate(self.directory, name, self, expires)

    def context(self, protocol=ssl.PROTOCOL_TLS_CLIENT):
        """It presents this certificate, and trusts its issuer."""
        context = ssl.SSLContext(protocol)
        context.load_verify_locations(self.issuer.pem)
        context.load_cert_chain(self.both)
        return context

    def server_flags(self):
        return ["--security", "ssl", "--tls-cert", self.both, "--tls-key", self.both]

    def login_flags(self):
        """The certificates of this authority log in, as their common names. That of `admin` is a super user."""
        return ["--tls-client-ca", self.pem, "--tls-principal-rules", "RULE:CN=(.*)/$1/", "--external-admin"]


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Provider:
    def __init__(self, algorithm="ES256"):
        self.algorithm = algorithm
        if algorithm == "EdDSA":
            self.key = ed25519.Ed25519PrivateKey.generate()
            members = {"kty": "OKP", "crv": "Ed25519", "x": encode(self.key.public_key().public_bytes_raw())}
        elif algorithm.startswith("ES"):
            self.key = ec.generate_private_key({"ES256": ec.SECP256R1, "ES384": ec.SECP384R1, "ES512": ec.SECP521R1}[algorithm]())
            point = self.key.public_key().public_numbers()
            x, y = (encode(self.padded(it)) for it in (point.x, point.y))
            members = {"kty": "EC", "crv": f"P-{self.key.key_size}", "x": x, "y": y}
        else:
            self.key = rsa.generate_private_key(65537, 2048)
            # With a leading zero, as Java writes it.
            members = {"kty": "RSA", "e": "AQAB", "n": encode(b"\0" + self.padded(self.key.public_key().public_numbers().n))}
        self.jwk = {"kid": secrets.token_hex(8), **members}

    def padded(self, number):
        return number.to_bytes((self.key.key_size + 7) // 8, "big")

    def sign(self, message):
        if self.algorithm == "EdDSA":
            return self.key.sign(message)
        digest = getattr(hashes, f"SHA{self.algorithm[2:]}")()
        if self.algorithm.startswith("ES"):
            return b"".join(map(self.padded, utils.decode_dss_signature(self.key.sign(message, ec.ECDSA(digest)))))
        is_pss = self.algorithm.startswith("PS")
        return self.key.sign(
            message, padding.PSS(padding.MGF1(digest), digest.digest_size) if is_pss else padding.PKCS1v15(), digest
        )

    def token(self, user, expires=None):
        """It has no audience."""
        header = {"alg": self.algorithm, "kid": self.jwk["kid"]}
        claims = {"iss": "provider", "sub": user, "exp": expires or time.time() + DAY}
        signed = ".".join(encode(json.dumps(it).encode()) for it in (header, claims))
        return f"{signed}.{encode(self.sign(signed.encode()))}"


def key_set(*providers):
    return json.dumps({"keys": [it.jwk for it in providers]})


def oauth_flags(location):
    return ["--oauth-jwks", location, "--oauth-issuer", "provider", "--oauth-audience", "none"]
