"""The container image: an archive in OCI layout, which `docker load`, `podman load` and `ctr images import` read."""
import datetime
import glob
import hashlib
import json

from .archive import Directory, File, Link, Release, gzipped, read, tar, with_parents

# A fixed id, so that Kubernetes can verify that the user is not root.
USER = 65532
DATA = "var/lib/laminarmq"
# With them the broker verifies OAuth providers, and the commands verify brokers with public certificates.
ROOTS = "etc/ssl/certs/ca-certificates.crt"
# Of Debian's package ca-certificates. The bundle in /etc may also have private authorities of the building machine.
PUBLIC_ROOTS = "/usr/share/ca-certificates/mozilla"


def public_roots():
    """Empty on a system that does not have them."""
    return b"".join(read(path).rstrip() + b"\n" for path in sorted(glob.glob(f"{PUBLIC_ROOTS}/*.crt")))


def digest(data):
    return hashlib.sha256(data).hexdigest()


def settings(release):
    """The configuration of the containers; the Containerfile has the same."""
    second = 1_000_000_000
    return {
        "User": f"{USER}:{USER}",
        "Env": [
            "PATH=/usr/bin",
            "LAMINARMQ_DATA_DIR=/" + DATA,
            "LAMINARMQ_LISTEN=0.0.0.0:9092",
            "LAMINARMQ_HTTP=0.0.0.0:8080",
            "LAMINARMQ_ADVERTISE=localhost:9092",
        ],
        "Entrypoint": ["/usr/bin/laminarmq"],
        "Cmd": ["serve"],
        "WorkingDir": "/" + DATA,
        "Volumes": {"/" + DATA: {}},
        "ExposedPorts": {"9092/tcp": {}, "9094/tcp": {}, "8080/tcp": {}},
        "StopSignal": "SIGTERM",
        "Healthcheck": {"Test": ["CMD", "/usr/bin/laminarmq", "cluster", "info", "--applied"], "Interval": 10 * second,
                        "Timeout": 10 * second, "StartPeriod": 60 * second, "Retries": 3},
        "Labels": {**labels(release, "laminarmq"), "org.opencontainers.image.licenses": "MIT OR Apache-2.0"},
    }


def labels(release: Release, title: str) -> dict[str, str]:
    return {
        "org.opencontainers.image.title": title,
        "org.opencontainers.image.version": release.version,
        "org.opencontainers.image.revision": release.commit,
    }


def common_members(binary: bytes, roots: bytes) -> "list[Directory | File]":
    """What both images have."""
    return [File("usr/bin/laminarmq", binary, 0o755), File(ROOTS, roots), Directory("tmp", 0o1777)]


def oci_archive(release, binary, roots):
    return pack(release, "laminarmq", [
        *common_members(binary, roots),
        File("etc/passwd", f"root:x:0:0::/:\nlaminarmq:x:{USER}:{USER}::/{DATA}:\n".encode()),
        File("etc/group", f"root:x:0:\nlaminarmq:x:{USER}:\n".encode()),
        Directory(DATA, 0o750, USER),
    ], settings(release))


def pack(release: Release, title: str, members: "list[Directory | File | Link]", container: dict[str, object]) -> bytes:
    """An image with one layer. Of members with the same path, the last counts."""
    layer = tar(with_parents(members), release.time)
    packed = gzipped(layer, release.compression)
    created = datetime.datetime.fromtimestamp(release.time, datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")
    config = json.dumps({
        "architecture": release.architecture,
        "os": "linux",
        "created": created,
        "config": container,
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest(layer)}"]},
        "history": [{"created": created, "created_by": "packaging/build"}],
    }).encode()
    name = f"{title}:{release.version}"

    def described(kind, data, **more):
        media = f"application/vnd.oci.image.{kind}"
        return {"mediaType": media, "digest": f"sha256:{digest(data)}", "size": len(data), **more}

    manifest = json.dumps({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": described("config.v1+json", config),
        "layers": [described("layer.v1.tar+gzip", packed)],
    }).encode()
    index = json.dumps({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.index.v1+json",
        "manifests": [described(
            "manifest.v1+json", manifest, platform={"architecture": release.architecture, "os": "linux"},
            annotations={"org.opencontainers.image.ref.name": name,
                         "io.containerd.image.name": f"docker.io/library/{name}"})],
    }).encode()
    blobs = [File(f"blobs/sha256/{digest(data)}", data) for data in (config, packed, manifest)]
    # Docker before version 25 reads this file instead of the index.
    docker = json.dumps([{"Config": f"blobs/sha256/{digest(config)}", "RepoTags": [name],
                          "Layers": [f"blobs/sha256/{digest(packed)}"]}]).encode()
    return tar(with_parents([
        *blobs, File("index.json", index), File("manifest.json", docker),
        File("oci-layout", b'{"imageLayoutVersion": "1.0.0"}'),
    ]), release.time)
