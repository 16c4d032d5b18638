# All commands for developers. CI uses the same ones. Each says in its first seconds if a program is missing.
# `make help` lists the targets.

CARGO ?= cargo
NPM ?= npm
# Seconds for each fuzz target.
T ?= 60

# If these tools are not installed in the right version, `make` installs them in $(TOOLS).
TOOLS := target/tools
DENY_VERSION := 0.20
SEMVER_VERSION := 0.51
DEB_VERSION := 3.8
FUZZ_VERSION := 0.13
# The program $(1), if it is installed in version $(2).
installed = $(shell for program in $(1) $(TOOLS)/bin/$(1); do \
	$$program --version 2>/dev/null | grep -Eq '^($(1) )?$(2)\.' && echo $$program && break; done)
INSTALLED_DENY := $(call installed,cargo-deny,$(DENY_VERSION))
INSTALLED_SEMVER := $(call installed,cargo-semver-checks,$(SEMVER_VERSION))
INSTALLED_DEB := $(call installed,cargo-deb,$(DEB_VERSION))
DENY := $(or $(INSTALLED_DENY),$(TOOLS)/bin/cargo-deny)
SEMVER := $(or $(INSTALLED_SEMVER),$(TOOLS)/bin/cargo-semver-checks)
DEB := $(or $(INSTALLED_DEB),$(TOOLS)/bin/cargo-deb)
# A build without optimizations and debug information is the quickest, and fast enough for a program that runs once. The
# manifest of cargo-semver-checks would optimize all its dependencies, which takes four times as long.
INSTALL := CARGO_PROFILE_DEV_DEBUG=0 $(CARGO) install --locked --debug --root $(TOOLS) \
	--config 'profile.dev.package."*".opt-level=0'
# ruff and mypy.
LINTERS := $(TOOLS)/python

# The built page is committed, so that only those who change it need Node.js. `dist.sha256` has the checksums of its sources
# and of what was built from them.
PAGE_IS_OLD := $(shell cd web && sha256sum --check --strict --status dist.sha256 2>/dev/null || echo yes)
# All files of the page. Folders are included, because deleting a file changes only its folder.
PAGE_FILES := $(shell find web -mindepth 1 -name node_modules -prune -o -print)
# npm writes these files when it installs packages: for the page, and for its tests in a browser.
PAGE_PACKAGES := web/node_modules/.package-lock.json
BROWSER_PACKAGES := web/e2e/node_modules/.package-lock.json
# Marks that the page was checked. The checks build the page again, so `make` runs them only after a change.
PAGE_CHECKED := web/node_modules/.checked

.DEFAULT_GOAL := help

.PHONY: help
help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' $(MAKEFILE_LIST) | while IFS="$$(printf '\t')" read -r target what; do \
		printf '%-15s %s\n' "$$target" "$$what"; done

.PHONY: demo
demo: page ## run a simulated cluster on http://127.0.0.1:8090/
	$(CARGO) run --locked --release -- demo --one-range

.PHONY: dev
dev: $(PAGE_PACKAGES) ## serve the page and reload it after each edit; needs `make demo` in another terminal
	$(NPM) --prefix web run dev

.PHONY: page
page: $(if $(PAGE_IS_OLD),$(PAGE_PACKAGES)) ## build the web page again, if its sources have changed
	$(if $(PAGE_IS_OLD),$(NPM) --prefix web run build,@:)

$(PAGE_CHECKED): $(PAGE_FILES) $(PAGE_PACKAGES) $(BROWSER_PACKAGES)
	$(NPM) --prefix web run check
	$(NPM) --prefix web/e2e run check
	@touch $@

$(PAGE_PACKAGES) $(BROWSER_PACKAGES): %/node_modules/.package-lock.json: %/package.json %/package-lock.json
	@tests/need node npm
	$(NPM) --prefix $* ci
	@touch $@

.PHONY: test
test: ## run the tests of the program, the page and the alerts, side by side
	@CARGO='$(CARGO)' NPM='$(NPM)' MAKE='$(MAKE)' tests/run

# The quick ones come first.
.PHONY: check
check: ## check format, imports, lints, types, documents, licences, compatibility and the OpenAPI document
	@tests/need cargo cc git node npm python3 venv shellcheck
	$(CARGO) fmt --check
	$(MAKE) --no-print-directory layers lint-scripts compatibility lint doc openapi deny

.PHONY: layers
layers: ## check that each folder of src uses only those below it in ARCHITECTURE.md
	python3 checks/layers.py

.PHONY: lint-scripts
lint-scripts: $(LINTERS)/installed ## run ruff, mypy and shellcheck
	@tests/need git shellcheck
	PATH="$(CURDIR)/$(LINTERS)/bin:$$PATH" python3 checks/scripts.py

$(LINTERS)/installed: checks/requirements.txt
	@tests/need python3 venv
	python3 -m venv --clear $(LINTERS)
	$(LINTERS)/bin/pip install --quiet --disable-pip-version-check --require-hashes --requirement $<
	@touch $@

.PHONY: compatibility
compatibility: $(if $(INSTALLED_SEMVER),,semver-checks) ## check that the library has everything that was released
	CARGO='$(CARGO)' SEMVER='$(SEMVER)' checks/compatibility

.PHONY: semver-checks
semver-checks:
	$(INSTALL) --version '~$(SEMVER_VERSION)' cargo-semver-checks

.PHONY: doc
doc: ## write the library's documentation to target/doc; warnings are errors
	RUSTDOCFLAGS='-D warnings' $(CARGO) doc --locked --no-deps

# This uses the program that was built for the tests. Another build would compile all dependencies again.
.PHONY: openapi
openapi: ## compare running daemons with the OpenAPI document
	@tests/need python3 venv
	$(CARGO) test --locked --test it --no-run
	python3 tests/openapi/check.py "$${CARGO_TARGET_DIR:-target}/debug/keyviz-fanout"

.PHONY: test-alerts
test-alerts: ## test the alerts and the dashboard with a real Prometheus
	@tests/need python3 promtool prometheus
	$(CARGO) test --locked --test it --no-run
	python3 tests/alerts/check.py "$${CARGO_TARGET_DIR:-target}/debug/keyviz-fanout"

.PHONY: test-page
test-page: ## test only the page, also in Chromium
	@CARGO='$(CARGO)' NPM='$(NPM)' MAKE='$(MAKE)' tests/run page browser

# What the page's tests need from npm.
.PHONY: packages
packages: $(PAGE_PACKAGES) $(BROWSER_PACKAGES)

.PHONY: bench
bench: ## measure decoding, merging, encoding, whole requests and the history
	$(CARGO) bench --locked --no-default-features --bench codec --bench merge --bench request
	$(CARGO) test --locked --no-default-features --release --lib -- history::speed compare:: patterns:: --ignored --nocapture
	$(CARGO) test --locked --no-default-features --test it recorders::a_hundred_hosts -- --ignored --nocapture

.PHONY: bench-page
bench-page: page packages ## measure the page with 1,024 × 1,440 cells, and compare with the targets in docs/benchmarks.md
	@tests/need chromium
	$(CARGO) build --locked --release
	KEYVIZ_FANOUT="$(abspath $(or $(CARGO_TARGET_DIR),target))/release/keyviz-fanout" $(NPM) --prefix web/e2e run bench

.PHONY: pictures
pictures: page packages ## update the pictures of the README
	@tests/need chromium
	$(CARGO) test --locked --test it --no-run
	$(NPM) --prefix web/e2e run pictures

.PHONY: chaos
chaos: ## test with failing nodes for CHAOS_SECONDS=120; CHAOS_SEED=… repeats an earlier run
	$(CARGO) test --locked --test it chaos:: -- --ignored --nocapture

.PHONY: findings-score
findings-score: ## measure how often findings are right, with the simulated incidents of SEED=1
	$(CARGO) test --locked --lib replay::score -- --ignored --nocapture
	$(CARGO) test --locked --test it findings::print_score -- --ignored --nocapture

.PHONY: replay
replay: ## play the recordings of real nodes, and print what clients counted and what the daemon says
	$(CARGO) test --locked --lib replay::tests::all_of -- --ignored --nocapture --test-threads 1

.PHONY: fmt
fmt: ## format the code
	$(CARGO) fmt

.PHONY: lint
lint: $(PAGE_CHECKED) ## run clippy and the checks of the page; warnings are errors
	$(CARGO) clippy --locked --all-targets -- -D warnings
	$(CARGO) clippy --locked --all-targets --no-default-features -- -D warnings

# Known vulnerabilities come from a database on the internet. The other checks work without a network.
.PHONY: deny
deny: $(if $(INSTALLED_DENY),,$(DENY)) ## check the dependencies: licences, sources, duplicates and known vulnerabilities
	$(DENY) check bans licenses sources
	@if $(DENY) fetch db; then $(DENY) check advisories; \
	elif ls -d "$${CARGO_HOME:-$$HOME/.cargo}"/advisory-dbs/*/crates >/dev/null 2>&1; then \
		$(DENY) --offline check advisories; \
	else echo 'NOT CHECKED: known vulnerabilities, because their database could not be downloaded'; fi

$(TOOLS)/bin/cargo-deny:
	$(INSTALL) --version '~$(DENY_VERSION)' cargo-deny

.PHONY: deb
deb: page $(if $(INSTALLED_DEB),,$(DEB)) ## build the Debian package in target/debian
	CARGO='$(CARGO)' CARGO_DEB='$(DEB)' packaging/build

.PHONY: test-deb
test-deb: deb ## test the Debian package; needs root and Debian, see packaging/tests/run
	CARGO='$(CARGO)' CARGO_DEB='$(DEB)' packaging/tests/run

$(TOOLS)/bin/cargo-deb:
	$(INSTALL) --version '~$(DEB_VERSION)' cargo-deb

.PHONY: image
image: page ## write the root folder of the container image to target/image
	CARGO='$(CARGO)' packaging/image

.PHONY: test-image
test-image: ## test the program in the root folder of the image; needs root
	CARGO='$(CARGO)' packaging/tests/run image

.PHONY: fuzz
fuzz: nightly $(TOOLS)/bin/cargo-fuzz ## run each fuzz target for T=60 seconds; needs a nightly toolchain
	@PATH="$(CURDIR)/$(TOOLS)/bin:$$PATH" CARGO='$(CARGO)' .fuzz/run $(T)

.PHONY: nightly
nightly:
	@$(CARGO) +nightly --version >/dev/null 2>&1 || { echo 'fuzz: this needs a nightly toolchain;' \
		'install it with: rustup toolchain install nightly --profile minimal'; exit 1; }

$(TOOLS)/bin/cargo-fuzz:
	$(CARGO) install --locked --version '~$(FUZZ_VERSION)' --root $(TOOLS) cargo-fuzz
