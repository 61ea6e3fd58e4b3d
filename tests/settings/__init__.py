"""The settings and the start of a node."""
