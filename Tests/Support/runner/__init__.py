"""The code of Tests/run, which needs only the standard library."""
