"""The Debian package: an `ar` archive of two tar archives."""
import email.utils
import lzma
import os

from .archive import Directory, File, gzipped, read, tar, with_parents

CONTROL = """\
Package: laminarmq
Version: {version}
Architecture: {architecture}
Maintainer: {maintainer}
Installed-Size: {kibibytes}
Depends: passwd
Recommends: ca-certificates
Section: net
Priority: optional
Description: message queue that speaks the Kafka protocol
 laminarmq is a broker on a replicated log. It needs neither a JVM nor a
 separate metadata service. A record that was acknowledged
 is on disk on a majority of its replicas.
 .
 This package contains the broker, its command line, and a service that
 listens on localhost.
"""


def maintainer():
    name = os.environ.get("DEBFULLNAME", "laminarmq")
    address = os.environ.get("DEBEMAIL", "laminarmq@localhost")
    return f"{name} <{address}>"


def changelog(release):
    date = email.utils.formatdate(release.time)
    return (f"laminarmq ({release.version}) unstable; urgency=medium\n\n"
            f"  * Built from commit {release.commit}. The changes are in CHANGELOG.md.gz.\n\n"
            f" -- {maintainer()}  {date}\n").encode()


def ar(members, time):
    data = b"!<arch>\n"
    for name, content in members:
        data += f"{name:<16}{time:<12}{0:<6}{0:<6}{'100644':<8}{len(content):<10}`\n".encode()
        data += content + b"\n" * (len(content) % 2)
    return data


def package(root, release, usr):
    source = f"{root}/packaging/debian"
    documents = "usr/share/doc/laminarmq"
    settings = "etc/laminarmq/laminarmq.toml"
    manual = sorted(f"{part}{name}" for part in ["", "guides/", "operations/", "reference/"]
                    for name in os.listdir(f"{root}/docs/{part}") if name.endswith(".md"))
    files = [
        *[File(f"usr/{file.path}", file.content, file.mode) for file in usr],
        File("usr/lib/systemd/system/laminarmq.service", read(f"{source}/laminarmq.service")),
        File("usr/lib/systemd/system/laminarmq-mirror.service", read(f"{source}/laminarmq-mirror.service")),
        File(settings, read(f"{source}/laminarmq.toml")),
        File(f"{documents}/copyright", read(f"{source}/copyright")),
        File(f"{documents}/changelog.gz", gzipped(changelog(release))),
        File(f"{documents}/CHANGELOG.md.gz", gzipped(read(f"{root}/CHANGELOG.md"))),
        *[File(f"{documents}/{page}.gz", gzipped(read(f"{root}/docs/{page}"))) for page in manual],
        File("usr/share/lintian/overrides/laminarmq", read(f"{source}/lintian-overrides")),
    ]
    kibibytes = sum(-(-len(file.content) // 1024) for file in files)
    control = CONTROL.format(version=release.version, architecture=release.architecture, maintainer=maintainer(),
                             kibibytes=kibibytes)
    scripts = [File(name, read(f"{source}/{name}"), 0o755) for name in ["postinst", "prerm", "postrm"]]
    control = [File("control", control.encode()), File("conffiles", f"/{settings}\n".encode()), *scripts]
    archives = []
    for name, members in [("control", control), ("data", with_parents(files))]:
        members = [Directory(""), *members]
        archives.append((f"{name}.tar.xz", lzma.compress(tar(members, release.time, "./"), preset=release.compression)))
    return ar([("debian-binary", b"2.0\n"), *archives], release.time)
