"""The types of the table of suites."""

import re
import shutil
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True)
class Requirement:
    name: str
    """A name with a slash is a file, and any other is a program on the PATH."""
    make_target: str

    def is_met(self) -> bool:
        return Path(self.name).exists() if "/" in self.name else shutil.which(self.name) is not None


@dataclass(frozen=True)
class Suite:
    name: str
    command: str
    """Bash runs this in the repository's root. $PROGRAM is the absolute path of `program`."""
    purpose: str = field(kw_only=True)
    """This one sentence says what a pass proves."""
    covers: Sequence[str] = field(kw_only=True)
    """The suite is worth running after a change in or below these folders, which are relative to the repository."""
    program: Requirement | None = None
    """The suite tests this file, and fails without it."""
    arguments: Sequence[str] = ("",)
    """The command runs once for each entry, in parallel, with its words as "$@". The user's arguments replace all."""
    shards: str = ""
    """In place of `arguments`, each Swift suite that matches this regular expression gets a process."""
    requires: Sequence[Requirement] = ()
    """The suite is skipped if one of these is missing."""
    allowed_skips: Sequence[str] = ()
    """In CI, the text of each skip must contain one of these."""
    cores: float = 0.33
    """The scheduler reserves this much for each process of the suite."""
    is_cpu_bound: bool = False
    uses_ports: bool = True
    """This is false for a suite that listens on no port, or only in network namespaces that it creates."""
    timeout_minutes: float = 20

    @property
    def is_swift(self) -> bool:
        return self.program is not None and self.program.name.endswith(".xctest")

    def is_affected_by(self, path: Path) -> bool:
        """The path is a file or folder, relative to the repository. The folders of the suite's scripts count too."""
        folders = map(Path, [*self.covers, *re.findall(r"\bTests/[\w/]+/", self.command)])
        return any(path.is_relative_to(folder) or folder.is_relative_to(path) for folder in folders)
