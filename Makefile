# make prints the targets; the comment after ## is the help text.
.DEFAULT_GOAL := help

GO      ?= go
BIN     := bin
# How long `make fuzz` runs each fuzz target.
FUZZTIME ?= 30s
# make sim SEED=7 replays one world, SEEDS=1..50 a range.
NODES ?= 50
SEEDS ?= $(if $(SEED),$(SEED),1..1000)
# make test T=Failover runs the process tests whose names match.
T ?= .

# Tests that need a client library are in the module test/, so that importing Skein does not raise a
# program's version of that library. Those in LIBRARY_TESTS start no processes, and run with the unit tests.
LIBRARY_TESTS := ./embedded ./migrate ./skeintest
MODULES := . $(patsubst %/go.mod,%,$(wildcard test/go.mod test/*/go.mod))

.PHONY: help
help: ## print the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-12s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: up
up: build ## start a cluster of 3 primaries and 3 replicas on ports 7000-7005; Ctrl-C stops it
	@$(BIN)/skein up $(ARGS)

.PHONY: build
build: ## compile bin/skein, with a link by the name skein-server
	@mkdir -p $(BIN)
	CGO_ENABLED=0 $(GO) build -trimpath -o $(BIN)/skein ./cmd/skein
	@ln -sf skein $(BIN)/skein-server

.PHONY: test
test: tools lint build unit e2e apps-smoke clients page sim-smoke ## what every commit passes: lint, unit and process tests, the fuzz corpora, seeded simulations
	@echo "make test: ok"

.PHONY: lint
lint: ## gofmt, go vet and staticcheck, in every module
	@out=$$(gofmt -l *.go cmd internal skeintest test); if [ -n "$$out" ]; then echo "gofmt: not formatted:"; echo "$$out"; exit 1; fi
	@for m in $(MODULES); do echo "vet and staticcheck: $$m"; \
		(cd $$m && $(GO) vet -pgo=off ./... && GO=$(GO) $(CURDIR)/scripts/staticcheck.sh ./...) || exit 1; done

.PHONY: tools
tools: # redis-server, redis-cli and redis-benchmark, which the tests drive and compare with
	@scripts/tools.sh

.PHONY: unit
unit:
	$(GO) test -pgo=off ./...
	$(GO) test -C test -pgo=off $(LIBRARY_TESTS)

.PHONY: e2e
e2e: build
	SKEIN_BIN=$(CURDIR)/$(BIN)/skein $(GO) test -C test -count=1 -p 1 -parallel 4 -timeout 20m -run '$(T)' \
		$$($(GO) list -C test ./... | grep -vF $(patsubst .%,-e /test%,$(LIBRARY_TESTS)))

# A module of its own: the programs' libraries are not the server's.
APPS = cd test/apps && SKEIN_BIN=$(CURDIR)/$(BIN)/skein $(GO) test -count=1 -timeout 20m -run '$(T)'

.PHONY: apps
apps: build tools ## job queues, locks and limiters that use scripts, on Skein and redis-server; T=Node selects
	$(APPS) -v .

.PHONY: apps-smoke
apps-smoke: build
	$(APPS) -short .

.PHONY: clients
clients: ## clusters of package skeintest with the client libraries that its users have
	cd test/clients && $(GO) test -count=1 .

.PHONY: page
page: build tools ## the live page of a running cluster in headless Chromium
	cd test/page && SKEIN_BIN=$(CURDIR)/$(BIN)/skein $(GO) test -count=1 -timeout 10m .

# make mixed PEERS=dir takes valkey-server, 8 or 9, and redis-server 8 from there, and runs what fits the versions.
.PHONY: mixed
mixed: build tools ## Skein beside redis-server 7 and, from PEERS=dir, Valkey and Redis 8, in every way; T=name selects
	SKEIN_BIN=$(CURDIR)/$(BIN)/skein PEERS=$(if $(PEERS),$(abspath $(PEERS))) $(GO) test -C test -v -count=1 -timeout 60m -run '$(T)' ./mixed -long

# What starts goroutines or locks. Worlds of the simulator share nothing, and scripts run by package function.
SHARES = $$(grep -rlE --include=*.go --exclude=*_test.go '"sync(/atomic)?"|^\s*go ' internal | xargs -n1 dirname | sort -u | grep -vE 'base/lua$$|cluster/sim$$' | sed 's|^|./|')
# Process tests of tools, files and times, which run nothing at once that others do not, and one of
# a small container, for which the race detector needs too much memory.
UNSHARED = ContainerIsFull|CreateByRedisCLI|ClusterTool|ClusterCommand|CLI|Boards|Sentinel|RestartOfAll|AOFExchange|ExchangeFiles|FunctionsAreKept|PartialSyncAfterRestart|TestLoading|FailoverTime|ReplicaThatCannotKeepUp|ActiveExpiryUnderLoad|MemoryPerKey

.PHONY: race
race: tools ## what runs at the same time, in its short form under the race detector, the servers too
	CGO_ENABLED=1 $(GO) test -race -short -timeout 15m . ./skeintest $(SHARES)
	CGO_ENABLED=1 $(GO) test -C test -race -short -timeout 15m $(LIBRARY_TESTS)
	CGO_ENABLED=1 $(GO) test -C test -race -short -count=1 -p 1 -parallel 4 -skip '$(UNSHARED)' -timeout 30m ./e2e
	@echo "make race: ok"

.PHONY: fuzz
fuzz: ## search for new failing inputs: every fuzz target for FUZZTIME (30s)
	@scripts/fuzz.sh $(FUZZTIME)

.PHONY: aof-kill
aof-kill: build ## kill -9 under load with an append-only file, ROUNDS (200) times with each policy
	ROUNDS=$(or $(ROUNDS),200) SKEIN_BIN=$(CURDIR)/$(BIN)/skein $(GO) test -C test -count=1 -timeout 60m -run 'AOFKill' -v ./e2e

.PHONY: handover
handover: build tools ## a node killed, stopped or cut off at each point of a slot's move, key by key and atomic, in every combination
	SLOTMOVE=all HANDOVER=all SKEIN_BIN=$(CURDIR)/$(BIN)/skein $(GO) test -C test -count=1 -timeout 60m -run 'SlotMoveInterrupted|HandoverFaults' -v ./e2e

# make fault SEED=7 replays a seed, SEEDS=1..1000 runs a range, SCHEDULE=name runs a scenario or a file.
FAULT_RUN = $(if $(SCHEDULE),-run FaultScenarios -schedule '$(if $(wildcard $(SCHEDULE)),$(abspath $(SCHEDULE)),$(SCHEDULE))',-run FaultSeeds -seeds $(SEEDS) -faults $(or $(FAULTS),all))

.PHONY: fault
fault: ## whole servers under faults in virtual time: SEEDS=1..1000, SEED=7 or SCHEDULE=name; FAULTS=crash,pause selects, LOG=1 prints the logs
	cd test/fault && $(GO) test -pgo=off -v -timeout 0 $(FAULT_RUN) $(if $(LOG),-log) $(if $(JOBS),-jobs $(JOBS)) $(if $(SHRINK),-shrink $(SHRINK))

.PHONY: sim
sim: build ## simulate clusters of NODES (50) with faults, SEEDS=1..1000 or SEED=7
	$(BIN)/skein sim --nodes $(NODES) --seeds $(SEEDS)

.PHONY: sim-long
sim-long: build ## the scenario of 1000 primaries too (half an hour, 20 GB), and a campaign with the faults of operators
	GOGC=40 SKEIN_LONG=1 $(GO) test -count=1 -timeout 2h -run Scenarios ./internal/cluster/sim
	$(BIN)/skein sim --nodes 9 --seeds 1..1000 --faults all

.PHONY: sim-report
sim-report: build ## measure simulated clusters of SIZES (10 to 2000 nodes: hours, and 20 GB at 2000), write docs/dev/sim-report.md and its plots
	$(BIN)/skein sim --report docs/dev $(if $(SIZES),--sizes $(SIZES))

.PHONY: sim-smoke
sim-smoke: build
	$(BIN)/skein sim --nodes 12 --seeds 1..24

.PHONY: bench
bench: ## Go benchmarks of all packages, briefly
	$(GO) test -run '^$$' -bench . -benchtime 200ms -timeout 30m ./...
	$(GO) test -C test -run '^$$' -bench . -benchtime 200ms -timeout 30m $(LIBRARY_TESTS)

.PHONY: bench-peer
bench-peer: build tools ## CPU per operation beside redis-server and the servers in PEERS; scripts/bench-peer.sh --help tells the options
	scripts/bench-peer.sh $(ARGS)

# Go's compiler reads cmd/skein/default.pgo. An old one does no harm; it only helps less. A profile names the
# binary's path, so that runs as a copy.
.PHONY: pgo
pgo: build tools ## make the profile that guides the compiler anew, from the rows of bench-peer
	d=$$(mktemp -d) && trap 'rm -r "$$d"' EXIT && cp $(BIN)/skein $$d && \
		SKEIN_CPU_PROFILE=$$d/cpu.prof PEERS= scripts/bench-peer.sh --skein $$d/skein --rounds 1 --keys 1000000 --requests 1000000 && \
		cp $$d/cpu.prof cmd/skein/default.pgo

.PHONY: bench-cores
bench-cores: build tools ## requests a second with all cores, beside the same; scripts/bench-cores.sh --help tells the options
	scripts/bench-cores.sh $(ARGS)

.PHONY: bench-memory
bench-memory: build tools ## bytes that a key or an element takes, beside the same; scripts/bench-memory.sh --help tells the options
	scripts/bench-memory.sh $(ARGS)

.PHONY: bench-tails
bench-tails: build tools ## the slowest GETs beside big work, beside the same; scripts/bench-tails.sh --help tells the options
	scripts/bench-tails.sh $(ARGS)

.PHONY: bench-growth
bench-growth: build tools ## how CPU time grows with the job, beside valkey-server; scripts/bench-growth.sh --help tells the options
	scripts/bench-growth.sh $(ARGS)

.PHONY: bench-tenfold
bench-tenfold: build tools ## the rows of bench-peer with ten times the keys, value size and members
	scripts/bench-tenfold.sh $(ARGS)

.PHONY: bench-save
bench-save: build tools ## memory and latency of writes during BGSAVE of 2 GB beside redis-server; scripts/bench-save.sh --help tells the options
	scripts/bench-save.sh $(ARGS)

.PHONY: bench-load
bench-load: build tools ## time to load 5 million keys at start beside redis-server; scripts/bench-load.sh --help tells the options
	scripts/bench-load.sh $(ARGS)

.PHONY: bench-sync
bench-sync: build ## a full sync of MB=2048 under full write load with default settings, LINK=20 for a link of 20 MB/s
	SKEIN_BIN=$(CURDIR)/$(BIN)/skein scripts/bench-sync.sh $(or $(MB),2048) $(or $(LINK),0)

.PHONY: bench-safe
bench-safe: build tools ## what cluster-safe-writes costs; scripts/bench-safe.sh --help tells the options
	scripts/bench-safe.sh $(ARGS)

.PHONY: bench-rebalance
bench-rebalance: build tools ## time to give a fourth primary its share of 2 GB beside redis-cli on redis-server; scripts/bench-rebalance.sh --help tells the options
	scripts/bench-rebalance.sh $(ARGS)

.PHONY: release
release: ## dist/: binaries for Linux and macOS, and their checksums; VERSION=1.2.3 names them, else the tag does
	@GO=$(GO) VERSION=$(VERSION) scripts/release.sh

.PHONY: deb
deb: ## dist/: a Debian package, for ARCH=amd64 or arm64; with VERSION as above, MAINTAINER="Name <address>"
	@GO=$(GO) VERSION=$(VERSION) ARCH=$(ARCH) MAINTAINER="$(MAINTAINER)" scripts/deb.sh

.PHONY: package-test
package-test: ## the packages in use: Debian with systemd, a container, a Helm chart; T=Debian selects
	@scripts/package-tools.sh
	cd test/package && PATH="$$PATH:$$HOME/.cache/skein-kubernetes/bin" $(GO) test -v -count=1 -timeout 45m -run '$(T)' .

.PHONY: clean
clean: ## remove what was built; cluster data in skein-data stays
	rm -rf $(BIN) dist
	find . -name '*.test' -o -name '*.prof' | xargs rm -f
