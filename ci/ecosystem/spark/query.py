"""Runs a query of Spark Structured Streaming until it has caught up: query.py ADDRESS TOPIC DIRECTORY [OPTION=VALUE...].

Each batch becomes a file in DIRECTORY/batches. A batch that Spark repeats replaces its file, which makes the output exactly once.
"""
# mypy: disable-error-code="import-not-found"

import json
import sys
from pathlib import Path

from pyspark.sql import DataFrame, SparkSession


def main(address: str, topic: str, directory: str, *options: str) -> None:
    def store(batch: DataFrame, number: int) -> None:
        draft = Path(directory, "draft")
        draft.write_text(json.dumps([int(row.value) for row in batch.collect()]), encoding="utf-8")
        draft.replace(Path(directory, "batches", str(number)))

    source = SparkSession.builder.getOrCreate().readStream.format("kafka")
    source.option("kafka.bootstrap.servers", address).option("subscribe", topic).option("startingOffsets", "earliest")
    for option in options:
        source.option(*option.split("="))
    query = source.load().writeStream.foreachBatch(store).start(checkpointLocation=f"{directory}/checkpoint")
    query.processAllAvailable()
    query.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
