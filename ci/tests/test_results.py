"""A check counts as passed only if it has run."""

import contextlib
import io
import unittest

from lib import scheduler, test_programs
from lib.scheduler import Lane, Step


class ResultsTest(unittest.TestCase):
    def test_only_a_step_that_needs_the_internet_may_be_unchecked(self):
        unavailable = f"exit {scheduler.UNAVAILABLE_STATUS}"
        steps = [
            Step("unreachable", unavailable, Lane.WAITS, needs_internet=True),
            Step("finding", "exit 1", Lane.WAITS, needs_internet=True),
            Step("local", unavailable, Lane.WAITS),
        ]
        with contextlib.redirect_stdout(io.StringIO()) as output:
            results = scheduler.run(steps, {Lane.WAITS: len(steps)})
            scheduler.print_times(results)
        self.assertEqual([result.has_failed for result in results], [False, True, True])
        self.assertIn("unreachable: NOT CHECKED", output.getvalue())
        self.assertNotIn("passed", output.getvalue())

    def test_the_tests_of_both_runners_are_counted(self):
        output = "test result: ok. 5 passed; 0 failed; 1 ignored; 0 measured\n2 failed, 7 passed, 9 deselected in 1.50s\n"
        self.assertEqual(dict(test_programs.count(output)), {"passed": 12, "failed": 2, "skipped": 1})
