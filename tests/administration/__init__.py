"""Health, `apply`, and what the command line and the HTTP API have in common."""
