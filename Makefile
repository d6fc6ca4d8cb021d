# Build, test and release targets. `make help` lists them.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
.PHONY: help figures app contracts demo build one compat rustdoc docs record-chains check-rust check-scripts check-builds run-bench test test-all test-real test-deploy s3-conformance quick check fix audit bench bench-chain soak vectors fuzz dist tools test-tools sdk-tools deploy-tools peers codecs program tool-cache nextest test-rest last-release

export CARGO ?= cargo
# These crates enable features for tests in the others.
UNRELEASED := wmall-tests wmall-fuzz wmall-benches wmall-rbft-sim wmall-codegen
RELEASED := --workspace $(addprefix --exclude ,$(UNRELEASED))
TARGET  := $(abspath $(or $(CARGO_TARGET_DIR),target))
BIN     := $(TARGET)/debug/wmall
# The build that `make dist` packages: default, ledger or store.
BUILD   ?= default
FEATURES_default := --features business
FEATURES_ledger  := --no-default-features --features ledger
FEATURES_store   := --no-default-features
# The store's benchmarks run the ordinary build of the store. The others enable the hooks for fault injection, so their
# build stays out of target/release. BENCH_PROFILE=profiling adds symbols.
BENCH   ?= small
BENCH_PROFILE ?= release
IS_STORE_BENCH = $(wildcard benches/src/store/$(BENCH).rs)
BENCH_TARGET = $(TARGET)$(if $(IS_STORE_BENCH),,/bench)
BENCH_BIN    = $(BENCH_TARGET)/$(BENCH_PROFILE)/wmall
NEXTEST := 0.9.143
DENY    := 0.20.2
HELM    := 4.2.0
KUBE    := 1.34
GARAGE  := 2.2.0
MINIO   := 2025.01.20
S3_CLIENTS := awscli=2.36 s3cmd=2.4 nginx=1.31 minio-client=2025.05
# The oldest Firefox that the web application supports.
FIREFOX := firefox=115 geckodriver=0.35
PEERS   := $(if $(filter gateway publish wan,$(BENCH)),peers)
# Benchmarks run on a network with an MTU of 1500, except those that need no network or bring their own.
ISOLATED := $(if $(filter planner consensus state wan,$(BENCH)),,./benches/isolated.sh)
# Prebuilt tools, which all checkouts share. Tests find them through the link target/tools.
TOOLS   := $(or $(CARGO_HOME),$(HOME)/.cargo)/wmall/tools
# Directory of input files for `make test-real`.
DATA    ?=
# invoices.csv of the Online Retail data set. If it exists, `make test-real` imports it, and replays the first month of
# the files next to it in the mall. `make soak` replays the year. See tests/README.md.
INVOICES ?= $(if $(DATA),$(wildcard $(DATA)/../retail/invoices.csv))
export WMALL_DATA = $(abspath $(DATA))
export WMALL_INVOICES = $(abspath $(INVOICES))
# The last release.
LAST    := 20841479
# An earlier release and its binary, for `make bench BENCH=older`.
OLD     ?= $(LAST)
OLD_BIN ?= $$(PROFILE=release ./tests/older.sh $(OLD))/wmall
HAS_NEXTEST = $(shell $(CARGO) nextest show-config version >/dev/null 2>&1 && echo yes)
# WMALL_LANES is the number of busy tests at once, each of which takes two of nextest's threads.
RUN      = $(CARGO) nextest run $(if $(WMALL_LANES),-j$$((2 * $(WMALL_LANES))))
SOAK     = $(RUN) --profile soak --run-ignored all
# The nextest profile of `test-all` and `one`. TIERS=real adds that tier, and TIERS=soak adds both.
SUITE   ?= $(if $(findstring soak,$(TIERS)),soak,$(if $(findstring real,$(TIERS)),ci,all))
# Iteration counts and first seed for `make soak`.
ROUNDS  ?= 200
CUTS    ?= 2000
HISTORIES ?= 500000
LEDGERS ?= 35000
LIFECYCLES ?= 180
MESSAGES ?= 3000000
SEEDS   ?= 20000
FROM    ?= 0
# Options of the store's model, for `make soak-store`.
MODEL   ?= --minutes 60

help: ## List the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 12

demo: program ## Start a local cluster, upload files, kill a node, then download and verify them
	$(BIN) devnet demo $(FILES)

program: tools # Build wmall with the features of the tests, so that both share their dependencies
	$(CARGO) build --bin wmall

build: tools # Build wmall and all tests
	$(CARGO) test --no-run

# Only a documentation test has a file in its name. `--doc` would also search the crates that have `doctest = false`.
DOCTESTS = $(CARGO) test --quiet -- .rs | grep -vE '^$$|^running 0|ok\. 0 passed'

test: tools ## Run the unit tests and one journey per area (no root needed)
	$(if $(HAS_NEXTEST),$(RUN) --status-level slow && $(DOCTESTS),$(CARGO) test)

# The pattern passes through the environment, so that neither make nor the shell expands it.
unexport T
one: export PATTERN := $(value T)
one: nextest ## Run the tests whose names match a regular expression: make one T=PATTERN [TIERS=real,soak]
	@test -n "$$PATTERN" || { echo "T is not set; usage: make one T=PATTERN" >&2; exit 2; }
	$(RUN) --profile $(SUITE) --run-ignored all -E "test(/$$PATTERN/)"

test-all: test test-rest ## Run `make test`, then the other scenarios, some of which need external programs or root

last-release: # Build the last release, whose clients and nodes some tests run
	./tests/older.sh $(LAST)

test-rest: test-tools last-release # The second half of `test-all`
	$(RUN) --profile $(SUITE) --run-ignored only
	@python3 -B tests/ci/skipped.py target/nextest/$(SUITE)/junit.xml

test-real: tools nextest $(if $(INVOICES),sdk-tools) ## Upload, download and verify your own files: make test-real DATA=directory
	@test -n "$(DATA)" || { echo "DATA is not set; usage: make test-real DATA=directory" >&2; exit 2; }
	$(RUN) --profile real --run-ignored only

test-deploy: deploy-tools program ## Test the Debian package, containers, Helm chart and scripts (needs root)
	@# Reuses the test binary. `make dist` builds the release binary.
	PATH="$(TOOLS)/helm/bin:$(TOOLS)/kube/bin:$(TOOLS)/hadolint/bin:$$PATH" ./deploy/test.sh $(BIN)

s3-conformance: program ## Run a checkout of ceph/s3-tests against a gateway: make s3-conformance S3TESTS=directory
	@test -f "$(S3TESTS)/pytest.ini" || { echo "usage: make s3-conformance S3TESTS=checkout-of-ceph/s3-tests" >&2; exit 2; }
	python3 -m venv $(TOOLS)/s3-tests
	$(TOOLS)/s3-tests/bin/pip install -q -r "$(S3TESTS)/requirements.txt" -c tests/s3/requirements.txt pytest-timeout minio==7.2.20
	PATH="$(TOOLS)/s3-tests/bin:$$PATH" ./tests/s3/conformance.sh $(or $(SERVER),$(BIN)) "$(S3TESTS)" target/s3-conformance

quick: tools ## Run the fast tests, without cluster tests or simulation
	$(CARGO) test --lib --bins --test repository

check: check-rust check-scripts compat check-builds ## Check formatting, lints, types, rustdoc, the public API and the smaller builds without changing files

# Clippy replaces the wrapper of .cargo/config.toml. An argument with this checkout's path keeps it from reusing the
# results of another checkout.
LINTS = -Dwarnings --remap-path-prefix=$(CURDIR)=.
FUZZERS := --features wmall-fuzz/targets

check-rust:
	$(CARGO) fmt --all --check
	$(CARGO) clippy --all-targets $(FUZZERS) -- $(LINTS)
	@# The links of the crates that `rustdoc` leaves out. With the variables of `cargo clippy`, rustdoc reuses its work.
	RUSTC_WORKSPACE_WRAPPER=$$(rustc --print sysroot)/bin/clippy-driver CLIPPY_ARGS=$$(printf %s__CLIPPY_HACKERY__ $(LINTS)) \
	  RUSTDOCFLAGS="-D warnings" $(CARGO) doc --no-deps $(FUZZERS) -p wmall-cli $(addprefix -p ,$(UNRELEASED))
	$(CARGO) build --bin wmall-codegen
	$(TARGET)/debug/wmall-codegen --check

# Cargo has no option that turns the warnings of `cargo check` into errors.
DENY_WARNINGS = --color never 2>&1 | awk '{ print } /^warning: .* generated / { found = 1 } END { exit found }'

check-builds: # Check the smaller builds, each with exactly the features that its dependencies get in `cargo install`
	$(CARGO) check -p wmall-cli $(FEATURES_ledger) $(DENY_WARNINGS)
	$(CARGO) check -p wmall-cli -p wmall-benches $(FEATURES_store) $(DENY_WARNINGS)

check-scripts: sdk-tools
	$(TOOLS)/python/bin/ruff check --no-cache tests/model tests/s3 tests/sdk tests/retail tests/ci tests/compat tests/releases \
	  tests/vectors/protocol_5.py tests/vectors/snapshot.py client/python
	cd client/python && $(TOOLS)/python/bin/mypy --cache-dir $(TARGET)/mypy src examples ../../tests/ci ../../tests/compat
	client/js/node_modules/.bin/tsc --noEmit -p client/js
	client/js/node_modules/.bin/tsc -p client/web/app
	python3 -B tests/ci/translations.py
	client/web/app/build.sh target/app
	@for file in target/app/*; do cmp -s $$file client/web/explorer/assets/app/$${file##*/} || { echo "$${file##*/} is out of date; run \`make app\`" >&2; exit 1; }; done
	client/js/node_modules/.bin/eslint -c client/js/eslint.config.js client/js client/web/app tests/sdk tests/compat tests/releases tests/browser/*.mjs client/contracts
	client/js/node_modules/.bin/tsc -p client/contracts
	node client/contracts/build.mjs target/contracts
	@diff -r target/contracts client/contracts/build || { echo "the compiled contracts are out of date; run \`make contracts\`" >&2; exit 1; }

rustdoc: # Check the code without the features for tests. Rustdoc reuses that work, checks its links, and writes JSON.
	$(CARGO) check $(RELEASED) $(DENY_WARNINGS)
	rm -f $(TARGET)/doc/*.json
	RUSTDOC=$(CURDIR)/tests/compat/rustdoc.sh RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(RELEASED) --lib --no-deps --quiet

compat: rustdoc ## Compare the public Rust API with the releases
	python3 -B tests/compat/api.py $(TARGET)/doc tests/releases/v*

docs: program tool-cache ## Build the manual's two books in target/book, and check their links
	python3 -B tests/ci/figures.py --check
	./docs/build.sh $(BIN)

RUNTIME_TESTS = $(CARGO) test -p wmall-chain-runtime --lib --
record-chains: ## Record the ledger's test chains under an unreleased protocol: make record-chains PROTOCOL=6
	@test -n "$(PROTOCOL)" || { echo "PROTOCOL is not set; usage: make record-chains PROTOCOL=6" >&2; exit 2; }
	rm -rf target/recordings
	@# Tests that expect another protocol fail here. Their chains are recorded up to that point.
	for first in $$(($(PROTOCOL) - 1)) $(PROTOCOL); do \
	  WMALL_RECORD=$$first WMALL_LEDGERS=30 WMALL_LIFECYCLES=1 PROPTEST_MAX_SHRINK_ITERS=0 PROPTEST_DISABLE_FAILURE_PERSISTENCE=1 \
	    $(RUNTIME_TESTS) --skip recorded:: --skip golden:: >/dev/null || true; \
	done; \
	WMALL_PROTOCOL=$(PROTOCOL) $(RUNTIME_TESTS) --ignored manual_select_recordings && $(RUNTIME_TESTS) recorded::

fix: ## Apply automatic lint and formatting fixes
	$(CARGO) clippy --all-targets $(FUZZERS) --fix --allow-dirty
	$(CARGO) fmt --all

codecs: ## Generate the codecs of the Python and TypeScript SDKs from the Rust types
	$(CARGO) build --bin wmall-codegen
	$(TARGET)/debug/wmall-codegen

figures: ## Generate the figures in the tables of limits and settings from the source
	python3 -B tests/ci/figures.py

app: sdk-tools ## Bundle the web application into the explorer's assets
	client/web/app/build.sh client/web/explorer/assets/app

contracts: sdk-tools ## Compile the example contracts and the Solidity contracts
	node client/contracts/build.mjs client/contracts/build

audit: ## Check the licences, sources and bans of all dependencies
	@command -v cargo-deny >/dev/null || $(call pip,cargo-deny,tests/tools.txt,--no-deps --require-hashes) \
	  || $(CARGO) install --locked cargo-deny@$(DENY)
	$(CARGO) fetch --locked
	PATH="$$PATH:$(TOOLS)/cargo-deny/bin" $(CARGO) deny --offline check bans licenses sources

bench: tools ## Run a benchmark and its baseline: make bench BENCH=NAME; docs/benchmarks.md has the names and results
	$(CARGO) build --profile $(BENCH_PROFILE) -p wmall-cli -p wmall-benches $(if $(IS_STORE_BENCH),$(FEATURES_store)) --target-dir $(BENCH_TARGET)
	$(MAKE) run-bench

run-bench: $(PEERS) # Run a benchmark that is already built
	PATH="$(TOOLS)/peers/bin:$$PATH" WMALL_BIN=$(BENCH_BIN) $(if $(filter older,$(BENCH)),WMALL_OLD_BIN=$(OLD_BIN)) \
	  $(if $(filter token,$(BENCH)),SOFTHSM2_CONF=$(TARGET)/softhsm/softhsm.conf CREDENTIALS_DIRECTORY=$(TARGET)/softhsm) \
	  $(ISOLATED) $(BENCH_BIN)-benches $(BENCH)

bench-chain: ## Run all ledger benchmarks at all sizes (over an hour, 11 GiB of memory)
	for name in ledger token accounts currencies consensus state snapshots; do $(MAKE) bench BENCH=$$name; done
	for name in state snapshots; do WMALL_LEAVES=10000000 $(MAKE) bench BENCH=$$name; done
	WMALL_VALIDATORS=7 WMALL_TRANSACTIONS=20000 $(MAKE) bench BENCH=ledger
	WMALL_VALIDATORS=21 WMALL_TRANSACTIONS=14000 $(MAKE) bench BENCH=ledger

peers: # Install the stores that the benchmarks compare with. One that fails to install is reported as missing.
	-$(call conda,peers,garage=$(GARAGE) minio-server=$(MINIO))
	$(if $(filter gateway,$(BENCH)),@$(NEED); need curl curl; need ceph-mon ceph-mon; need ceph-osd ceph-osd; need radosgw radosgw)
	$(if $(filter publish,$(BENCH)),@$(NEED); need curl curl; need ldb rocksdb-tools; need restic restic; need rclone rclone; need zstd zstd)

vectors: ## Check the test vectors of the format specifications with an independent implementation
	@$(call pip,vectors,tests/vectors/requirements.txt)
	for name in receipts consensus ledger protocol_5 snapshot; do PYTHONPATH=$(TOOLS)/vectors python3 -B tests/vectors/$$name.py; done

SOAKS := $(addprefix soak-,tests ipv6 power linearizable kills store ledger models retail seeds release builds benches)
.PHONY: $(SOAKS)
soak: vectors $(SOAKS) ## Run the long tests and cluster test variants; tests/README.md has the pieces
$(SOAKS): test-tools

soak-tests:
	WMALL_ROUNDS=$(ROUNDS) $(SOAK) soak_ cluster_crashes:: random_incidents after_each_partition
soak-ipv6:
	WMALL_DEVNET_IP=::1 $(RUN) --profile all --run-ignored all --test cluster
soak-power:
	WMALL_CUTS=$(CUTS) $(SOAK) power_loss::acknowledged_records
soak-linearizable:
	WMALL_RUNS=$(ROUNDS) $(SOAK) linearizability::
soak-kills:
	WMALL_KILLS=$(ROUNDS) $(SOAK) chain::acknowledged
soak-store: program
	PATH="$(TOOLS)/minio/bin:$$PATH" python3 -B tests/model/run.py $(BIN) --older $$(./tests/older.sh $(LAST))/wmall --logs target/model $(MODEL)
soak-ledger:
	WMALL_LIFECYCLES=$(LIFECYCLES) WMALL_FROM=$(FROM) $(SOAK) money_stays_safe
soak-models:
	WMALL_HISTORIES=$(HISTORIES) WMALL_ROUNDS=$(ROUNDS) WMALL_LEDGERS=$(LEDGERS) WMALL_MESSAGES=$(MESSAGES) \
	  $(SOAK) -E 'package(/^wmall-(state|chain|chain-runtime)$$/) - test(soak_) - test(lifecycle::) | test(/replica_survives_arbitrary/)'
soak-retail:
	WMALL_UNTIL=2012 $(SOAK) chain::retail::
soak-seeds:
	rm -f target/soak.txt
	WMALL_SEEDS=$(SEEDS) WMALL_FROM=$(FROM) WMALL_SUMMARY=$(CURDIR)/target/soak.txt $(SOAK) no_seed_violates
	cat target/soak.txt
soak-release: export PATTERN := $(value T)
soak-release: program
	./tests/releases/scenarios.sh $(LAST) $(BIN) "$$PATTERN"
soak-builds:
	@# Without `-p`, the dependencies keep the features of the tests, and are not compiled again.
	$(CARGO) build --bin wmall --no-default-features --target-dir $(TARGET)/store
	$(CARGO) build --bin wmall --no-default-features --features wmall-cli/ledger --target-dir $(TARGET)/ledger
	./tests/builds.sh $(TARGET)/store/debug/wmall $(TARGET)/ledger/debug/wmall
soak-benches:
	$(CARGO) build --bin wmall --bin wmall-benches
	for name in $$($(BIN)-benches --list); do \
	  WMALL_TINY=1 $(MAKE) run-bench BENCH=$$name BENCH_BIN=$(BIN) OLD_BIN=$$(./tests/older.sh $(LAST))/wmall; done

dist: tools ## Build a tarball, Debian packages, SBOM and checksums in target/dist/out: make dist [BUILD=store|ledger]
	$(CARGO) build --locked --profile dist -p wmall-cli $(or $(FEATURES_$(BUILD)),$(error BUILD must be default, ledger or store))
	./deploy/dist.sh $(CURDIR)/target/dist/wmall $(CURDIR)/target/dist/out

fuzz: ## Run each fuzz target for a minute, or for SECONDS=n
	@command -v cargo-fuzz >/dev/null || $(CARGO) install --locked cargo-fuzz
	./tests/fuzz/run.sh $(or $(SECONDS),60)

# Installs a missing tool with apt-get when run as root, and fails otherwise.
define NEED
need() { \
  command -v $$1 >/dev/null && return; \
  if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
    apt-get update -qq && apt-get install -y -qq --no-install-recommends $$2; \
  else echo "$$1 is missing; on Debian: apt-get install $$2" >&2; exit 1; fi; \
}
endef

# Installs packages from conda-forge, unless the cache has these versions: $(call conda,DIRECTORY,PACKAGES)
conda = { grep -qsxF '$2' $(TOOLS)/$1/packages || { rm -rf $(TOOLS)/$1 \
  && micromamba create -y -q -p $(TOOLS)/$1 -c conda-forge $2 && echo '$2' >$(TOOLS)/$1/packages; }; }
# Likewise for Python packages: $(call pip,DIRECTORY,REQUIREMENTS,OPTIONS)
pip = { cmp -s $2 $(TOOLS)/$1/requirements.txt || { rm -rf $(TOOLS)/$1 \
  && python3 -m pip install -q --only-binary :all: $3 --target $(TOOLS)/$1 -r $2 && cp $2 $(TOOLS)/$1/requirements.txt; }; }

tool-cache: # Link the shared tools into this checkout
	@mkdir -p $(TOOLS) target
	@test target/tools -ef $(TOOLS) || { rm -rf target/tools && ln -s $(TOOLS) target/tools; }

nextest: # Install the test runner
	@$(if $(HAS_NEXTEST),true,$(CARGO) install --locked cargo-nextest@$(NEXTEST))

tools: # Install the build tools
	@$(NEED); need gcc build-essential; need make build-essential
	@command -v $(CARGO) >/dev/null || { echo "cargo is missing; see rust-toolchain.toml" >&2; exit 1; }
	@grep -qw avx2 /proc/cpuinfo || echo "note: this CPU lacks AVX2, so Reed-Solomon coding will be slow" >&2

sdk-tools: tool-cache # Install what builds and checks the SDKs and the contracts
	@$(NEED); need node nodejs; need npm npm
	@cmp -s tests/sdk/requirements.txt $(TOOLS)/python/requirements.txt || { python3 -m venv $(TOOLS)/python \
	  && $(TOOLS)/python/bin/pip install -q -r tests/sdk/requirements.txt && cp tests/sdk/requirements.txt $(TOOLS)/python/; }
	@for project in client/js client/web/app client/contracts; do \
	  (cd $$project && { test node_modules -nt package-lock.json || npm ci --prefer-offline --silent --no-audit --no-fund; }); done

test-tools: tools nextest sdk-tools ## Install the additional tools for `test-all` and `soak`
	@$(NEED); need promtool prometheus; need amtool prometheus-alertmanager; \
	need systemd-analyze systemd; need chromium-headless-shell chromium-headless-shell; need curl curl; need openssl openssl; \
	need rclone rclone; need restic restic; need aria2c aria2; need softhsm2-util softhsm2; need ldb rocksdb-tools; \
	if [ "$$(id -u)" = 0 ]; then need mount mount; need mkfs.ext4 e2fsprogs; need ip iproute2; need faketime faketime; fi
	@cmp -s tests/s3/requirements.txt $(TOOLS)/s3/requirements.txt || { python3 -m venv $(TOOLS)/s3 \
	  && $(TOOLS)/s3/bin/pip install -q -r tests/s3/requirements.txt && cp tests/s3/requirements.txt $(TOOLS)/s3/; }
	@$(call pip,engines,tests/model/requirements.txt)
	-@command -v minio >/dev/null || $(call conda,minio,minio-server=$(MINIO))
	@$(call conda,s3-clients,$(S3_CLIENTS))
	@$(NEED); need gtk-launch libgtk-3-bin; need dbus-binding-tool "libdbus-glib-1-dev-bin libdbus-glib-1-2 libasound2 libxtst6 libx11-xcb1"
	@$(call conda,firefox,$(FIREFOX))
	@mkdir -p $(TOOLS)/browser && cd $(TOOLS)/browser \
	  && { cmp -s $(CURDIR)/tests/browser/package-lock.json package-lock.json && test -d node_modules \
	  || { cp $(CURDIR)/tests/browser/package*.json . && npm ci --prefer-offline --silent --no-audit --no-fund; }; }

deploy-tools: tools tool-cache # Install the additional tools for `test-deploy`
	@test "$$(id -u)" = 0 || { echo "test-deploy needs root, because it installs the package in a Debian chroot" >&2; exit 1; }
	@$(NEED); need shellcheck shellcheck; need lintian lintian; need debootstrap debootstrap; need lsof lsof; \
	need curl curl; need promtool prometheus; need setpriv util-linux; need openssl openssl; \
	need podman "podman netavark aardvark-dns"; need runc runc; need iptables iptables; need docker-compose docker-compose; \
	need ansible-playbook ansible-core
	@command -v helm >/dev/null || $(call conda,helm,kubernetes-helm=$(HELM)) \
	  || { echo "helm is missing; see https://helm.sh/docs/intro/install" >&2; exit 1; }
	@command -v kube-apiserver >/dev/null || $(call conda,kube,kubernetes-server=$(KUBE) kubernetes-client=$(KUBE) etcd) \
	  || { echo "kube-apiserver is missing; see https://kubernetes.io/releases/download" >&2; exit 1; }
	@command -v hadolint >/dev/null || $(call pip,hadolint,deploy/tools.txt,--no-deps --require-hashes) \
	  || { echo "hadolint is missing; see https://github.com/hadolint/hadolint" >&2; exit 1; }
