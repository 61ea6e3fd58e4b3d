"""Upgrades from the previous release, and the way back."""
