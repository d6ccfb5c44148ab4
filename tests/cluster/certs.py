"""Certificates for tests: good ones from tools/certs, and those that have to be refused."""
import atexit
import functools
import os
import pathlib
import shutil
import subprocess
import tempfile
import types
import unittest

TOOL = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../tools/certs")
LONG_AGO = "20200101000000Z", "20200201000000Z"
FAR_AHEAD = "21200101000000Z", "21200201000000Z"
CA = """[ca]
default_ca=this
[this]
database=dated.index
new_certs_dir=.
certificate=ca.crt
private_key=ca.key
default_md=sha256
rand_serial=yes
policy=any
unique_subject=no
copy_extensions=copy
[any]
commonName=supplied
"""


class Certs:
    """A folder with a CA and what it has signed. It goes when @case is over."""

    def __init__(self, case, *words, shared: bool = False):
        """@shared: a copy of what other tests of this program have got for the same @words."""
        folder = tempfile.TemporaryDirectory()
        case.addCleanup(folder.cleanup)
        self.folder = folder.name
        if shared:
            shutil.copytree(made_once(*words).folder, self.folder, dirs_exist_ok=True)
        else:
            self.make(*words)

    def __call__(self, name):
        return os.path.join(self.folder, name)

    def make(self, *words):
        """As a user would."""
        subprocess.run([TOOL, self.folder, *words], check=True, timeout=60)

    def openssl(self, *words, **more):
        return subprocess.run(["openssl", *words], cwd=self.folder, check=True, timeout=60,
                              capture_output=True, **more).stdout

    def make_dated(self, name, begin, end, alternative="DNS:localhost,IP:127.0.0.1"):
        """NAME.crt and NAME.key, good between these times."""
        with open(self("dated.cnf"), "w", encoding="ascii") as file:
            file.write(CA)
        with open(self("dated.index"), "a", encoding="ascii"):
            pass
        self.openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                     "-keyout", f"{name}.key", "-subj", f"/CN={name}", "-out", f"{name}.csr",
                     "-addext", f"subjectAltName={alternative}")
        self.openssl("ca", "-batch", "-config", "dated.cnf", "-in", f"{name}.csr", "-out", f"{name}.crt",
                     "-notext", "-startdate", begin, "-enddate", end)

    def age_list(self, dates: tuple[str, str] = LONG_AGO) -> None:
        """ca.crl gets these dates: by default it was to be replaced long ago."""
        with open(self("aged.cnf"), "w", encoding="ascii") as file:
            file.write(CA.replace("dated.index", "ca.index"))
        self.openssl("ca", "-config", "aged.cnf", "-gencrl", "-crl_lastupdate", dates[0], "-crl_nextupdate",
                     dates[1], "-out", "ca.crl")

    def replace(self, name, source):
        """@source takes the place of @name at once, as a careful program does it."""
        self.join(name, source)

    def join(self, name: str, *sources: str) -> str:
        """The same for several files, one behind the other. Returns the path of @name."""
        pathlib.Path(self(name + ".new")).write_bytes(b"".join(pathlib.Path(path).read_bytes() for path in sources))
        os.replace(self(name + ".new"), self(name))
        return self(name)

    def intermediate(self, case: unittest.TestCase, name: str, *words: str, days: int = 9) -> "Certs":
        """A CA below this one, which keeps its certificate as NAME.crt."""
        sub = Certs(case)
        pathlib.Path(self("sub.ext")).write_text("basicConstraints=critical,CA:TRUE\n")
        sub.openssl("req", "-new", "-key", "ca.key", "-subj", f"/CN={name}", "-out", self("sub.csr"))
        self.openssl("x509", "-req", "-CA", "ca.crt", "-CAkey", "ca.key", "-in", "sub.csr", "-extfile", "sub.ext",
                     "-days", str(days), "-out", f"{name}.crt")
        sub.replace("ca.crt", self(f"{name}.crt"))
        os.unlink(sub("node.crt"))
        sub.make(*words)
        return sub


@functools.cache
def made_once(*words: str) -> Certs:
    return Certs(types.SimpleNamespace(addCleanup=atexit.register), *words)
