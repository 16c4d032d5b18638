#!/usr/bin/env python3
"""Checks that each module in src uses only modules below it in the table of ARCHITECTURE.md."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent

# Released paths that lead upwards, as (module, where its items are). Only `pub use` may do that.
RELEASED = {("questions", "query"), ("http", "earlier"), ("cli", "earlier")}

# Comments and literals can contain what looks like a path.
NOT_CODE = re.compile(r"""//[^\n]*|/\*.*?\*/|\bb?r(#*)".*?"\1|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])'""", re.DOTALL)
TOKEN = re.compile(r"\w+|::|\S")

RustPath = list[str]


def main() -> int:
    rows = rows_of_modules()
    files = sorted(file for file in (ROOT / "src").rglob("*.rs") if file.name != "lib.rs")
    uses = [(file, line, path, is_public) for file in files for line, path, is_public in paths_in(file)]
    # An item that is imported by its released path counts for the module that really has it.
    homes = {(path[-1],): path[0] for _, path, is_public in paths_in(ROOT / "src/lib.rs") if is_public}
    moved = {(module_of(file)[0], path[-1]): path[0] for file, _, path, is_public in uses if is_public}
    released = {name: home for name, home in moved.items() if (name[0], home) in RELEASED}

    modules = {module_of(file)[0] for file in files}
    problems = [f"ARCHITECTURE.md: add `{module}` to the table of modules" for module in sorted(modules - rows.keys())]
    problems += [f"ARCHITECTURE.md: there is no module `{module}`" for module in sorted(rows.keys() - modules)]
    for file, line, path, is_public in uses:
        user = module_of(file)[0]
        used = released.get((path[0], path[1]), path[0]) if len(path) > 1 else path[0]
        used = used if used in modules else homes.get((used,), "lib")
        is_allowed = used == user or (is_public and (user, used) in RELEASED)
        if not is_allowed and user in rows and rows.get(used, -1) <= rows[user]:
            problems.append(
                f"{file.relative_to(ROOT)}:{line}: `{user}` uses `{used}` (crate::{'::'.join(path)}), which is not "
                "below it in ARCHITECTURE.md; move what both need into a lower module"
            )
    print("\n".join(problems) or f"layers: ok, {len(modules)} modules")
    return 1 if problems else 0


def rows_of_modules() -> dict[str, int]:
    """The row of each module in the table, counted from the top."""
    section = (ROOT / "ARCHITECTURE.md").read_text().split("## Modules")[1].split("\n## ")[0]
    cells = re.findall(r"^\| (`.*?) \|", section, re.MULTILINE)
    return {module: row for row, cell in enumerate(cells) for module in re.findall(r"`(\w+)`", cell)}


def module_of(file: Path) -> RustPath:
    return [part for part in file.relative_to(ROOT / "src").with_suffix("").parts if part not in ("mod", "lib")]


def paths_in(file: Path) -> Iterator[tuple[int, RustPath, bool]]:
    """Each path that may lead out of the file's module: its line, its parts after `crate`, and whether it is a `pub use`."""
    code = NOT_CODE.sub(lambda found: "\n" * found[0].count("\n"), file.read_text())
    matches = list(TOKEN.finditer(code))
    tokens = [match[0] for match in matches]
    # The modules that are written inside the file, each with the depth of braces around it.
    inline: list[tuple[str, int]] = []
    depth = at = 0
    while at < len(tokens):
        token, before = tokens[at], tokens[max(at - 2, 0) : at]
        is_root_export = file.name == "lib.rs" and before == ["pub", "use"]
        if is_root_export or (token in ("crate", "super", "keyviz_fanout") and tokens[at + 1] == "::"):
            line = code.count("\n", 0, matches[at].start()) + 1
            paths, at = read_tree(tokens, at)
            for path in paths:
                if absolute := from_root(path, module_of(file) + [name for name, _ in inline]):
                    yield line, absolute, before == ["pub", "use"]
            continue
        if token == "{" and before[:1] == ["mod"]:
            inline.append((before[1], depth))
        depth += {"{": 1, "}": -1}.get(token, 0)
        if token == "}" and inline and inline[-1][1] == depth:
            inline.pop()
        at += 1


def read_tree(tokens: list[str], at: int) -> tuple[list[RustPath], int]:
    """Reads `a::{b, c::d as e}`. Returns its paths, and where it ends."""
    if tokens[at] == "{":
        paths: list[RustPath] = []
        at += 1
        while tokens[at] != "}":
            more, at = read_tree(tokens, at)
            paths += more
            at += 2 if tokens[at] == "as" else 0
            at += 1 if tokens[at] == "," else 0
        return paths, at + 1
    if tokens[at + 1] != "::":
        return [[tokens[at]]], at + 1
    rests, end = read_tree(tokens, at + 2)
    return [[tokens[at], *rest] for rest in rests], end


def from_root(path: RustPath, module: RustPath) -> RustPath:
    if path[0] in ("crate", "keyviz_fanout"):
        return path[1:]
    return from_root(path[1:], module[:-1]) if path[0] == "super" else module + path


if __name__ == "__main__":
    sys.exit(main())
