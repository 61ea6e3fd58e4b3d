"""Finds tokens and function bodies in Rust code. Positions are offsets into the text."""

import re
from dataclasses import dataclass
from functools import cached_property

_TOKEN = re.compile(
    r"""(?P<comment>//[^\n]*|/\*.*?\*/)
    | [bc]?r(?P<hashes>\#*)".*?"(?P=hashes)
    | [bc]?"(?:[^"\\]|\\.)*"
    | b?'(?:[^'\\]|\\.[^']*)'
    | '?\w+
    | :: | -> | => | && | \|\| | \.\.=? | [-+*/%^&|=!<>]=
    | \S""",
    re.VERBOSE | re.DOTALL,
)
_TEST_MODULE = re.compile(r"^(?:pub\S* )?mod tests \{$", re.MULTILINE)
_CLOSING = {")": "(", "]": "[", "}": "{"}


@dataclass(frozen=True)
class Span:
    start: int
    end: int

    def contains(self, other: Span) -> bool:
        return self.start <= other.start and other.end <= self.end


@dataclass(frozen=True)
class Function:
    name: str
    body: Span
    # A const fn cannot read the environment, and two bodies may give `impl Trait` two different types.
    can_have_two_bodies: bool


def production_part(text: str) -> str:
    """Returns the text before the module `tests`, which is the last item of a file."""
    module = _TEST_MODULE.search(text)
    return text[: module.start()] if module else text


def replace(text: str, replacements: list[tuple[Span, str]]) -> str:
    for span, new in sorted(replacements, key=lambda replacement: -replacement[0].start):
        text = text[: span.start] + new + text[span.end :]
    return text


class Code:
    """Text that is compared without whitespace, comments and trailing commas."""

    def __init__(self, text: str) -> None:
        self.text = text

    @cached_property
    def tokens(self) -> list[re.Match[str]]:
        tokens: list[re.Match[str]] = []
        for token in _TOKEN.finditer(self.text):
            if token["comment"]:
                continue
            if token[0] in _CLOSING and tokens and tokens[-1][0] == ",":
                tokens.pop()
            tokens.append(token)
        return tokens

    @cached_property
    def words(self) -> list[str]:
        return [token[0] for token in self.tokens]

    def find(self, pattern: Code) -> list[Span]:
        wanted = pattern.words
        # Most files are ruled out without being split into tokens.
        if not wanted or not all(word in self.text for word in sorted(wanted, key=len, reverse=True)):
            return []
        words = self.words
        return [
            Span(self.tokens[first].start(), self.tokens[first + len(wanted) - 1].end())
            for first, word in enumerate(words)
            if word == wanted[0] and words[first : first + len(wanted)] == wanted
        ]

    def functions_around(self, span: Span) -> list[Function]:
        """Returns the functions whose bodies contain the span, the outermost first."""
        return [function for function in self._functions if function.body.contains(span)]

    @cached_property
    def _functions(self) -> list[Function]:
        words = self.words
        functions = []
        for first, word in enumerate(words):
            if word != "fn" or not words[first + 1].isidentifier():
                continue
            opening, arrow = first, len(words)
            while words[opening] not in ("{", ";"):
                if words[opening] == "->":
                    arrow = min(arrow, opening)
                opening = self._end_of_group(opening) + 1
            if words[opening] == ";":
                continue
            returns_impl = "impl" in words[arrow:opening]
            is_const = "const" in words[max(first - 2, 0) : first]
            body = Span(self.tokens[opening].end(), self.tokens[self._end_of_group(opening)].start())
            functions.append(Function(words[first + 1], body, not (is_const or returns_impl)))
        return functions

    def _end_of_group(self, first: int) -> int:
        """Returns the bracket that closes this token, or the token itself if it opens none."""
        depth = 0
        for index in range(first, len(self.words)):
            depth += (self.words[index] in _CLOSING.values()) - (self.words[index] in _CLOSING)
            if depth <= 0:
                return index
        return len(self.words) - 1
