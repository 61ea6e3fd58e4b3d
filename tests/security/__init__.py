"""Logins, rights and certificates."""
