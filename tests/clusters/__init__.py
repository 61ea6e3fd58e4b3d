"""Clusters that grow, shrink or split."""
