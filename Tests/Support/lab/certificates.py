"""Makes certificates with the openssl command."""

import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

EC_KEY = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256")
RSA_KEY = ("rsa:2048",)


class Certificate(NamedTuple):
    path: Path
    key: Path

    @property
    def files(self) -> dict[str, str]:
        """An item of a listener's `tls.certificates`."""
        return {"certificate": str(self.path), "key": str(self.key)}

    def bundle(self) -> Path:
        """Writes the certificate and its key into one file, NAME.pem."""
        path = self.path.with_suffix(".pem")
        path.touch(0o600)
        path.write_text(self.path.read_text() + self.key.read_text())
        return path


def openssl(*arguments: str | Path, data: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout


def make_certificate(  # noqa: PLR0913
    folder: Path | str,
    name: str,
    alt_names: str = "",
    *,
    subject: str = "",
    days: int = 90,
    key: Sequence[str] = EC_KEY,
    extensions: Sequence[str] = (),
    issuer: Certificate | None = None,
) -> Certificate:
    """Writes NAME.crt and NAME.key. `alt_names` is like "DNS:a,IP:127.0.0.1". Without an issuer, it is its own CA."""
    made = Certificate(Path(folder, f"{name}.crt"), Path(folder, f"{name}.key"))
    options: list[str | Path] = ["-newkey", *key, "-nodes", "-days", str(days), "-subj", subject or f"/CN={name}"]
    if alt_names:
        options += ["-addext", f"subjectAltName={alt_names}"]
    for extension in extensions:
        options += ["-addext", extension]
    if issuer:
        options += ["-CA", issuer.path, "-CAkey", issuer.key]
    openssl("req", "-x509", *options, "-out", made.path, "-keyout", made.key)
    return made
