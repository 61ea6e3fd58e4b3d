"""Builds a small workspace from a series of fresh clones, with the real cargo and one cache."""

import json
import os
import shutil
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from lib import ROOT, cache

PACKAGE = '[package]\nname = "{}"\nversion = "0.1.0"\nedition = "2024"\n'
FILES = {
    "Cargo.toml": '[workspace]\nresolver = "3"\nmembers = ["app", "base"]\n',
    "docs/page.md": "a page",
    "base/Cargo.toml": PACKAGE.format("base"),
    "base/src/lib.rs": 'pub mod word; pub const PAGE: &str = include_str!("../page.html");',
    "base/src/word.rs": 'pub const WORD: &str = "one";',
    "base/page.html": "red",
    "app/Cargo.toml": PACKAGE.format("app") + '[dependencies]\nbase = { path = "../base" }\n',
    "app/src/main.rs": 'fn main() { print!("{} {}", base::word::WORD, base::PAGE); }',
}


class CacheTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.directory)
        self.programs = self.directory / "cache/target/debug"
        self.assertEqual(self.build({}), {"app", "base"})

    def make_clone(self, changes):
        """Its files are older than every build, so their times show no change. `None` deletes a file."""
        clone = Path(tempfile.mkdtemp(dir=self.directory))
        for name, text in (FILES | changes).items():
            if text is not None:
                (clone / name).parent.mkdir(parents=True, exist_ok=True)
                (clone / name).write_text(text)
                os.utime(clone / name, (1, 1))
        cache.git(clone, "init", "--quiet")
        cache.git(clone, "add", ".")
        settings = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
        cache.git(clone, *settings, "commit", "--quiet", "--message", clone.name)
        return clone

    def build(self, changes):
        """Returns the targets that were compiled; `None` if the build fails."""
        self.clone = self.make_clone(changes)
        return self.build_again()

    def build_again(self):
        workspace = cache.prepare(self.directory / "cache", self.clone)
        command = ["cargo", "build", "--offline", "--message-format=json"]
        done = subprocess.run(command, cwd=workspace.tree, env=os.environ | workspace.environment, capture_output=True)
        messages = map(json.loads, done.stdout.splitlines())
        compiled = {message["target"]["name"] for message in messages if message.get("fresh") is False}
        return compiled if done.returncode == 0 else None

    def output(self, program="app"):
        return subprocess.check_output([self.programs / program], text=True)

    def test_unchanged_crates_are_not_compiled_in_a_new_clone(self):
        self.assertEqual(self.build({"docs/page.md": "another page", "docs/new.md": ""}), set())
        self.assertEqual(self.output(), "one red")
        self.assertEqual(self.build({"app/src/main.rs": "fn main() {}"}), {"app"})

    def test_a_change_and_its_reversal_are_compiled(self):
        self.build({"base/src/word.rs": FILES["base/src/word.rs"].replace("one", "two")})
        self.assertEqual(self.output(), "two red")
        self.build({})
        self.assertEqual(self.output(), "one red")

    def test_an_uncommitted_change_of_an_included_file_is_compiled(self):
        (self.clone / "base/page.html").write_text("tan")
        self.build_again()
        self.assertEqual(self.output(), "one tan")

    def test_an_added_file_that_no_build_has_read_is_noticed(self):
        self.assertIsNone(self.build({"base/src/word/mod.rs": ""}))
        self.assertIsNotNone(self.build({}))

    def test_a_deleted_file_is_noticed(self):
        self.assertIsNone(self.build({"base/page.html": None}))

    def test_a_deleted_program_cannot_be_run(self):
        self.build({"app/src/bin/tool.rs": 'fn main() { print!("tool"); }'})
        self.assertEqual(self.output("tool"), "tool")
        self.build({})
        self.assertRaises(FileNotFoundError, self.output, "tool")

    def test_a_change_is_compiled_after_the_clock_was_set_back(self):
        tomorrow = time.time() + 86400
        for path in self.programs.rglob("*"):
            os.utime(path, (tomorrow, tomorrow))
        self.build({"base/page.html": "tan"})
        self.assertEqual(self.output(), "one tan")

    def test_the_version_has_the_commit_of_each_clone(self):
        files = {
            "app/build.rs": (ROOT / "crates/laminarmq-server/build.rs").read_text(),
            "app/src/main.rs": 'fn main() { print!(env!("LAMINARMQ_BUILD_COMMIT")); }',
        }
        for _ in range(2):
            self.assertNotIn("base", self.build(files))
            self.assertEqual(self.output(), cache.git(self.clone, "rev-parse", "--short=12", "HEAD"))
