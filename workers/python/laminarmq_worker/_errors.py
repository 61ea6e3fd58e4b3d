"""The errors of the package. All can be pickled, since job frameworks pass them between processes."""


class Error(Exception):
    """The base of all errors of this package."""

    may_be_stored = False
    """Whether an attempt may have taken effect. If so, sending the job again can store it twice."""


class ConfigurationError(Error):
    """A URL, a login or a file of certificates cannot be used."""


class TlsError(Error):
    """A node has an untrusted certificate, rejects that of the client, or does not use TLS."""


class UnavailableError(Error):
    """No node has served the request in time."""

    retry_after = 0.0
    """Seconds for which a quota asks the client to wait."""


class BrokerError(Error):
    """The broker has rejected the request. `code` is for programs, and is empty in the response of a proxy."""

    def __init__(self, action: str, status: int, code: str, detail: str) -> None:
        super().__init__(action, status, code, detail)
        self.action, self.status, self.code, self.detail = action, status, code, detail

    def __str__(self) -> str:
        return f"cannot {self.action}: {self.detail} ({f'{self.status} {self.code}'.strip()})"
