"""Counts words with Bytewax."""
import os

from bytewax import operators
from bytewax.connectors.kafka import KafkaSink, KafkaSinkMessage, KafkaSource
from bytewax.dataflow import Dataflow


def count(before, message):
    now = (before or 0) + 1
    return now, KafkaSinkMessage(message.key, str(now))


brokers = os.environ["BROKERS"].split(",")
flow = Dataflow("counts")
words = operators.input("words", flow, KafkaSource(brokers, ["product-words"]))
counts = operators.stateful_map("count", operators.key_on("word", words, lambda message: message.key.decode()), count)
operators.output("results", operators.key_rm("message", counts), KafkaSink(brokers, "bytewax"))
