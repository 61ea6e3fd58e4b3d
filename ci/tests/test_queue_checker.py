import unittest

from drills.queue_checker import Letter, violations

SENT = {1: b"good", 17: b"failing", 27: b"invalid"}
JOURNAL = ["done 1 1", "done 1 2", "accepted 1 2", "failed 17 5", "failed 27 1"]
LETTERS = [Letter(17, b"failing", 5), Letter(27, b"invalid", 1)]


class QueueCheckerTest(unittest.TestCase):
    def test_repeated_jobs_and_letters_are_allowed(self):
        self.assertEqual(list(violations(SENT, JOURNAL, LETTERS * 2)), [])

    def test_each_violation_is_found(self):
        for journal, letters, expected in [
            (JOURNAL[3:], LETTERS, "job 1 is lost"),
            (JOURNAL, LETTERS[1:], "job 17 is lost"),
            ([*JOURNAL, "done 2 1"], LETTERS, "not among those to do"),
            ([*JOURNAL, "done 1 3"], LETTERS, "returned after"),
            ([*JOURNAL, "failed 17 5"], LETTERS, "wrong numbers"),
            ([*JOURNAL, "failed 17 6"], LETTERS, "wrong numbers"),
            (JOURNAL, [*LETTERS, Letter(27, b"", 1)], "another value"),
            (JOURNAL, [*LETTERS, Letter(1, b"good", 5)], "although it was accepted"),
            (JOURNAL, [*LETTERS, Letter(17, b"failing", 4)], "after 4 deliveries"),
        ]:
            with self.subTest(expected):
                [found] = violations(SENT, journal, letters)
                self.assertIn(expected, found)
