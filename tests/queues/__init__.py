"""Queues, jobs and schedules."""
