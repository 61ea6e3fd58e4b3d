"""Share groups: the consumers of Java (src/ShareCalls.java), librdkafka and franz-go, Java's Admin, and Kafka's tools."""
# mypy: allow-untyped-calls, disable-error-code="import-not-found, attr-defined"

import json
from collections.abc import Iterator

from scenarios import tools
from testbed import DIRECTORY, ROOT, Failed, Testbed, java

IS_SHORT = False
RUN_SECONDS = 300
INSTALL_SECONDS = 900
JOBS = 300
FROM_THE_START = "kafka-configs --alter --entity-type groups --add-config share.auto.offset.reset=earliest --entity-name"
COMMANDS = rf"""
    kafka-topics --create --topic share-cli
    kafka-console-producer --topic share-cli <<< a\nb\nc
    {FROM_THE_START} share-cli
    kafka-console-share-consumer --topic share-cli --group share-cli --max-messages 3 --formatter-property print.delivery=true
    kafka-share-groups --list --state
    kafka-share-groups --describe --group share-cli --state
    kafka-share-groups --describe --group share-cli --members
    kafka-share-groups --reset-offsets --group share-cli --topic share-cli --to-latest --dry-run
    kafka-share-groups --reset-offsets --group share-cli --all-topics --to-earliest --execute
    kafka-share-groups --describe --group share-cli --offsets
    kafka-share-groups --delete-offsets --group share-cli --topic share-cli
    kafka-share-groups --describe --group share-cli
    kafka-share-groups --delete --group share-cli
    kafka-share-groups --describe --group share-cli"""


def java_cases(bed: Testbed) -> Iterator[tuple[str, str]]:
    cases: dict[str, list[str]] = {}
    for line in bed.run("calls", java("ShareCalls", bed.address, bed.replicas), RUN_SECONDS).splitlines():
        case, call, outcome = line.split("\t")
        cases.setdefault(case, []).append(f"{call}: {outcome}")
    for case, outcomes in sorted(cases.items()):
        yield case, "\n".join(outcomes)


def deliveries(bed: Testbed, client: str, adapter: list[str]) -> str:
    """What an adapter of ci/clients receives while it works off a topic."""
    name = f"share-{client}"
    bed.must(f"kafka-topics --create --topic {name} --partitions 3")
    bed.must(f"{FROM_THE_START} {name}")
    jobs = "".join(f"{number}\tjob-{number}\n" for number in range(JOBS))
    bed.must(f"kafka-console-producer --topic {name} --reader-property parse.key=true", jobs)
    call = {"call": "work", "args": {"topic": name, "group": name, "count": JOBS}}
    with open(bed.write(f"{name}.json", json.dumps(call)), encoding="utf-8") as request:
        response = json.loads(bed.run(name, [*adapter, bed.address.split(",")[0]], RUN_SECONDS, stdin=request))
    if "ok" not in response:
        raise Failed(f"{client}: {response}")
    return "\n".join(map(str, sorted(response["ok"])))


def observe(bed: Testbed) -> Iterator[tuple[str, str]]:
    yield "tools", "\n".join(tools.run(bed, line.strip()) for line in COMMANDS.strip().splitlines())
    yield from java_cases(bed)
    python = bed.run("install", [f"{ROOT}/ci/clients/run", "--python"], INSTALL_SECONDS).strip()
    yield "librdkafka", deliveries(bed, "librdkafka", [python, "-B", f"{ROOT}/ci/clients/adapters/confluent.py"])
    bed.run("build", [f"{ROOT}/ci/clients/build-go", DIRECTORY], INSTALL_SECONDS)
    yield "franz-go", deliveries(bed, "franz-go", [f"{DIRECTORY}/go-adapter", "franz-go"])
