"""The system tests. README.md says where a test goes."""
