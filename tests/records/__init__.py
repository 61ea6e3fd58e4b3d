"""Appends and reads."""
