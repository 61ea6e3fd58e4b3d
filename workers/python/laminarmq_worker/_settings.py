"""Combines arguments with the variables of the command line. No error repeats a URL, which may contain a password."""

import base64
import codecs
import os
import ssl
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import SplitResult, unquote, urlsplit

from ._errors import ConfigurationError

type File = str | os.PathLike[str]

DEFAULT_PORT = 8080


def variable(name: str) -> str | None:
    value = os.environ.get(f"LAMINARMQ_{name}", "")
    return value if value.strip() else None


def parse_urls(urls: str | Sequence[str] | None) -> list[SplitResult]:
    urls = urls or variable("URL") or "localhost"
    texts = [text.strip() for text in (urls.split(",") if isinstance(urls, str) else urls)]
    try:
        parsed = [urlsplit(text if "://" in text else f"//{text}") for text in texts if text]
        if parsed and all(map(_is_valid, parsed)):
            return parsed
    except ValueError:
        pass
    raise ConfigurationError("a URL is invalid; write http[s]://[user:password@]host:port[/path], and percent-encode the login")


def _is_valid(url: SplitResult) -> bool:
    is_login_cut = "@" in url.path or url.query or url.fragment
    return url.scheme in ("", "http", "https") and bool(url.hostname) and url.port != 0 and not is_login_cut


def tls_context(
    urls: list[SplitResult], tls: bool, ca: File | None, cert: File | None, key: File | None
) -> ssl.SSLContext | None:
    """Any setting that implies TLS requires it of all nodes."""
    ca, cert, key = ca or variable("TLS_CA"), cert or variable("CLIENT_TLS_CERT"), key or variable("CLIENT_TLS_KEY")
    tls = tls or (variable("CLIENT_TLS") or "false").strip().lower() not in ("false", "no", "off", "0")
    tls = tls or "ssl" in (variable("CLIENT_SECURITY") or "").lower()
    schemes = {url.scheme for url in urls}
    if not (tls or ca or cert or "https" in schemes):
        return None
    if "http" in schemes:
        raise ConfigurationError("a URL begins with http://, but another URL or a setting asks for TLS; use https://")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        if ca:
            context.load_verify_locations(Path(ca).expanduser())
        else:
            context.load_default_certs()
        if cert:
            context.load_cert_chain(Path(cert).expanduser(), Path(key or cert).expanduser())
    except OSError as error:
        files = ", ".join(str(file) for file in (ca, cert, key) if file)
        raise ConfigurationError(f"cannot load {files}: {error}; name readable files in PEM format") from error
    return context


def _secret_file(name: str) -> str | None:
    if not (path := variable(name)):
        return None
    try:
        content = Path(path.strip()).expanduser().read_bytes()
        # PowerShell writes UTF-16.
        return content.decode("utf-16" if content.startswith(codecs.BOM_UTF16_LE) else "utf-8-sig").rstrip("\r\n")
    except OSError, UnicodeError:
        raise ConfigurationError(f"cannot read the file in LAMINARMQ_{name}; name a readable file in UTF-8") from None


@dataclass
class Login:
    user: str | None
    password: str | None = field(repr=False)
    token: str | None = field(repr=False)

    def with_urls(self, urls: list[SplitResult]) -> Login:
        """The first login in a URL applies to all nodes, unless an argument replaces it."""
        url = next((url for url in urls if url.username), urls[0])
        return Login(self.user or unquote(url.username or ""), self.password or unquote(url.password or ""), self.token)

    def headers(self) -> dict[str, str]:
        """Reads the files of secrets again with each call."""
        if self.token and (self.user or self.password):
            raise ConfigurationError("both a token and a user or password are set; remove one of the two logins")
        if token := self.token or (None if self.user or self.password else _secret_file("TOKEN_FILE")):
            if not (token.isascii() and token.strip().isprintable()):
                raise ConfigurationError("the token is not one line of ASCII; pass only the token itself")
            return {"Authorization": f"Bearer {token.strip()}"}
        user = self.user or (variable("USER") or "").strip()
        password = self.password or _secret_file("PASSWORD_FILE") or (variable("PASSWORD") or "").rstrip("\r\n")
        if bool(user) != bool(password):
            raise ConfigurationError("a login needs both a user and a password; set LAMINARMQ_USER and LAMINARMQ_PASSWORD_FILE")
        return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()} if user else {}
