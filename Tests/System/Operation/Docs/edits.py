"""Applies an edit that the manual shows to a JSON5 file, and keeps the file's comments and layout as a reader would.

A list or object with the comment `…` keeps its other entries. Any other value replaces the old one.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from lab.checks import CheckError

TOKEN = re.compile(r"""//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[\[\]{}]|[\w.+$-]+""", re.DOTALL)
ELLIPSIS = re.compile(r"/[/*] *…")
CLOSING = {"[": "]", "{": "}"}
# These keys identify a list's entry that has no name.
IDENTIFYING_KEYS = ("host", "path", "match", "address")


@dataclass
class Value:
    source: str
    start: int
    end: int
    key: "Value | None" = None
    entries: list["Value"] = field(default_factory=list)
    # The offset of the comment `…` among the entries.
    ellipsis: int | None = None

    @property
    def text(self) -> str:
        return self.source[self.start : self.end]

    @property
    def entry_start(self) -> int:
        return self.key.start if self.key else self.start

    @property
    def entry_text(self) -> str:
        return self.source[self.entry_start : self.end]

    @property
    def bare_text(self) -> str:
        return re.sub(r"""[\s"']""", "", self.text)

    @property
    def identity(self) -> str:
        if self.key:
            return self.key.bare_text
        members = {entry.identity: entry.bare_text for entry in self.entries if entry.key}
        if members.get("path") == "/" and "host" in members:
            del members["path"]
        return members.get("name") or "".join(members.get(key, "") for key in IDENTIFYING_KEYS) or self.bare_text

    def find(self, wanted: "Value") -> "Value | None":
        return next((entry for entry in self.entries if entry.identity == wanted.identity), None)

    def with_entries(self, texts: list[str]) -> str:
        """Returns the text with another value for each entry."""
        result, position = "", self.start
        for entry, text in zip(self.entries, texts, strict=True):
            result += self.source[position : entry.start] + text
            position = entry.end
        return result + self.source[position : self.end]


def parse(source: str) -> Value:
    tokens = TOKEN.finditer(source)
    return parse_value(next(token for token in tokens if token[0] == "{"), tokens)


def parse_value(first: re.Match[str], tokens: Iterator[re.Match[str]]) -> Value:
    value = Value(first.string, first.start(), first.end())
    if first[0] not in CLOSING:
        return value
    key = None
    for token in tokens:
        if token[0] == CLOSING[first[0]]:
            value.end = token.end()
            return value
        if token[0].startswith("/"):
            if ELLIPSIS.match(token[0]):
                value.ellipsis = token.start()
        elif first[0] == "{" and key is None:
            key = parse_value(token, tokens)
        else:
            entry = parse_value(token, tokens)
            entry.key, key = key, None
            value.entries.append(entry)
    raise CheckError(f"a {first[0]} is not closed")


def merge(old: Value, new: Value) -> str:
    if old is new or old.text[0] != new.text[0] or not old.entries:
        return new.text
    if new.ellipsis is None:
        # An entry can have an ellipsis of its own, although the entries around it are replaced.
        return new.with_entries([merge(old.find(entry) or entry, entry) for entry in new.entries])
    texts = [merge(entry, new.find(entry) or entry) for entry in old.entries]
    preceding = old.source[: old.entries[-1].entry_start]
    space = preceding[len(preceding.rstrip()) :]
    added = [entry for entry in new.entries if not old.find(entry)]
    prepended = "".join(f"{space}{entry.entry_text}," for entry in added if entry.start < new.ellipsis)
    texts[-1] += "".join(f",{space}{entry.entry_text}" for entry in added if entry.start > new.ellipsis)
    merged = old.with_entries(texts)
    return merged[0] + prepended + merged[1:]


def apply(edit: str, file: str) -> str:
    """`edit` is a whole file, or top-level keys without the braces around them."""
    if is_whole_file(edit):
        return edit
    old = parse(file)
    return file[: old.start] + merge(old, parse(f"{{ /* … */\n{edit}\n}}")) + file[old.end :]


def is_whole_file(text: str) -> bool:
    return re.match(r"(//.*\n)*\{\n", text) is not None
