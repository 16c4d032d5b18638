#!/usr/bin/env python3
"""Records what the nodes of a running cluster answer, and reduces that to a fixture for the replay in src/replay.

    record.py record answers.jsonl --session-file session --seconds 600 \\
        --node 10.0.0.1:8080,10.0.0.1:9090 --node 10.0.0.2:8080,10.0.0.2:9090
    record.py reduce answers.jsonl scenarios.json tests/fixtures/replay/NAME.json.gz

scenarios.json says what the clients did. It is a list of these:

    {"name": "limiter", "from_unix_ms": 1, "to_unix_ms": 2, "names": ["what a warning must name"],
     "clients": [{"keys": "how the keys begin", "rate": 51.0}]}

A fixture contains the keys of the cluster. Don't record one that has real users.
"""

import argparse
import base64
import gzip
import json
import sys
import time
import urllib.error
import urllib.request
from collections import Counter, defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

Json = dict[str, Any]

KEYVIZ = "/admin/api/v1/keyviz"
SERIES = ("writes", "reads", "read_bytes", "write_bytes")
# How often a node is asked whether its window has ended, seconds.
POLL = 0.2
# The recorder asks for the keys of the 8 rows with the most writes in the last 4 windows.
ROWS, LATELY = 8, 4
# The histograms of the sizes of requests and answers take much room, and explain nothing.
UNUSED = "_size_bytes histogram"
# Values are stored as whole numbers of this part, if they have decimals.
SCALE = 10_000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(required=True)
    one = commands.add_parser("record", help="ask the nodes once per window")
    one.add_argument("answers", type=Path)
    one.add_argument("--node", action="append", required=True, metavar="ADMIN[,METRICS]", help="as host:port")
    one.add_argument("--session-file", type=Path, required=True, help="has the cookie admin_session, role full")
    one.add_argument("--seconds", type=float, required=True)
    one.set_defaults(run=record)
    one = commands.add_parser("reduce", help="make a fixture of the answers")
    for name in ("answers", "scenarios", "fixture"):
        one.add_argument(name, type=Path)
    one.set_defaults(run=reduce)
    args = parser.parse_args()
    args.run(args)


def record(args: argparse.Namespace) -> None:
    session = args.session_file.read_text().strip().removeprefix("admin_session=")
    end = time.monotonic() + args.seconds
    with args.answers.open("x") as file, ThreadPoolExecutor(len(args.node)) as pool:

        def follow(number: int, addresses: str) -> int:
            node, count = Node(addresses, session), 0
            while time.monotonic() < end:
                try:
                    for what, body in node.new_answers():
                        file.write(json.dumps({"n": number, "what": what, "body": body}) + "\n")
                        count += 1
                except OSError as error:
                    # A node that is down is part of many scenarios.
                    print(f"{addresses}: {error}", file=sys.stderr)
                    time.sleep(1)
                time.sleep(POLL)
            return count

        if not any(list(pool.map(follow, range(1, len(args.node) + 1), args.node))):
            sys.exit("no node has told a window; check the addresses and the session, or record for longer")


class Node:
    def __init__(self, addresses: str, session: str) -> None:
        self.admin, _, self.metrics = addresses.partition(",")
        self.headers = {"Cookie": f"admin_session={session}", "X-Admin-Fanout-Peer": "1"}
        self.newest = int(time.time() * 1000)

    def new_answers(self) -> Iterator[tuple[str, Any]]:
        """Everything about the windows that have ended since the last call."""
        matrix = f"{KEYVIZ}/matrix?rows=1024&from_unix_ms={self.newest + 1}"
        writes = self.ask(f"{matrix}&series=writes")
        if not writes["column_unix_ms"]:
            return
        self.newest = writes["column_unix_ms"][-1]
        yield "matrix", writes
        if self.metrics:
            yield "metrics", get(f"http://{self.metrics}/metrics", {})
        for series in SERIES[1:]:
            yield "matrix", self.ask(f"{matrix}&series={series}&to_unix_ms={self.newest + 1}")
        for route, label in {list_of(row) for row in writes["rows"] or [] if any(row["values"])}:
            try:
                yield "hotkeys", self.ask(f"{KEYVIZ}/hotkeys?route_id={route}&label={label}&top=256")
            except urllib.error.HTTPError as error:
                if error.code != 404:
                    raise
        yield "cluster", self.ask("/admin/api/v1/cluster")

    def ask(self, target: str) -> Json:
        answer: Json = json.loads(get(f"http://{self.admin}{target}", self.headers))
        return answer


def get(url: str, headers: dict[str, str]) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(urllib.request.Request(url, headers=headers), timeout=3) as answer:
        return str(answer.read().decode())


def list_of(row: Json) -> tuple[int, str]:
    """The route and the label whose list of hot keys has the keys of this row."""
    return int(row["bucket_id"].split(":")[1].split("#")[0]), row.get("label", "")


def reduce(args: argparse.Namespace) -> None:
    answers: dict[int, list[Json]] = defaultdict(list)
    with args.answers.open() as file:
        for answer in map(json.loads, file):
            answers[answer["n"]].append(answer)
    nodes = [reduce_node(number, answers[number]) for number in sorted(answers)]
    fixture = {"scenarios": json.loads(args.scenarios.read_text()), "nodes": nodes}
    text = json.dumps(fixture, separators=(",", ":"), ensure_ascii=False)
    args.fixture.write_bytes(gzip.compress(text.encode(), mtime=0))
    print(f"{args.fixture}: {len(nodes[0]['ends'])} windows, {args.fixture.stat().st_size:,} bytes")


def reduce_node(number: int, answers: list[Json]) -> Json:
    """Each list has one entry for each window: numbers that follow each other in time compress well."""
    matrices = [answer["body"] for answer in answers if answer["what"] == "matrix"]
    ends = sorted({end for matrix in matrices for end in matrix["column_unix_ms"]})
    places = {end: place for place, end in enumerate(ends)}
    told: dict[str, list[list[Any]]] = defaultdict(lambda: [[] for _ in ends])
    window = 0
    for answer in answers:
        if answer["what"] == "matrix" and answer["body"]["column_unix_ms"]:
            window = places[answer["body"]["column_unix_ms"][-1]]
        told[answer["what"]][window].append(answer["body"])
    series = {name: join_rows([one for one in matrices if one["series"] == name], places) for name in SERIES}
    clusters = [one[-1] if one else {} for one in told["cluster"]]
    return {
        "id": next((one["node_id"] for one in clusters if one), f"n{number}"),
        "ends": ends,
        "series": series,
        "groups": [one.get("groups") for one in clusters],
        "metrics": join_metrics([one[-1] if one else None for one in told["metrics"]]),
        **join_lists(told["hotkeys"], series["writes"]),
    }


def join_rows(matrices: list[Json], places: dict[int, int]) -> list[Json]:
    lists = ("values", "raft_group_ids", "leader_terms")
    rows: dict[str, Json] = {}
    for matrix in matrices:
        for row in matrix["rows"] or []:
            joined = rows.setdefault(row["bucket_id"], row | {name: [0] * len(places) for name in lists})
            for name in lists:
                for end, value in zip(matrix["column_unix_ms"], row.get(name, []), strict=False):
                    joined[name][places[end]] = value
    return [row for row in rows.values() if any(row["values"])]


def join_lists(windows: list[list[Json]], writes: list[Json]) -> Json:
    """Only the lists that the recorder asks for. Their keys are text, with one character for each byte."""
    kept = []
    for window, lists in enumerate(windows):
        sums: Counter[tuple[int, str]] = Counter()
        for row in writes:
            sums[list_of(row)] += sum(row["values"][max(0, window + 1 - LATELY) : window + 1])
        least = sorted(sums.values(), reverse=True)[:ROWS][-1] if sums else 0
        kept.append([short(one) for one in lists if sums[one["route_id"], one.get("label", "")] >= least])
    return {"hot_keys": kept}


def short(answer: Json) -> Json:
    keys = sorted((base64.b64decode(key["key_b64"]).decode("latin-1"), key["count"]) for key in answer["keys"])
    head = {name: value for name, value in answer.items() if name not in ("keys", "snapshot_at")}
    return head | {"keys": [key for key, _ in keys], "counts": [count for _, count in keys]}


def join_metrics(texts: list[str | None]) -> list[Json]:
    """Each line of the metrics, with the changes of its value. None: the node did not have the line then."""
    families: dict[str, dict[str, dict[int, float]]] = defaultdict(lambda: defaultdict(dict))
    family = ""
    for window, text in enumerate(texts):
        for line in (text or "").splitlines():
            if line.startswith("# TYPE"):
                family = line
            elif line.startswith("elastickv_") and UNUSED not in family:
                name, value = line.rsplit(" ", 1)
                families[family][name][window] = float(value)
    joined: list[Json] = []
    for family, lines in families.items():
        joined.append({"family": family, "lines": [changes(*line, len(texts)) for line in lines.items()]})
    return joined


def changes(name: str, values: dict[int, float], windows: int) -> Json:
    scale = 1 if all(value.is_integer() for value in values.values()) else SCALE
    steps: list[int | None] = []
    before = 0
    for window in range(min(values), windows):
        now = round(values[window] * scale) if window in values else None
        steps.append(None if now is None else now - before)
        before = before if now is None else now
    while len(steps) > 1 and steps[-1] == 0:
        steps.pop()
    return {"name": name, "scale": scale, "first": min(values), "changes": steps}


if __name__ == "__main__":
    main()
