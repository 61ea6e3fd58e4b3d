"""The kind of system that sets nothing that the README does not."""
