"""Mirrors and promotions."""
