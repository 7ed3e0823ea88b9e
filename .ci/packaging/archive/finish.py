"""Finishes the archive's Python: `finish.py TOP CACHE`, where CACHE has micromamba's packages.

It removes what no command of Trine uses, collects the licences, proves that the binaries need no
library of the machine but glibc, and prints the oldest glibc and the list of packages.
"""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

UNUSED_PACKAGES = re.compile(
    r"ld_impl_.*|tk|xorg-.*|libgomp|_openmp_mutex|pip|setuptools|wheel|packaging"
)
UNUSED_FILES = (
    "conda-meta", "compiler_compat", "include", "man", "sbin", "*-linux-gnu", "lib/cmake",
    "lib/pkgconfig", "lib/*.a", "lib/*.o", "lib/libpython*", "lib/libatomic*", "lib/libitm*",
    "lib/libquadmath*", "lib/terminfo", "share/terminfo", "share/doc", "share/info", "share/man",
    "lib/python3.*/config-*", "lib/python3.*/ensurepip", "lib/python3.*/idlelib",
    "lib/python3.*/lib2to3", "lib/python3.*/test", "lib/python3.*/tkinter",
    "lib/python3.*/turtledemo", "lib/python3.*/lib-dynload/_tkinter*",
    "lib/python3.*/lib-dynload/_test*", "lib/python3.*/site-packages/*/direct_url.json",
)  # fmt: skip
OF_GLIBC = re.compile(r"lib(c|m|dl|pthread|rt|util|resolv)\.so\.\d+|ld-linux.*")


def main(top: Path, cache: Path) -> None:
    """Change the files below `top`, and print the text about them."""
    python = top / "python"
    kept: list[str] = []
    for record in sorted(python.glob("conda-meta/*.json")):
        package = json.loads(record.read_text())
        if UNUSED_PACKAGES.fullmatch(package["name"]):
            for file in package["files"]:
                _remove(python / file)
            continue
        kept.append(f"{package['name']} {package['version']}: {package['license']}")
        for texts in cache.glob(f"**/{record.stem}/info/licenses"):
            shutil.copytree(texts, top / "licences" / package["name"])
    programs = [
        path for path in python.glob("bin/*") if not re.fullmatch(r"python[\d.]*", path.name)
    ]
    for path in (*programs, *(path for unused in UNUSED_FILES for path in python.glob(unused))):
        _remove(path)
    # Children sort after their directory.
    for path in sorted(python.rglob("*"), reverse=True):
        if not path.exists() or (path.is_dir() and not any(path.iterdir())):
            _remove(path)
    print(f"It needs glibc {oldest_glibc(python)} or newer, and no other library of the machine.")
    print(
        "\nFrom conda-forge, with the licences' texts in licences/ and python/share/licenses/. The"
    )
    print("recipes at https://github.com/conda-forge name their sources:\n")
    print(*kept, sep="\n")


def oldest_glibc(directory: Path) -> str:
    """Return the newest glibc that a binary asks for. Exits if one needs another library."""
    files = [path for path in directory.rglob("*") if path.is_file()]
    command = ["readelf", "--wide", "--dynamic", "--version-info", *filter(_is_binary, files)]
    told = subprocess.check_output(command, env={"LC_ALL": "C"}, text=True)
    needed = set(re.findall(r"\(NEEDED\).*\[(.*)\]", told)) - {path.name for path in files}
    if lacking := sorted(name for name in needed if not OF_GLIBC.fullmatch(name)):
        sys.exit(f"package: the archive needs, and lacks, {', '.join(lacking)}")
    versions = re.findall(r"Name: GLIBC_([\d.]+) ", told)
    return max(versions, key=lambda version: [int(part) for part in version.split(".")])


def _is_binary(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(4) == b"\x7fELF"


def _remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
