"""Counts words with Quix Streams, which keeps its state in a compacted topic."""
import os

from quixstreams import Application


def count(_word, state):
    state.set("count", state.get("count", 0) + 1)
    return state.get("count")


application = Application(os.environ["BROKERS"], consumer_group="quix", auto_offset_reset="earliest", commit_interval=0.5)
words = application.dataframe(application.topic("product-words", value_deserializer="str"))
words.apply(count, stateful=True).to_topic(application.topic("quix"))
application.run()
