"""Reports that a check has passed, has failed or was skipped."""


class CheckError(AssertionError):
    """The program under test does not behave as expected."""


def check(what: str, *, holds: bool) -> None:
    if not holds:
        raise CheckError(what)
    print(f"ok: {what}", flush=True)


def skip(what: str, reason: str) -> None:
    """Prints the line that Tests/run collects."""
    print(f"SKIPPED {what}: {reason}", flush=True)
