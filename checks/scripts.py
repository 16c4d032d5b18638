#!/usr/bin/env python3
"""Lints Python with ruff and shell scripts with shellcheck, and checks the types of Python that is not a test.

It finds them by their name or their first line, also if they are not committed yet. `exempt.txt` lists those that it skips.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
PYTHON = re.compile(rb"#!.*\bpython")
SHELL = re.compile(rb"#!.*\b(ba|da)?sh\b|# shellcheck shell=")
# Their tests source what is in these folders, so a file there needs no first line that names its language.
SHELL_FOLDERS = ("packaging/tests", "packaging/tests/booted")


def main() -> int:
    os.chdir(HERE.parent)
    exempt = {Path(line) for line in (HERE / "exempt.txt").read_text().splitlines() if not line.startswith("#")}
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], text=True)
    files = sorted(file for file in set(map(Path, listed.split("\0"))) - exempt if file.is_file())
    python = [file for file in files if file.suffix in (".py", ".pyi") or begins_with(file, PYTHON)]
    shell = [file for file in files if file not in python and is_shell(file)]
    ruff = ["--config", "checks/ruff.toml", "--no-cache"]
    results = [
        run(["ruff", "check", *ruff], python),
        run(["ruff", "format", "--diff", *ruff], python),
        run(["shellcheck", "--external-sources", "--source-path=SCRIPTDIR"], shell),
    ]
    # One by one, because mypy refuses two scripts with the same name.
    mypy = ["mypy", "--strict", "--no-error-summary", "--cache-dir=target/mypy"]
    results += [run(mypy, [file]) for file in python if "tests" not in file.parts]
    for file in sorted(file for file in exempt if not file.exists()):
        print(f"checks/exempt.txt: {file} does not exist; delete its line")
        results.append(False)
    print(f"scripts: {'ok' if all(results) else 'FAILED'}, {len(python)} in Python and {len(shell)} in shell")
    return 0 if all(results) else 1


def is_shell(file: Path) -> bool:
    is_sourced = not file.suffix and str(file.parent) in SHELL_FOLDERS
    return file.suffix in (".sh", ".bash") or is_sourced or begins_with(file, SHELL)


def begins_with(file: Path, pattern: re.Pattern[bytes]) -> bool:
    with file.open("rb") as content:
        return pattern.match(content.readline(200)) is not None


def run(command: list[str], files: list[Path]) -> bool:
    return not files or subprocess.run([*command, *files], check=False).returncode == 0


if __name__ == "__main__":
    sys.exit(main())
