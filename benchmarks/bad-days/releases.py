"""A static website that is deployed by swapping a symbolic link."""

from pathlib import Path

SCRIPTS = 10


class Releases:
    def __init__(self, folder: Path) -> None:
        self.folder, self.current = folder, folder / "current"
        self.number = 0
        self.deploy()

    def deploy(self) -> None:
        """The page names its release, whose scripts no other release has."""
        self.number += 1
        files = self.folder / str(self.number)
        files.mkdir(parents=True)
        (files / "page.html").write_text(str(self.number))
        for script in range(SCRIPTS):
            (files / f"{self.number}-{script}.js").write_text("start()")
        link = self.folder / "next"
        link.symlink_to(str(self.number))
        link.replace(self.current)
