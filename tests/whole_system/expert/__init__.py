"""The kind of system that sets everything as an expert would."""
