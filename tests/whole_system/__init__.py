"""The test of the whole system. `ci/chaos/whole-system` runs it, and docs/internals/whole-system-test.md describes it."""
