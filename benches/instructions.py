#!/usr/bin/env python3
"""Counts the instructions that the daemon needs for one request, with callgrind.

Usage: benches/instructions.py PROGRAM COLUMNS [PROFILE]

Three simulated nodes answer with 1,024 rows each. PROFILE is a file for callgrind_annotate.
"""

import base64
import json
import random
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

NODES, ROWS = 3, 1024
# The first requests ask for ids, start threads and grow the heap.
WARM_UP = 3
# The count depends a little on the pieces in which answers arrive, so the median is taken.
REQUESTS = 7


def matrix(node: int, columns: int) -> bytes:
    """A matrix like that of `benches/request/nodes.rs`: a few rows are hot, and some cells are 0."""
    rng = random.Random(node)

    def key(index: int) -> str:
        return base64.b64encode(b"user:%06d" % index).decode()

    def row(index: int) -> dict[str, object]:
        top = 10 ** (1 + 5 * rng.random() ** 6)
        return {
            "bucket_id": f"route:{index}",
            "start": key(index),
            "end": key(index + 1),
            "aggregate": False,
            "route_ids": [index],
            "route_count": 1,
            "values": [int(rng.random() * top) if rng.random() < 0.85 else 0 for _ in range(columns)],
            "raft_group_ids": [1 + index % 3] * columns,
            "leader_terms": [7] * columns,
        }

    ends = [1_700_000_000_000 + 60_000 * column for column in range(columns)]
    answer = {"column_unix_ms": ends, "rows": [row(index) for index in range(ROWS)], "series": "writes"}
    return json.dumps(answer, separators=(",", ":")).encode()


def start_node(node: int, columns: int) -> str:
    """Serves a node until this program ends, and returns its address."""
    counts, cluster = matrix(node, columns), json.dumps({"node_id": f"n{node}"}).encode()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = counts if "/matrix" in self.path else cluster
            self.send_response_only(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"127.0.0.1:{server.server_port}"


def write_config(file: Path, columns: int) -> int:
    """Starts the nodes, and writes the daemon's configuration. Returns the daemon's port."""
    peers = [start_node(node, columns) for node in range(NODES)]
    with socket.create_server(("127.0.0.1", 0)) as free:
        port: int = free.getsockname()[1]
    file.write_text(f"""
server.listen = "127.0.0.1:{port}"
server.control_socket = "control.sock"
fanout = {{ peers = {json.dumps(peers)}, timeout = "5m", connect_timeout = "1m" }}
auth.mode = "none"
merge.step = "off"
log.level = "error"
""")
    return port


def request(port: int) -> None:
    """Asks for the matrix, as soon as the daemon listens."""
    for _ in range(600):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                break
        time.sleep(0.1)
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/admin/api/v1/keyviz/matrix?require=all") as answer:
        answer.read()


def instructions(dump: Path) -> int:
    return int(re.findall(r"^summary: (\d+)", dump.read_text(), re.MULTILINE)[0])


def main(program: str, columns: str, profile: str | None = None) -> None:
    with tempfile.TemporaryDirectory() as name:
        config, out = Path(name, "config.toml"), Path(name, "callgrind.out")
        port = write_config(config, int(columns))
        callgrind = ["valgrind", "--quiet", "--tool=callgrind", f"--callgrind-out-file={out}"]
        with subprocess.Popen([*callgrind, program, "run", "--config", config]) as daemon:
            try:
                for _ in range(WARM_UP + REQUESTS):
                    request(port)
                    # Each dump has the instructions since the one before.
                    subprocess.run(["callgrind_control", "--dump", str(daemon.pid)], check=True, capture_output=True)
            finally:
                daemon.kill()
        dumps = sorted((Path(f"{out}.{WARM_UP + nth + 1}") for nth in range(REQUESTS)), key=instructions)
        least, median, most = (instructions(dumps[place]) / 1e6 for place in (0, REQUESTS // 2, -1))
        print(f"{columns} columns: {median:.1f} million instructions ({least:.1f} to {most:.1f})")
        if profile:
            shutil.copy(dumps[REQUESTS // 2], profile)


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    main(*sys.argv[1:])
