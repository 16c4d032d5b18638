"""Rules for requests that a schema can't express."""

import schemathesis


@schemathesis.hook
def before_call(context, case, kwargs):
    """Sorts the bounds of a time range: the daemon refuses a range that ends before it starts. Names a route if no row is
    named, because hot keys need one of both. Leaves out `node`: the daemon refuses names
    that no node has. Asks for keys and patterns only with writes. Notes are about now: the daemon refuses times in the
    future, and those from before its history."""
    if case.path.endswith("/notes") and isinstance(case.body, dict) and type(case.body.get("unix_ms")) is int:
        if -(2**63) <= case.body["unix_ms"] < 2**63:
            del case.body["unix_ms"]
    query = case.query or {}
    query.pop("node", None)
    if query.get("by") in ("key", "pattern"):
        query["series"] = "writes"
    if case.path.endswith("/hotkeys") and not query.get("bucket_id") and query.get("route_id") in (None, ""):
        query["route_id"] = 1
        case.query = query
    bounds = [str(query.get(name, "")) for name in ("from_unix_ms", "to_unix_ms")]
    if all(bound.lstrip("-").isdigit() and int(bound) != 0 for bound in bounds):
        query["from_unix_ms"], query["to_unix_ms"] = sorted(map(int, bounds))
