#!/usr/bin/env python3
"""Compares running daemons with their OpenAPI document, using schemathesis.

Usage: check.py PROGRAM

PROGRAM is the binary keyviz-fanout. All files are written to target/openapi. The first run installs schemathesis there,
which needs the network. Later runs install it again only if requirements.txt has changed. The exit code is 0 if all
answers match the document.
"""

import contextlib
import hashlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(HERE.parent))
from process import running  # noqa: E402

WORK = HERE.parent.parent / "target" / "openapi"
PYTHON = WORK / "venv" / "bin" / "python"
DOCUMENT = "/admin/api/v1/keyviz/openapi.json"

# In seconds. With half of a slow core, an export of the demo took more than 10, and all its requests 820.
TIMEOUT = 60
RUN_TIMEOUT = 1200

# Each run sends the same requests. Their number is limited, not the time.
LIMITS = ["--max-examples=10", "--generation-deterministic", "--workers=1"]
TIMEOUTS = [f"--request-timeout={TIMEOUT}", f"--max-response-time={TIMEOUT}"]

# Uses an internal module of schemathesis. This works because requirements.txt pins the version.
VALIDATE = """
import json, sys
from schemathesis.specs.openapi.definitions import OPENAPI_31_VALIDATOR
errors = list(OPENAPI_31_VALIDATOR.iter_errors(json.load(sys.stdin)))
for error in errors:
    print(error, file=sys.stderr)
sys.exit(bool(errors))
"""


def main(program):
    # On SIGTERM, exit normally, so that the started processes are stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("openapi: FAILED: stopped by a signal"))
    WORK.mkdir(parents=True, exist_ok=True)
    prepare()
    # Only sessions make a difference here, so half of the requests are enough.
    session = ["--header=Cookie: admin_session=of-the-check", "--phases=examples,coverage", "--exclude-method=HEAD"]
    with (
        demo(program) as (url, nodes),
        forwarding(program, nodes) as forwarding_url,
        comparison(url, WORK / "demo.txt") as demo_matches,
        comparison(forwarding_url, WORK / "forward.txt", *session) as forwarding_matches,
    ):
        results = {
            "the document is valid OpenAPI 3.1": is_valid(url),
            "the demo matches the document": demo_matches(),
            "a daemon that forwards sessions matches the document": forwarding_matches(),
        }
    for claim, holds in results.items():
        print(f"openapi: {'ok' if holds else 'FAILED'}: {claim}")
    return 0 if all(results.values()) else 1


def prepare():
    """Installs schemathesis, unless the required version is already there."""
    requirements = HERE / "requirements.txt"
    stamp, wanted = WORK / "venv" / "requirements.sha256", hashlib.sha256(requirements.read_bytes()).hexdigest()
    if stamp.exists() and stamp.read_text() == wanted:
        return
    shutil.rmtree(WORK / "venv", ignore_errors=True)
    subprocess.run([sys.executable, "-m", "venv", WORK / "venv"], check=True)
    pip = [PYTHON, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--require-hashes"]
    subprocess.run([*pip, "--requirement", requirements], check=True)
    stamp.write_text(wanted)


@contextlib.contextmanager
def demo(program):
    """Runs the demo. Gives its URL and the addresses of its nodes."""
    command = [program, "demo", "--listen", "127.0.0.1:0", "--seed", "1"]
    with running(command, WORK / "demo.log", r"Open   (\S+)/admin/keyviz/") as (url, said):
        yield url, re.search(r"nodes: (.+)", said).group(1).split()


@contextlib.contextmanager
def forwarding(program, nodes):
    """Runs a daemon with `auth.mode = "forward"` and the demo's nodes. Gives its URL."""
    file = WORK / "forward.toml"
    peers = ", ".join(f'"{node}"' for node in nodes)
    file.write_text(
        'server.listen = "127.0.0.1:0"\nlocal.source = "http"\n'
        f'local.url = "http://{nodes[0]}"\nfanout.peers = [{peers}]\n'
    )
    with running([program, "--config", file], WORK / "forward.log", r"listening on (http://[^,\s]+)") as (url, _):
        yield url


def is_valid(url):
    """Whether the document is valid OpenAPI 3.1."""
    # Ignore proxy settings, because the daemon is on this host.
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(url + DOCUMENT, timeout=TIMEOUT) as answer:
        document = answer.read()
    return subprocess.run([PYTHON, "-c", VALIDATE], input=document, check=False).returncode == 0


@contextlib.contextmanager
def comparison(url, log, *options):
    """Starts schemathesis. Gives a function that waits for it, and tells whether all answers match the document."""
    schemathesis = [PYTHON, "-m", "schemathesis.cli", "--config-file", HERE / "schemathesis.toml", "--no-color"]
    command = [*schemathesis, "run", url + DOCUMENT, "--checks=all", *LIMITS, *TIMEOUTS, *options]
    environment = os.environ | {"PYTHONPATH": str(HERE), "PYTHONDONTWRITEBYTECODE": "1", "NO_PROXY": "*"}
    with log.open("w") as output:
        process = subprocess.Popen(command, cwd=WORK, env=environment, stdout=output, stderr=subprocess.STDOUT)

    def matches():
        try:
            return process.wait(RUN_TIMEOUT) == 0
        except subprocess.TimeoutExpired:
            print(f"openapi: schemathesis did not finish within {RUN_TIMEOUT} s")
            return False
        finally:
            # Two runs at the same time must not mix their lines.
            print(log.read_text(), flush=True)

    try:
        yield matches
    finally:
        process.kill()
        process.wait()


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    sys.exit(main(pathlib.Path(sys.argv[1]).resolve()))
