#!/usr/bin/env python3
"""Prints the package's copyright file in Debian's format (DEP-5). It lists the copyright holders and the licences of
this program, of all crates that are linked into it, and of all npm packages in its web page.

usage: copyright.py TARGET MAINTAINER

cargo knows the crates and the names of their licences. The copyright holders and the texts of the licences come from the
licence files in each crate. The build of the page lists its packages. If a licence has no name or text, this fails."""

import json
import os
import pathlib
import re
import subprocess
import sys

# Licences whose texts are part of each Debian system, with the names of their files.
COMMON = {"Apache-2.0": "Apache-2.0", "CC0-1.0": "CC0-1.0"}
# Other licences, with the words that their texts begin with.
TEXTS = {
    "MIT": "Permission is hereby granted, free of charge",
    "MIT-0": "Permission is hereby granted, free of charge",
    "BSD-2-Clause": "Redistribution and use in source and binary forms",
    "BSD-3-Clause": "Redistribution and use in source and binary forms",
    "ISC": "Permission to use, copy, modify, and",
    "Unicode-3.0": "NOTICE TO USER",
    "Zlib": "This software is provided 'as-is'",
}
# This crate contains SQLite, which has no licence file.
SQLITE = """Files: {name}-{version}/sqlite3/*
Copyright: the contributors of SQLite
License: public-domain
 The author disclaims copyright to this source code.
"""

# A line such as "Copyright (c) 2020 A. Person". A sentence that begins with "Copyright" continues with a small letter.
HOLDER = re.compile(r"\W*(?:[Cc]opyright|COPYRIGHT)\b\s*(?:\([Cc]\)|©)?\s*(\d{4}.*|[A-Z].*)")
# Lines that match HOLDER but name nobody: templates, headings and sentences of licences.
NOT_A_HOLDER = re.compile(
    r"\[yyyy\]|\{yyyy\}|<year>|copyright (notice|owner|holder|license|law|statement|and permission)", re.I
)


def linked_crates(target):
    """Returns the crates whose code is in the binary. Build scripts, procedural macros and tests are not."""
    tree = "tree --edges=normal,no-proc-macro --prefix=none --format={p} --target".split()
    lines = {line for line in cargo(*tree, target).splitlines() if line}
    names = {tuple(line.split()[:2]) for line in lines}
    metadata = json.loads(cargo("metadata", "--format-version=1", "--filter-platform", target))
    found = [package for package in metadata["packages"] if (package["name"], f"v{package['version']}") in names]
    crates = [package for package in found if package["id"] not in metadata["workspace_members"]]
    return sorted(crates, key=lambda crate: (crate["name"], crate["version"]))


def npm_packages():
    """Yields the npm packages in the web page, with the same fields as the crates that cargo lists."""
    packages = json.loads(pathlib.Path("web/dist/licences.json").read_text())
    for package in sorted(packages, key=lambda package: package["name"]):
        yield {**package, "license": package["identifier"], "authors": []}


def cargo(*arguments):
    command = [os.environ.get("CARGO", "cargo"), *arguments, "--locked"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def licence_texts(package):
    if "text" in package:
        return [package["text"]]
    folder = pathlib.Path(package["manifest_path"]).parent
    names = re.compile(r"licen[cs]e|copying|copyright|notice|unlicense", re.I)
    files = sorted(path for path in folder.iterdir() if path.is_file() and names.match(path.name))
    return [path.read_text(errors="replace") for path in files]


def holders(package):
    """Returns the copyright holders in the licence files. If there are none, returns the authors, or "the contributors"
    of the package."""
    lines = []
    for text in licence_texts(package):
        for line in text.splitlines():
            match = HOLDER.match(line.strip())
            if match and not NOT_A_HOLDER.search(line):
                holder = match[1].rstrip(". ")
                if holder and holder not in lines:
                    lines.append(holder)
    return lines or package["authors"] or [f"the contributors of {package['name']}"]


def licence(package):
    """Returns the licence expression in the format of DEP-5, and the words in it."""
    expression = (package["license"] or "").replace("/", " OR ")
    if not expression:
        sys.exit(f"copyright: {package['name']} {package['version']} has no licence")
    words = re.findall(r"[A-Za-z0-9.+-]+", expression)
    if {"AND", "OR"} <= set(words):
        expression = expression.replace("(", "").replace(")", "").replace(" AND ", ", and ")
    return re.sub(r"\s+", " ", expression.replace(" OR ", " or ").replace(" AND ", " and ")), words


def indented(text):
    """Formats a text with several lines as the value of a field."""
    return "\n".join(f" {line.rstrip()}" if line.strip() else " ." for line in text.strip().splitlines())


def licence_text(name, packages):
    """Returns the text of a licence, from the first package that contains it."""
    for package in packages:
        if name in licence(package)[1]:
            for text in licence_texts(package):
                start = text.find(TEXTS[name])
                # Both BSD licences begin with the same words, and a crate can have both.
                is_other = name.startswith("BSD") and ("endorse" in text) != (name == "BSD-3-Clause")
                if start >= 0 and "Apache License" not in text and not is_other:
                    return text[start:]
    sys.exit(f"copyright: no package contains the text of the licence {name}")


def main():
    target, maintainer = sys.argv[1:]
    packages = [*linked_crates(target), *npm_packages()]
    print("Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/")
    print("Upstream-Name: keyviz-fanout")
    print("Comment: The program contains the crates and npm packages below. Each of them has its own licence.\n")
    print(f"Files: *\nCopyright: 2026 {maintainer}\nLicense: Apache-2.0\n")
    used = {"Apache-2.0"}
    for package in packages:
        expression, words = licence(package)
        print(f"Files: {package['name']}-{package['version']}/*")
        print("Copyright: " + "\n           ".join(holders(package)))
        print(f"License: {expression}\n")
        used |= set(words) - {"AND", "OR", "WITH"}
        if package["name"] == "libsqlite3-sys":
            print(SQLITE.format(**package))
    for name in sorted(used):
        print(f"License: {name}")
        if name in COMMON:
            print(f" On Debian systems, its text is in /usr/share/common-licenses/{COMMON[name]}.\n")
        elif name in TEXTS:
            print(f"{indented(licence_text(name, packages))}\n")
        else:
            print(" The packages with this licence also offer another one. That one is used here.\n")


main()
