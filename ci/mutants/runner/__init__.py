"""The parts of ci/mutants/run. docs/internals/mutation-tests.md is the manual."""


class MutantError(Exception):
    """A problem that the user can repair; it is reported without a traceback."""
