"""Lists the mutants of the conditions in a C file. It reads tokens, and expands no macro."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

TOKEN = re.compile(
    r"""(?P<skipped> /\*.*?\*/ | //[^\n]* | ^[ \t]*\#(?:\\\n|[^\n])* )
    | "(?:\\.|[^"\\])*" | '(?:\\.|[^'\\])*' | \w+
    | <<=? | >>=? | -> | && | \|\| | [-+*/%&|^<>=!]= | \S""",
    re.DOTALL | re.MULTILINE | re.VERBOSE,
)
REPLACEMENTS = {"<": "<=", "<=": "<", ">": ">=", ">=": ">", "==": "!=", "!=": "==", "!": ""}
REPLACEMENTS |= {"&&": "||", "||": "&&"}
NESTING = {"(": 1, "[": 1, "{": 1, ")": -1, "]": -1, "}": -1}
ASSERTIONS = {"sluice_assert", "_Static_assert"}
# These end an operand of both && and ||.
SEPARATORS = {"||", "?", ":", ",", ";", "return", "else", "=", "<<=", ">>="}
SEPARATORS |= {f"{operator}=" for operator in "-+*/%&|^"}


@dataclass(frozen=True)
class Mutant:
    path: str
    source: str  # the whole file, unchanged
    start: int
    end: int
    replacement: str

    @property
    def lines(self) -> range:
        first, last = (self.source.count("\n", 0, at) + 1 for at in (self.start, self.end))
        return range(first, last + 1)

    def apply(self) -> str:
        return self.source[: self.start] + self.replacement + self.source[self.end :]

    def describe(self) -> str:
        """Returns the changed lines as one, with the change marked as in `git diff --word-diff`."""
        before = self.source[: self.start].rpartition("\n")[2]
        after = self.source[self.end :].partition("\n")[0]
        added = f"{{+{self.replacement}+}}" if self.replacement else ""
        code = f"{before}[-{self.source[self.start : self.end]}-]{added}{after}"
        return f"{self.path}:{self.lines[0]}: {' '.join(code.split())}"


def find_edge(words: list[str], at: int, step: int, separators: set[str]) -> int:
    """Returns the farthest token from `at` before a separator or an enclosing bracket."""
    depth = 0
    while 0 <= at + step < len(words):
        word = words[at + step]
        depth += NESTING.get(word, 0) * step
        if depth < 0 or (depth == 0 and word in separators):
            break
        at += step
    return at


def list_edits(words: list[str]) -> Iterator[tuple[int, int, str]]:
    """Yields the first and last token of each edit, and the replacement, in which {} is the old."""
    assertion_end = -1
    for at, word in enumerate(words):
        if word in ASSERTIONS:
            assertion_end = find_edge(words, at + 1, 1, set())
        if at <= assertion_end:
            continue
        if word in REPLACEMENTS:
            yield at, at, REPLACEMENTS[word]
        if word in ("&&", "||"):
            separators = SEPARATORS | {word}
            first = find_edge(words, at, -1, separators)
            if words[first - 1] != word:  # otherwise the previous operator has dropped this one
                yield first, at, ""
            yield at, find_edge(words, at, 1, separators), ""
        if word == "if":
            last = find_edge(words, at + 1, 1, set())
            if REPLACEMENTS.keys().isdisjoint(words[at : last + 1]):
                yield at + 2, last, "!({})"


def list_mutants(path: str, source: str) -> list[Mutant]:
    tokens = [token for token in TOKEN.finditer(source) if token["skipped"] is None]
    mutants = []
    for first, last, replacement in list_edits([token[0] for token in tokens]):
        start, end = tokens[first].start(), tokens[last].end()
        mutants.append(Mutant(path, source, start, end, replacement.format(source[start:end])))
    return mutants
