#!/usr/bin/env python3
"""Fails if the manual for users, or one of its pages, has too many words. They are counted as by `wc -w`."""

import sys
from pathlib import Path

DOCS = Path(__file__).resolve().parents[2] / "docs"
PATTERNS = ["*.md", "guides/*.md", "operations/*.md", "reference/*.md"]
MANUAL_WORDS_MAX = 47_000
PAGE_WORDS_MAX = 2500
ADVICE = "say each thing once, and move reasons and mechanisms to docs/adr"


def main() -> None:
    words = {page: len(page.read_text(encoding="utf-8").split()) for pattern in PATTERNS for page in DOCS.glob(pattern)}
    for page, count in words.items():
        if count > PAGE_WORDS_MAX:
            sys.exit(f"{page} has {count} words, and may have {PAGE_WORDS_MAX}: {ADVICE}")
    total = sum(words.values())
    if total > MANUAL_WORDS_MAX:
        sys.exit(f"the manual has {total} words, and may have {MANUAL_WORDS_MAX}: {ADVICE}")
    print(f"the manual has {total} words in {len(words)} pages")


if __name__ == "__main__":
    main()
