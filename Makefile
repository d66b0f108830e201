# make prints the targets. The comment after a target has its group, which must be one of HELP_GROUPS, and its help text.
.DEFAULT_GOAL := help

GO      ?= go
BIN     := bin
# How long `make fuzz` runs each fuzz target.
FUZZTIME ?= 30s
# make sim SEED=7 replays one simulation run, SEEDS=1..50 a range.
NODES ?= 50
SEEDS ?= $(if $(SEED),$(SEED),1..1000)
# make e2e T=Failover runs the process tests whose names match.
T ?= .

# Tests that need a client library are in the module test/, so that importing Skein does not raise a
# program's version of that library. Those in LIBRARY_TESTS start no processes.
LIBRARY_TESTS := ./embedded ./migrate ./skeintest
# The process tests of `make test`, which need no program but Skein.
QUICK_TESTS := ./lifecycle ./routes ./smoke
MODULES := . $(patsubst %/go.mod,%,$(wildcard test/go.mod test/*/go.mod test/bench/*/go.mod))

# The compiler is faster if it collects its garbage less often. Its output is the same.
COMPILE = GOGC=400 GOMEMLIMIT=1GiB $(GO)

HELP_GROUPS := Run Test 'Test one area' 'Test under faults' Measure Release

.PHONY: help
help: ## Run: print the targets
	@for group in $(HELP_GROUPS); do echo "$$group"; \
		awk -F ":.*## $$group: " '/^[a-z0-9-]+:/ && NF == 2 {printf "  make %-18s %s\n", $$1, $$2}' $(MAKEFILE_LIST); done

# `make up` runs the binary of the tests, so that it and `make test` compile everything once between them.
# Until `make build` makes the optimized binary, bin/skein is a link to that one.
.PHONY: up
up: test-bin ## Run: start a cluster of 3 primaries and 3 replicas on ports 7000-7005; Ctrl-C stops it
	@test -e $(BIN)/skein || { ln -sf test/skein $(BIN)/skein && ln -sf skein $(BIN)/skein-server; }
	@$(BIN)/test/skein up $(ARGS)

.PHONY: build
build: ## Run: compile the optimized bin/skein, with a link by the name skein-server
	@mkdir -p $(BIN)
	@test ! -L $(BIN)/skein || rm $(BIN)/skein
	@test -e $(BIN)/skein || echo "Compiling Skein. The first time, this takes two minutes or more on two cores."
	CGO_ENABLED=0 $(COMPILE) build -trimpath -o $(BIN)/skein ./cmd/skein
	@ln -sf skein $(BIN)/skein-server

# All tests and linters compile with the same settings, so each package is compiled once. The profile
# of `make build` would make the compiler repeat all of them. To compile faster, there is no debug
# information, and the largest libraries are not optimized.
TEST_TARGETS := test cover mutants sim-smoke smoke routes libraries later-go style lint unit test-bin race-bin e2e mixed-smoke guides harness fault-smoke apps apps-smoke clients page mixed race race-smoke cross arm64 compile compile-rest
TEST_GOFLAGS := $(GOFLAGS) -trimpath -pgo=off -gcflags=all=-dwarf=false \
	$(foreach owner,redis valkey-io chromedp aws,'-gcflags=github.com/$(owner)/...=-N -l -dwarf=false')
$(TEST_TARGETS): export GOFLAGS := $(TEST_GOFLAGS)
$(TEST_TARGETS): export CGO_ENABLED := 0

# Tests run in their short form. LONG=1 selects the full sizes, seed counts and rounds.
SHORT = $(if $(LONG),,-short)
export SKEIN_FULL := $(LONG)
TEST_BIN ?= $(CURDIR)/$(BIN)/test/skein
RACE_BIN := $(CURDIR)/$(BIN)/race/skein
PROCESS_TEST = SKEIN_BIN=$(TEST_BIN) $(GO) test -C $(1) -vet=off -count=1 -timeout 40m -run '$(T)'
# Many unit tests wait, so more of them run at once than two cores would allow by default.
UNIT_FLAGS = -vet=off $(SHORT) -p 4 -parallel 4 -timeout 40m $(UNCACHED)

.PHONY: check
check: lint unit ## Test: the quick check before a commit: lint, unit and dialogue tests
	@echo "make check: ok"

.PHONY: test test-all
test: compile test-bin ## Test: a few minutes: the unit tests and the main paths of a real cluster; needs only Go
	@$(GO) build -C test -o $(CURDIR)/$(BIN)/test/tally ./tally
	@echo "Running the tests. Those that compare with a program that is not installed are skipped."
	@$(BIN)/test/tally "$(GO) test $(UNIT_FLAGS) -json ./..." "$(call PROCESS_TEST,test) $(SHORT) -json $(QUICK_TESTS)"

# A cached result may have skipped a test whose program has been installed since.
test-all: UNCACHED = -count=1
test-all: tools test e2e libraries later-go mixed-smoke guides harness fault-smoke apps-smoke clients page sim-smoke lint
test-all: ## Test: all kinds of tests in their short form, and lint; as root, installs Redis and a browser
	@echo "make test-all: ok"

# The workflow nightly has a job for each of NIGHTLY_JOBS, because one would exceed GitHub's time limit.
# A step is a target. What follows a colon is a variable for it.
NIGHTLY_JOBS := tests search faults small-faults slow-faults peers
NIGHTLY_tests := lint cross unit later-go smoke routes sim-smoke bench-limits guides harness clients page apps mixed
NIGHTLY_search := race fuzz sim-nightly
NIGHTLY_faults := fault-smoke fault handover aof-kill package-test
NIGHTLY_small-faults := fault:FAULTS=all,small fault:FAULTS=one-machine mutants kernel
NIGHTLY_slow-faults := fault:FAULTS=one-replica fault:FAULTS=overload
NIGHTLY_peers := bench-grid upstream arm64
NIGHTLY := $(foreach job,$(NIGHTLY_JOBS),$(NIGHTLY_$(job)))

# Each step runs even if an earlier one has failed.
.PHONY: nightly nightly-jobs
nightly-jobs:
	@echo $(NIGHTLY_JOBS)
nightly: tools ## Test: hours: all tests in their long form, peers, fuzzers, simulator, faults, packages, the upstream suites; needs PEERS=dir
	@test -n "$(PEERS)" || { echo "make nightly needs PEERS=dir; scripts/peers.sh installs Valkey and Redis 8"; exit 2; }
	@$(MAKE) build; failed=; for step in $(NIGHTLY); do \
		echo "== make $$step ($$(date -u +%H:%M:%S))"; \
		$(MAKE) $$(echo $$step | tr : " ") LONG=1 PEERS=$(abspath $(PEERS)) TEST_BIN=$(CURDIR)/$(BIN)/skein || failed="$$failed $$step"; \
	done; echo "make nightly: $${failed:+failed:}$${failed:-ok}"; test -z "$$failed"

# Two modules are left to LONG=1, because they compile Helm, the Kubernetes client and Bleve.
LINTED = $(if $(LONG),$(MODULES),$(filter-out test/package test/bench/search,$(MODULES)))

.PHONY: lint
lint: style lint-workflows ## Test one area: style, workflows, gofmt, go vet and staticcheck; LONG=1 includes test/package and test/bench/search
	@out=$$(gofmt -l *.go cmd internal scripts skeintest test); if [ -n "$$out" ]; then echo "gofmt: not formatted:"; echo "$$out"; exit 1; fi
	@for m in $(LINTED); do echo "vet and staticcheck: $$m"; \
		(cd $$m && $(GO) vet ./... && GO=$(GO) $(CURDIR)/scripts/staticcheck.sh ./...) || exit 1; done

# Release 0.6.0. Its lines are exempt.
STYLE_BASE := 0062d0cda1b3eff2e520357a087c7a22666a7632

.PHONY: style lint-workflows lint-apps
style:
	@$(GO) run ./scripts/style $(STYLE_BASE)
lint-workflows:
	@$$($(GO) tool -C scripts/staticcheck -n actionlint) -shellcheck= -pyflakes= .github/workflows/*.yml
lint-apps:
	test/apps/install.sh check

.PHONY: tools
tools: # redis-server, redis-cli and redis-benchmark, which the tests drive and compare with
	@scripts/tools.sh

.PHONY: test-bin race-bin
test-bin:
	@test -e $(BIN)/test/skein || echo "Compiling Skein. With an empty build cache, this takes two minutes or more on two cores."
	$(COMPILE) build -o $(BIN)/test/skein ./cmd/skein
	@ln -sf skein $(BIN)/test/skein-server
race-bin:
	CGO_ENABLED=1 $(GO) build -race -o $(RACE_BIN) ./cmd/skein

.PHONY: unit libraries
unit: libraries
	$(GO) test $(UNIT_FLAGS) ./...
libraries: ## Test one area: the public Go packages, skein and skeintest
	$(GO) test -C test $(UNIT_FLAGS) $(LIBRARY_TESTS)

# The locks in the form that they have on a release of Go that nobody has checked.
.PHONY: later-go
later-go:
	$(GO) test $(UNIT_FLAGS) -tags skein_unchecked_go -run 'Global|Lock' ./internal/data/store

.PHONY: smoke
smoke: test-bin
	$(call PROCESS_TEST,test) $(SHORT) $(QUICK_TESTS)

.PHONY: routes
routes: test-bin ## Test one area: values of every type and size along each route, under drawn settings; LONG=1 and PEERS=dir do more
	PEERS=$(if $(PEERS),$(abspath $(PEERS))) $(call PROCESS_TEST,test) $(SHORT) -timeout 2h ./routes

# One folder runs at a time, so a test without t.Parallel has the machine to itself.
.PHONY: e2e
e2e: test-bin ## Test one area: tests with real processes; AREA=slots and T=Failover select, LONG=1 runs the long form
	$(call PROCESS_TEST,test) $(SHORT) -p 1 -parallel 6 ./e2e/$(or $(AREA),...)

.PHONY: mixed-smoke
mixed-smoke: test-bin
	$(call PROCESS_TEST,test) $(SHORT) -parallel 4 ./mixed

MANUAL_TESTS := ./alerts ./effects ./guides

.PHONY: guides
guides: test-bin ## Test one area: the commands and links in the manual, the alert rules, and the effects of directives
	$(call PROCESS_TEST,test) $(SHORT) -p 1 -parallel 4 $(MANUAL_TESTS)

# The rest of the module test/: the tests of the benchmarks and of the other tools for testing. A new package lands here.
.PHONY: harness
harness: test-bin
	$(call PROCESS_TEST,test) $(SHORT) -p 1 -parallel 4 \
		$$($(GO) list -C test ./... | grep -vF $(patsubst .%,-e /test%,$(LIBRARY_TESTS) $(QUICK_TESTS) $(MANUAL_TESTS) ./e2e ./mixed ./fault))

.PHONY: fault-smoke
fault-smoke: test-bin
	$(call PROCESS_TEST,test) $(SHORT) ./fault/...

.PHONY: apps
apps: test-bin tools ## Test one area: client libraries, job queues and locks, also through all kinds of outages; T=Node or T=Outages selects
	$(call PROCESS_TEST,test/apps) -v .

.PHONY: apps-smoke
apps-smoke: test-bin
	$(call PROCESS_TEST,test/apps) -short .

.PHONY: clients
clients: ## Test one area: clusters of package skeintest with the client libraries that its users have
	$(GO) test -C test/clients -vet=off -count=1 .

.PHONY: page
page: test-bin tools ## Test one area: the dashboard of a running cluster in headless Chromium
	$(call PROCESS_TEST,test/page) .

# make mixed PEERS=dir takes valkey-server, 8 or 9, redis-server 8.0 and redis-server-8.8 from there, and runs what fits the versions.
.PHONY: mixed
mixed: test-bin tools ## Test one area: Skein beside redis-server 7 and, from PEERS=dir, Valkey and Redis 8.0 and 8.8, in every way; T=name selects
	SKEIN_TIMED=$(LONG) PEERS=$(if $(PEERS),$(abspath $(PEERS))) $(call PROCESS_TEST,test) -v -timeout 2h ./mixed -long

SUITES ?= $(basename $(notdir $(wildcard test/upstream/expected/*.txt)))

.PHONY: upstream
upstream: build ## Test one area: the Tcl suites of Redis and Valkey against the expected failures; needs PEERS=dir; SUITES=redis-8.0.6 and T=unit/type select
	$(GO) run -C test ./upstream -skein $(CURDIR)/$(BIN)/skein -peers '$(if $(PEERS),$(abspath $(PEERS)))' -run '$(T)' $(ARGS) $(SUITES)

# The gate compiles for one system that differs in both kernel and processor, and LONG=1 for all.
.PHONY: cross
cross:
ifeq ($(LONG),)
	GOOS=darwin GOARCH=arm64 $(GO) build -gcflags='all=-N -l -dwarf=false' ./...
else
	for target in linux/arm64 darwin/amd64 darwin/arm64; do for m in . test; do \
		GOOS=$${target%/*} GOARCH=$${target#*/} $(GO) build -C $$m ./... || exit 1; done; done
endif

ARM64_TEST = SKEIN_FULL= GOARCH=arm64 $(GO) test -vet=off -short -timeout 40m -exec 'qemu-aarch64 -cpu neoverse-n1'

.PHONY: arm64
arm64: test-bin ## Test one area: under qemu-user: the dialogues, the vector code, and replication between amd64 and arm64
	@command -v qemu-aarch64 >/dev/null || { echo "make arm64 needs qemu-aarch64, from the package qemu-user"; exit 2; }
	GOARCH=arm64 $(COMPILE) build -o $(BIN)/arm64/skein ./cmd/skein
	$(ARM64_TEST) ./internal/base/bitvec ./internal/base/libm ./internal/types/str/hll ./internal/types/hnsw
	$(ARM64_TEST) -run '^TestDialogues$$' ./internal/types
	SKEIN_ARM64=$(CURDIR)/$(BIN)/arm64/skein $(call PROCESS_TEST,test) ./arch

# The gate's share of the race detector: the packages with the most locks, and servers under concurrent load.
RACE_PACKAGES := ./internal/command/engine ./internal/command/locking ./internal/command/effects ./internal/durable/repl/...
RACE_E2E := ^Test(Differential|NoCommandCrashesOrHangs|FailoverUnderWriters|SlotMigration|SafeSlotTravels|ScriptsAreAtomic|SharedUsers|Standalone)$$

.PHONY: race-smoke
race-smoke: race-bin tools
	CGO_ENABLED=1 $(GO) test -vet=off -race -short $(RACE_PACKAGES)
	SKEIN_BIN=$(RACE_BIN) $(GO) test -C test -vet=off -short -count=1 -p 1 -parallel 4 -run '$(RACE_E2E)' ./e2e/...

# What starts goroutines or locks. Runs of the simulator share nothing, and scripts run by package function.
SHARES = $$(grep -rlE --include=*.go --exclude=*_test.go '"sync(/atomic)?"|^\s*go ' internal | xargs -n1 dirname | sort -u | grep -vE 'base/lua$$|cluster/sim$$' | sed 's|^|./|')
# Process tests of tools, files and times, which run nothing at once that others do not, and one of
# a small container, for which the race detector needs too much memory.
UNSHARED = ContainerIsFull|CreateByRedisCLI|ClusterTool|ClusterCommand|CLI|Boards|Sentinel|RestartOfAll|AOFExchange|ExchangeFiles|FunctionsAreKept|PartialSyncAfterRestart|TestLoading|FailoverTime|ReplicaThatCannotKeepUp|ActiveExpiryUnderLoad|MemoryPerKey

.PHONY: race
race: race-bin tools ## Test one area: what runs at the same time, in its short form under the race detector, the servers too
	CGO_ENABLED=1 $(GO) test -race -short -timeout 15m . ./skeintest $(SHARES)
	CGO_ENABLED=1 $(GO) test -C test -race -short -timeout 15m $(LIBRARY_TESTS)
	SKEIN_BIN=$(RACE_BIN) CGO_ENABLED=1 $(GO) test -C test -race -short -count=1 -p 1 -parallel 4 -skip '$(UNSHARED)' -timeout 30m ./e2e/...
	@echo "make race: ok"

# These fill the build cache for `make test`, and for the steps of .ci/run after it.
.PHONY: compile compile-rest
compile:
	@echo "Compiling Skein (1 of 3). With an empty build cache, the three steps take a few minutes."
	@$(COMPILE) list -export ./... >/dev/null
	@echo "Compiling the unit tests (2 of 3)."
	@$(COMPILE) list -export -test ./... >/dev/null
	@echo "Compiling the cluster tests (3 of 3)."
	@$(COMPILE) list -C test -export -test $(QUICK_TESTS) >/dev/null
compile-rest:
	for m in test test/apps test/clients test/page; do $(GO) list -C $$m -export -test ./... >/dev/null || exit 1; done
	$(GO) test -C test -vet=off -count=1 -timeout 40m -run 'FaultScenarios/^$$' ./fault # only builds its binary
	CGO_ENABLED=1 $(GO) list -race -export -test ./cmd/skein $(RACE_PACKAGES) >/dev/null

.PHONY: fuzz
fuzz: ## Test one area: search for new failing inputs: every fuzz target for FUZZTIME (30s)
	@scripts/fuzz.sh $(FUZZTIME)

.PHONY: aof-kill
aof-kill: build ## Test under faults: kill -9 under load with an append-only file, ROUNDS (200) times with each policy
	ROUNDS=$(or $(ROUNDS),200) SKEIN_BIN=$(CURDIR)/$(BIN)/skein $(GO) test -C test -count=1 -timeout 60m -run 'AOFKill' -v ./e2e/storage

KERNEL ?= $(HOME)/.cache/skein-kernel

.PHONY: kernel
kernel: build ## Test under faults: a node under a memory limit that a real kernel enforces, in a virtual machine; T=BigValue selects
	scripts/kernel.sh $(KERNEL)
	KERNEL=$(abspath $(KERNEL)) GUEST='$(T)' SKEIN_BIN=$(CURDIR)/$(BIN)/skein CGO_ENABLED=0 $(GO) test -C test -count=1 -timeout 60m -run UnderQEMU -v ./kernel

.PHONY: soak
soak: build test/apps/node/node_modules ## Test under faults: the lifecycle test: every workload through every event, then all features at once and a check for leaks, each for TIME (1h; 0 skips them); T selects tests
	PEERS=$(if $(PEERS),$(abspath $(PEERS))) SKEIN_BIN=$(CURDIR)/$(BIN)/skein $(GO) test -C test -count=1 -timeout 0 -run '$(T)' -v ./lifecycle -soak $(or $(TIME),1h)

.PHONY: handover
handover: build tools ## Test under faults: a node killed, stopped or cut off at each point of a slot's move, key by key and atomic, in every combination
	SLOTMOVE=all HANDOVER=all SKEIN_BIN=$(CURDIR)/$(BIN)/skein $(GO) test -C test -count=1 -timeout 60m -run 'SlotMoveInterrupted|HandoverFaults' -v ./e2e/slots

# make fault SEED=7 replays a seed, SEEDS=1..1000 runs a range, SCHEDULE=name runs a scenario or a file.
FAULT_RUN = $(if $(SCHEDULE),-run FaultScenarios -schedule '$(if $(wildcard $(SCHEDULE)),$(abspath $(SCHEDULE)),$(SCHEDULE))',-run FaultSeeds -seeds $(SEEDS) -faults $(or $(FAULTS),all))

.PHONY: fault
fault: ## Test under faults: whole servers under faults in virtual time: SEEDS=1..1000, SEED=7 or SCHEDULE=name; FAULTS=crash,pause selects, as do all,small, one-machine, one-replica and overload; LOG=1 prints the logs
	cd test/fault && $(GO) test -pgo=off -v -timeout 0 $(FAULT_RUN) $(if $(LOG),-log) $(if $(JOBS),-jobs $(JOBS)) $(if $(SHRINK),-shrink $(SHRINK))

.PHONY: mutants
mutants: ## Test under faults: remove one safeguard at a time, and check that a test notices; T=name selects
	cd test/fault && $(GO) test -pgo=off -v -timeout 0 -run FaultMutants -mutants '$(or $(T),.)' $(if $(LOG),-log)

.PHONY: cover
cover: ## Measure: bin/cover: the code that no unit, process or fault test runs; KINDS="unit fault" and T=name select
	@GO=$(GO) T='$(T)' LIBRARY_TESTS='$(LIBRARY_TESTS)' PROCESS_TESTS='$(QUICK_TESTS) ./e2e/... ./mixed ./guides' \
		scripts/cover.sh $(CURDIR)/$(BIN)/cover $(or $(KINDS),unit process fault)

.PHONY: sim
sim: build ## Test under faults: simulate clusters of NODES (50) with faults, SEEDS=1..1000 or SEED=7
	$(BIN)/skein sim --nodes $(NODES) --seeds $(SEEDS)

.PHONY: sim-long
sim-long: build ## Test under faults: the scenario of 1000 primaries too (half an hour, 20 GB), and a campaign with the faults of operators
	GOGC=40 SKEIN_LONG=1 $(GO) test -count=1 -timeout 2h -run Scenarios ./internal/cluster/sim
	$(BIN)/skein sim --nodes 9 --seeds 1..1000 --faults all

.PHONY: sim-smoke
sim-smoke: test-bin
	$(TEST_BIN) sim --nodes 12 --seeds 1..24
	$(GO) test -vet=off -timeout 40m -run Campaigns ./internal/cluster/sim -later-seeds

.PHONY: sim-nightly
sim-nightly: build
	$(BIN)/skein sim --nodes 9 --seeds 1..10000 --faults all
	$(BIN)/skein sim --nodes 9 --seeds 1..10000 --faults all --safe
	$(BIN)/skein sim --nodes 50 --seeds 1..200
	$(BIN)/skein sim --nodes 3 --seeds 1..10000 --faults all --voters --safe
	$(BIN)/skein sim --nodes 4 --seeds 1..10000 --faults all --voters
	$(BIN)/skein sim --nodes 6 --seeds 1..10000 --voters --safe
	$(BIN)/skein sim --nodes 9 --seeds 1..2000 --zones
	$(BIN)/skein sim --nodes 9 --seeds 1..2000 --zones --safe

include mk/bench.mk mk/release.mk

.PHONY: clean
clean: ## Run: remove what was built; cluster data in skein-data stays
	rm -rf $(BIN) dist
	find . -name '*.test' -o -name '*.prof' | xargs rm -f
