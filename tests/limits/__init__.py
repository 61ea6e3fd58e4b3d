"""Large requests and slow clients."""
