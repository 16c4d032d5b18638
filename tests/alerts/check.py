#!/usr/bin/env python3
"""Tests the alerts and the dashboard.

Usage: check.py [PROGRAM]

Without PROGRAM, only the rules are tested, which takes some seconds. PROGRAM is the binary keyviz-fanout: a real
Prometheus then watches its demo until an alert fires, and answers all queries of the dashboard. This takes some
minutes. All files are written to target/alerts.
"""

import contextlib
import json
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.parse
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(HERE.parent))
from process import running  # noqa: E402

ROOT = HERE.parent.parent
WORK = ROOT / "target" / "alerts"
RULES = ROOT / "packaging" / "prometheus" / "keyviz-fanout.rules.yml"
DASHBOARD = ROOT / "packaging" / "grafana" / "keyviz-fanout.json"

# In seconds. The first finding needs about a minute, or more on a busy machine.
PATIENCE = 300

CONFIG = """
global: {{ scrape_interval: 2s, evaluation_interval: 2s }}
rule_files: [rules.yml]
scrape_configs:
  - job_name: keyviz-fanout
    static_configs: [{{ targets: ["{target}"] }}]
"""

# Prometheus logs its address, and when it is ready. The order can differ.
READY = r'(?s)(?=.*ready to receive web requests).*"Listening on" address=(\S+)'

# What Grafana would put into the queries.
VARIABLES = {"$cluster": ".*", "$__rate_interval": "1m", "$__range": "1h"}


def main(program=None):
    # On SIGTERM, exit normally, so that the started processes are stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("alerts: FAILED: stopped by a signal"))
    for tool in ["promtool", "prometheus"] if program else ["promtool"]:
        if not shutil.which(tool):
            sys.exit(f"alerts: FAILED: {tool} is not installed (on Debian: sudo apt install prometheus)")
    subprocess.run(["promtool", "check", "rules", RULES], check=True)
    subprocess.run(["promtool", "test", "rules", HERE / "rules.test.yml"], check=True)
    if program:
        test_with_prometheus(pathlib.Path(program).resolve())
    print("alerts: ok")


def test_with_prometheus(program):
    shutil.rmtree(WORK, ignore_errors=True)
    WORK.mkdir(parents=True)
    demo = [program, "demo", "--listen", "127.0.0.1:0", "--seed", "1"]
    with running(demo, WORK / "demo.log", r"Open   http://(\S+)/admin/keyviz/") as (target, _):
        (WORK / "prometheus.yml").write_text(CONFIG.format(target=target))
        # Don't wait until a finding has lasted for minutes. `promtool test rules` has tested that.
        (WORK / "rules.yml").write_text(re.sub(r"\n +for: .*", "", RULES.read_text()))
        prometheus = ["prometheus", f"--config.file={WORK}/prometheus.yml", f"--storage.tsdb.path={WORK}/data"]
        prometheus += ["--web.listen-address=127.0.0.1:0"]
        with running(prometheus, WORK / "prometheus.log", READY) as (address, _):
            alert = wait_for("alert", lambda: find_finding(address))
            print(f"alerts: {alert['labels']['alertname']} fires: {alert['annotations']['summary']}")
            link = alert["annotations"]["link"]
            assert link.startswith(f"http://{target}/admin/keyviz/#finding={alert['labels']['kind']}%3A"), link
            check_dashboard(address, target)


def find_finding(address):
    """An alert about the traffic that fires."""
    alerts = ask(address, "alerts")["alerts"]
    return next((alert for alert in alerts if alert["state"] == "firing" and "kind" in alert["labels"]), None)


def check_dashboard(address, daemon):
    """Checks that Prometheus understands all queries, and that those for the daemon's own metrics find data."""
    for panel in json.loads(DASHBOARD.read_text())["panels"]:
        for target in panel.get("targets", []):
            query = target["expr"]
            for name, value in VARIABLES.items():
                query = query.replace(name, value)
            if "elastickv_" in query:
                ask(address, "query", query=query)  # The demo has no such metrics, so the answer is empty.
            else:
                wait_for(f"data for {panel['title']!r}", lambda: is_answered(address, daemon, query))


def is_answered(address, daemon, query):
    """Whether Prometheus finds data for a query."""
    # The daemon counts only calls to nodes that users cause. An error is no problem: it counts, too.
    with contextlib.suppress(urllib.error.HTTPError):
        get(f"http://{daemon}/admin/api/v1/keyviz/matrix")
    return ask(address, "query", query=query)["result"]


def wait_for(what, look):
    """Waits until `look` returns something, and returns that."""
    end = time.monotonic() + PATIENCE
    while time.monotonic() < end:
        if found := look():
            return found
        time.sleep(1)
    sys.exit(f"alerts: FAILED: no {what} within {PATIENCE} s; see {WORK}")


def ask(address, path, **query):
    """Asks Prometheus."""
    return json.loads(get(f"http://{address}/api/v1/{path}?{urllib.parse.urlencode(query)}"))["data"]


def get(url):
    # Ignore proxy settings, because all servers are on this host.
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(url, timeout=60) as answer:
        return answer.read()


if __name__ == "__main__":
    if len(sys.argv) > 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
