"""A long step is due until it has passed with the present content of its paths."""

import contextlib
import io
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from lib import ROOT, cache, passes, scheduler
from lib.long_steps import BUILDS, LONG
from lib.passes import Pass
from lib.scheduler import Lane, Step
from lib.steps import SHORT

LOG = Step("log", "true", Lane.WAITS, watches=("log",))
QUEUES = Step("queues", "true", Lane.WAITS, watches=("*queue*",))


class DueTest(unittest.TestCase):
    def setUp(self):
        self.clone = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.commits = 0
        cache.git(self.clone, "init", "--quiet")
        self.commit({passes.FILE: "# a comment\nlog - 60\nqueues - 60\n", "log/a.rs": "", "shard/queues/b.rs": ""})

    def edit(self, files):
        for name, text in files.items():
            (self.clone / name).parent.mkdir(parents=True, exist_ok=True)
            (self.clone / name).write_text(text)

    def commit(self, files):
        """Each commit is a day later than the one before."""
        self.edit(files)
        self.commits += 1
        cache.git(self.clone, "add", ".")
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--quiet", "--message=change"]
        date = {"GIT_COMMITTER_DATE": f"2027-01-{self.commits:02}T00:00:00Z"}
        subprocess.run(command, cwd=self.clone, env=os.environ | date, check=True)

    def run_steps(self, *steps):
        with contextlib.redirect_stdout(io.StringIO()):
            scheduler.run(list(steps), {Lane.WAITS: 2}, passes.recorder(self.clone, passes.clean_commit(self.clone)))

    def due(self):
        return [step.name for step in passes.due(self.clone, [LOG, QUEUES])]

    def test_a_step_is_due_again_only_after_a_change_of_its_paths(self):
        self.assertEqual(self.due(), ["log", "queues"])
        self.run_steps(LOG)
        self.assertEqual(self.due(), ["queues"])
        # The uncommitted record does not keep a further pass from counting.
        self.run_steps(QUEUES)
        self.commit({"README.md": ""})
        self.assertEqual(self.due(), [])
        self.edit({"log/a.rs": "uncommitted"})
        self.assertEqual(self.due(), ["log"])
        self.edit({"cli/queue.rs": "untracked"})
        self.assertEqual(self.due(), ["log", "queues"])

    def test_the_oldest_pass_is_first(self):
        self.run_steps(QUEUES)
        self.commit({"log/a.rs": "1"})
        self.run_steps(LOG)
        self.commit({"log/a.rs": "2", "shard/queues/b.rs": "2"})
        self.assertEqual(self.due(), ["queues", "log"])

    def test_only_a_pass_on_a_clean_tree_is_recorded(self):
        before = passes.read(self.clone)
        self.run_steps(
            Step("log", "false", Lane.WAITS),
            Step("queues", f"exit {scheduler.UNAVAILABLE_STATUS}", Lane.WAITS, needs_internet=True),
        )
        self.edit({"untracked": ""})
        self.run_steps(LOG)
        self.assertEqual(passes.read(self.clone), before)

    def test_a_pass_at_a_commit_that_the_clone_lacks_does_not_count(self):
        self.run_steps(LOG, QUEUES)
        passes.write(self.clone, "log", Pass("0123456789ab", 1))
        self.assertEqual(self.due(), ["log"])

    def test_a_step_that_does_not_fit_leaves_its_time_to_later_ones(self):
        seconds = {"first": 20, "long": 11, "short": 10, "last": 1}
        steps = [Step(name, "", Lane.WAITS) for name in seconds]
        chosen = passes.fitting(steps, {name: Pass("-", value) for name, value in seconds.items()}, 30)
        self.assertEqual([step.name for step in chosen], ["first", "short"])


class LongStepsTest(unittest.TestCase):
    def test_each_has_a_line_in_the_record(self):
        self.assertEqual(sorted(passes.read(ROOT)), sorted(step.name for step in LONG))

    def test_each_watches_paths_that_exist(self):
        self.assertEqual([step.name for step in LONG if not step.watches], [])
        for path in {path for step in LONG for path in step.watches}:
            self.assertTrue(cache.git(ROOT, "ls-files", "--cached", "--others", "--exclude-standard", "--", path), path)

    def test_none_needs_another_whose_time_is_not_counted(self):
        builds = {step.name for step in [*SHORT, *BUILDS]}
        self.assertEqual([step.name for step in LONG if not builds.issuperset(step.needs)], [])
