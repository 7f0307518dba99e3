"""One side in one scenario. As a program, it takes the fields of a Trial as JSON, and writes figures.json."""

import json
import resource
import shutil
import signal
import subprocess
import sys
from dataclasses import asdict, dataclass
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "Tests/Support"))

from catalog import SCENARIOS
from day import Day
from figures import Figures
from gwnode_side import GwnodeSide
from lab.network import enter_namespaces, in_namespaces, on
from peers_side import PeersSide
from website import Website

# A trial that outlasts its trouble by this much hangs.
GRACE_SECONDS = 240


@dataclass(frozen=True)
class Trial:
    scenario: str
    side: str
    seconds: float
    with_mix: bool
    folder: str
    """Its parent has the binary, named gwnode."""

    def run(self) -> Figures | str:
        """Returns the figures, or why there are none."""
        folder = Path(self.folder)
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        command = [*in_namespaces(), __file__, json.dumps(asdict(self))]
        log = folder / "trial.log"
        try:
            with log.open("w") as output:
                # Linux shares the processors between sessions first, so a busy trial then spares the others.
                subprocess.run(
                    command,
                    stdout=output,
                    stderr=output,
                    timeout=self.seconds + GRACE_SECONDS,
                    start_new_session=True,
                    check=True,
                )
        except subprocess.TimeoutExpired:
            return f"the trial hangs; see {folder}"
        except subprocess.CalledProcessError:
            return f"{''.join(log.read_text().splitlines()[-1:])}; see {folder}"
        return self.stored_figures() or f"the trial has left no figures; see {folder}"

    def stored_figures(self) -> Figures | None:
        path = Path(self.folder, "figures.json")
        return Figures(**json.loads(path.read_text())) if path.exists() else None


def main(trial: Trial) -> None:
    enter_namespaces()
    # The first process of a namespace gets only the signals that it handles.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    # The path of a Unix socket must be short.
    results = Path("/run/results")
    results.mkdir()
    on(None, f"mount --bind {Path(trial.folder).parent} {results}")
    folder = results / Path(trial.folder).name

    scenario = SCENARIOS[trial.scenario]
    website = Website(scenario.setup, folder, results / "gwnode", with_mix=trial.with_mix)
    side = GwnodeSide(website) if trial.side == "gwnode" else PeersSide(website, trial.side)
    side.start()
    figures = Day(side, trial.seconds, scenario.patience).live(scenario.script)
    (folder / "figures.json").write_text(json.dumps(asdict(figures), indent=1))


if __name__ == "__main__":
    main(Trial(**json.loads(sys.argv[1])))
