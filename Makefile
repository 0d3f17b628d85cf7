# Common commands. `make help` lists them.
.DEFAULT_GOAL := help
TARGET := $(or $(CARGO_TARGET_DIR),target)
# Set BIN to a directory of prebuilt programs to package or install those instead of building.
BIN_DIR := $(or $(BIN),$(TARGET)/release)
BUILD := $(if $(BIN),,build)
PREFIX ?= /usr/local
PROGRAMS ?= quorate quorate-aggregator quorate-agent
INSTALL_SH = PREFIX="$(PREFIX)" DESTDIR="$(DESTDIR)" BIN="$(BIN_DIR)" deploy/install.sh
# The bitcode lets `make build` optimise the agent at link time, from the libraries that it has already compiled.
CARGO_RELEASE = RUSTFLAGS="$(RUSTFLAGS) -Cembed-bitcode=yes" cargo
RELEASE := --release --locked -p quorate-programs --all-features
# As in .ci/test, so that the debug builds share their dependencies.
CARGO_DEBUG := AWS_LC_SYS_NO_JITTER_ENTROPY=1 cargo
# The compiler and the features of `make test`, so that its build is reused. See deploy/programs/Cargo.toml.
CARGO_TEST := RUSTC_WORKSPACE_WRAPPER=clippy-driver $(CARGO_DEBUG)
# The ignored tests need what .ci/services provides.
NEXTEST := $(CARGO_TEST:cargo=.ci/nextest) run --locked -p quorate-programs $(if $(QUORATE_SERVICES),--run-ignored all)

WEB := aggregator/web
WEB_SOURCES := $(shell find $(WEB)/src -type f ! -name schema.d.ts) $(WEB)/index.html $(WEB)/vite.config.ts
# The agent and the CLI can be built without Node.js.
EMBED := $(if $(filter quorate-aggregator,$(PROGRAMS)),web)

.PHONY: help web screenshots build package dist install uninstall demo demo-ha test test-services test-long release-check advisories unit integration semver test-upgrade test-install test-dist drill lab promqltest torture bench fuzz faults swarm tidy documents lint fmt clean

help: ## Lists these commands
	@sed -nE 's/^([a-z-]+):.*## (.*)/  make \1\t\2/p' $(MAKEFILE_LIST) | expand -t 21

web: $(WEB)/dist/index.html ## Builds the web dashboard, which the next build of the aggregator embeds

$(WEB)/dist/index.html: $(WEB_SOURCES) $(WEB)/node_modules/.package-lock.json
	cd $(WEB) && npm run --silent build

$(WEB)/node_modules/.package-lock.json: $(WEB)/package-lock.json
	@$(WEB)/tools/node-version || { echo "the web dashboard needs Node.js 20.19 or later, with npm" >&2; exit 1; }
	cd $(WEB) && npm ci --loglevel error

build: $(EMBED) ## Builds the three programs, optimised, into target/release
	$(CARGO_RELEASE) build $(RELEASE) --bin quorate --bin quorate-aggregator
	$(CARGO_RELEASE) rustc $(RELEASE) --bin quorate-agent -- -Clto=fat

package: $(BUILD) ## Writes .deb and .rpm packages and tarballs for this system to target/package; FORMATS selects some
	deploy/package/build "$(BIN_DIR)" "$(TARGET)/package"

dist: ## Writes them for glibc 2.28, x86-64 and arm64 to target/dist; ARCHES selects x86_64 or aarch64
	deploy/package/build-portable $(ARCHES)

# Under sudo, cargo is usually not on the path, and a build would leave files that only root can change.
install: $(if $(SUDO_USER),,$(BUILD)) ## Installs PROGRAMS below DESTDIR and PREFIX (/usr/local)
	$(INSTALL_SH) $(PROGRAMS)

uninstall: ## Removes what `make install` installed, and keeps configuration and state
	$(INSTALL_SH) --uninstall $(PROGRAMS)

demo: ## Runs an aggregator and three agents on this machine until Ctrl-C; BIN=DIR skips the build
ifndef BIN
	@$(MAKE) --no-print-directory web || echo "the demo serves the plain fallback page instead of the dashboard" >&2
	$(CARGO_DEBUG) build --locked -p quorate-agent -p quorate-aggregator -p quorate
endif
	"$(or $(BIN),$(TARGET)/debug)/quorate" demo

demo-ha: ## Runs PostgreSQL, VictoriaMetrics, two aggregators and three agents on this machine until Ctrl-C
	$(CARGO_DEBUG) build --locked -p quorate-agent -p quorate-aggregator -p quorate
	deploy/demo-ha $(TARGET)/debug

screenshots: web ## Captures both dashboards from the demo into target/screenshots; NODES=1000 adds virtual nodes
	$(if $(NODES),$(CARGO_RELEASE) build $(RELEASE),$(CARGO_DEBUG) build --locked) -p quorate-tests --bin agent --bin aggregator --bin client --bin swarm
	cd $(WEB) && QUORATE_BIN="$(abspath $(TARGET))/$(if $(NODES),release,debug)" npx playwright test --project screenshots

test: ## Runs the Rust and web lints, and the tests that need only Quorate's programs
	@.ci/test

test-services: ## Runs the script lints, and the tests that need real servers, a browser or root (needs root)
	@.ci/services .ci/test services

test-long: ## Runs the simulations with all their seeds, and the tests that take minutes (needs root)
	@.ci/services .ci/test long

release-check: ## Runs the long, semver, upgrade and installation tests (needs root)
	@.ci/services .ci/release-check

advisories: ## Fails if a crate or a shipped npm package has a security advisory; needs micromamba and the internet
	micromamba create -y -q --root-prefix "$(abspath $(TARGET))/conda" -n deny -c conda-forge cargo-deny
	"$(TARGET)/conda/envs/deny/bin/cargo-deny" --locked --all-features check advisories
	cd $(WEB) && npm audit --omit dev

unit: ## Runs the unit tests of one crate, such as CRATE=logql; nextest's flags or a filter in TESTS
	@test -n "$(CRATE)" || { echo "name a crate, as in: make unit CRATE=logql" >&2; exit 2; }
	$(NEXTEST) -p $(patsubst quorate-client,quorate,$(if $(filter quorate%,$(CRATE)),$(CRATE),quorate-$(CRATE))) --lib $(TESTS)

integration: ## Runs the integration tests whose names contain TESTS, such as logs::rotation; it may hold nextest's flags
	@test -n "$(TESTS)" || { echo "name some tests, as in: make integration TESTS=logs::rotation" >&2; exit 2; }
	$(NEXTEST) -p quorate-tests $(TESTS)

semver: ## Fails if a public Rust item of a release has changed incompatibly
	@.ci/semver

# These build inside the throwaway root, so that the programs are linked against its C library.
ifndef QUORATE_SERVICES
test-upgrade test-install test-dist torture faults drill lab:
	@.ci/services make --no-print-directory $@
else
test-upgrade: $(BUILD) ## Upgrades the last release, or the programs in OLD, while they run (needs root); pytest flags in TESTS
	$(if $(OLD),,tests/compat/live_upgrade/build-previous "$(TARGET)/previous")
	pytest -p no:cacheprovider -v --tb=short tests/compat/live_upgrade --old="$(or $(OLD),$(TARGET)/previous)" --new="$(BIN_DIR)" $(TESTS)

test-install: $(BUILD) ## Tests the packages, Ansible and cloud-init in systemd containers (needs root); pytest flags in TESTS
	BIN="$(BIN_DIR)" .ci/test-install $(TESTS)

test-dist: ## Tests the result of `make dist` under QEMU, on glibc 2.28 and on Debian 11 (needs root); pytest flags in TESTS
	.ci/test-dist $(TESTS)

torture: ## Tests data integrity under kills, power cuts and disk faults (needs root)
	@.ci/torture

faults: ## Runs the process and network fault injection tests (needs root)
	$(NEXTEST) -p quorate-tests --test failures --test-threads 1 -E 'test(/^faults::/)'

drill: $(BUILD) ## Runs the lab's `causes`: breaks a real stack and checks that the causes are named (needs root); flags in DRILL
	python3 -m tests.lab --bin "$(BIN_DIR)" causes $(DRILL)

lab: $(BUILD) ## Breaks real clusters and checks quorum and safe stops against a writing client (needs root); flags in LAB
	.ci/services.d/install-lab
	python3 -m tests.lab --bin "$(BIN_DIR)" $(LAB)
endif

# pipefail makes the exit status that of the tests, not of grep.
promqltest: SHELL := bash
promqltest: .SHELLFLAGS := -o pipefail -c
promqltest: ## Runs Prometheus' PromQL test scripts in QUORATE_TEST_PROMQL, and prints failures and totals
	@command -v cargo > /dev/null || { echo "cargo is not on PATH: install Rust" >&2; exit 2; }
	@test -f "$(QUORATE_TEST_PROMQL)/functions.test" || { echo "set QUORATE_TEST_PROMQL to Prometheus' test scripts: see docs/development/testing.md" >&2; exit 2; }
	@QUORATE_TEST_PROMQL="$(abspath $(QUORATE_TEST_PROMQL))" $(CARGO_TEST) test --quiet --locked --workspace --test in_process reports_totals_of_all_scripts -- --ignored --nocapture \
		| grep -E '^(promqltest:|[a-z_]+\.test:[0-9]+: )'

bench: build ## Runs the benchmarks and writes target/bench/results.json; flags in BENCH
	$(CARGO_RELEASE) build $(RELEASE) -p quorate-tests --bin bench
	$(TARGET)/release/bench $(BENCH)

fuzz: ## Fuzzes every decoder for 10 minutes in total; flags in FUZZ, such as --seconds 3600
	cargo run --locked -p quorate-tests --bin fuzz -- $(FUZZ)

swarm: ## Runs virtual agents against a running aggregator; flags in SWARM, such as --help
	$(CARGO_RELEASE) build $(RELEASE) -p quorate-tests --bin swarm
	$(TARGET)/release/swarm $(SWARM)

tidy: ## Runs the repository checks (statements, sizes, dependencies, generated docs)
	$(NEXTEST) -p quorate-tests --test tidy

documents: ## Generates the reference pages, deploy/config, the OpenAPI document and the list of public Rust items
	QUORATE_WRITE_DOCUMENTS=1 $(NEXTEST) -p quorate-tests --test tidy generated_files_are_up_to_date

lint: web ## Runs only clippy, tsc and eslint
	cd $(WEB) && npm run --silent check
	cargo clippy --locked --workspace --all-targets -- -D warnings

fmt: ## Formats the code
	cargo fmt --all

clean: ## Removes build output and the fetched servers
	$(if $(wildcard $(TARGET)/services/root),$(if $(filter 0,$(shell id -u)),,sudo) rm -rf --one-file-system "$(TARGET)/services")
	cargo clean
	rm -rf $(WEB)/dist $(WEB)/node_modules
