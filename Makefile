# The commands of the project. `make demo` and `make test` are all that a newcomer needs.

SWIFT ?= swift
# Backtraces and profiles need lines. Types and variables would take long to write, and packages have neither.
LINES_ONLY = -debug-info-format none -Xswiftc -gline-tables-only
RELEASE = -c release $(LINES_ONLY)
# The optimiser spends a tenth of its time in malloc. This gives it huge pages and larger caches.
BUILD = GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=4000:glibc.malloc.top_pad=67108864 $(SWIFT) build
PRODUCT = $(CURDIR)/.build/release/gwnode
PRODUCT_IS_CURRENT = [ -x $(PRODUCT) ] && [ -z "$$(find Package.swift Sources -type f ! -name '.*' -newer $(PRODUCT))" ]
# The unoptimised build has a folder of its own, so that it is never installed, packaged or measured.
QUICK = .build-quick
UNOPTIMISED = -c release -debug-info-format none $(addprefix -Xswiftc ,-Onone -disable-cmo \
	-Xfrontend -disable-llvm-verify -Xfrontend -sil-verify-none)
# A changed line takes seconds to compile in a debug build, and minutes in a release build.
CHECK = $(CURDIR)/.build/debug/gwnodePackageTests.xctest --testing-library swift-testing
# Unlike `swift test`, the test binary takes no build lock, so several can run at a time.
TEST = $(CURDIR)/.build/release/gwnodePackageTests.xctest --testing-library swift-testing
PARTS = $(addprefix test-,units clusters Clients ACME Packaging networks API Docs Browser Recipes Examples faults Upgrade Released TLS Setup)
PACKAGES = .build/packages
PREFIX ?= /usr/local
BASE_PORT ?= 8080
FUZZ_SECONDS ?= 60
SEEDS ?= 1000000000
SECONDS ?= 600
SETUP = $(addprefix setup-,build check test lint package interop)

.PHONY: help deps $(SETUP) checkers build build-tests demo check test $(PARTS) lint fuzz sanitize soak \
	interop write-mutants mutated-sources mutants format docs/configuration.md deb dist image install clean

help:
	@echo "make demo     a three-node cluster on this machine, with sample backends (BASE_PORT=8080)"
	@echo "make check    the in-process tests in a debug build; run it after every edit"
	@echo "make test     every test that runs without root"
	@echo "make build    the gwnode binary, at .build/release/gwnode"
	@echo "make lint     formatting and repository rules"
	@echo "make fuzz     every parser under libFuzzer (FUZZ_SECONDS=60 per target)"
	@echo "make sanitize the in-process tests under AddressSanitizer and ThreadSanitizer"
	@echo "make soak     simulated clusters, seed after seed (SEEDS=… SECONDS=600)"
	@echo "make mutants  mutation tests: the simulators must find classic bugs in Raft and address spreading"
	@echo "make interop  long runs, and real counterparts: Tomcat, Patroni, Consul, Kubernetes and more"
	@echo "make deps     the Debian packages for everything, benchmarks too; other targets install their own"
	@echo "make dist     the release files: a Debian package and an archive, in .build/packages"
	@echo "make deb      the Debian package alone"
	@echo "make image    a container image, with docker, podman or buildah"
	@echo "make install  binary, systemd unit, manual page and completions below PREFIX (/usr/local)"

# These check Swift and install the Debian packages that are missing, or print the command that does.
deps:
	@.ci/install-dependencies build package lint test interop benchmark

setup-build setup-lint: setup-%:
	@.ci/install-dependencies $*

setup-check setup-test setup-package setup-interop: setup-%:
	@.ci/install-dependencies build $*

checkers: setup-test
	nice .ci/install-checkers

build: setup-build
	@$(PRODUCT_IS_CURRENT) || echo "Building the release binary. From scratch, this takes 10 to 15 minutes on two cores."
	$(BUILD) $(RELEASE) --product gwnode

demo: setup-build
	@if $(PRODUCT_IS_CURRENT); then \
		echo "The demo uses the release binary, which is up to date."; \
		exec $(PRODUCT) demo --base-port $(BASE_PORT); \
	fi; \
	echo "The demo uses an unoptimised build, not fit for benchmarks. From scratch, it takes about 3 minutes on two cores."; \
	$(BUILD) $(UNOPTIMISED) --scratch-path $(QUICK) --product gwnode && \
		exec $(QUICK)/release/gwnode demo --base-port $(BASE_PORT)

check: setup-check
	@echo "Building the tests in debug mode. From scratch, this takes about 10 minutes on two cores."
	$(SWIFT) build --build-tests
	$(CHECK) --skip "ClusterTests|NetworkTests"

build-tests: setup-check write-mutants
	$(BUILD) $(RELEASE) --build-tests

# The compiler uses one core for a module, which leaves the other for the remaining builds. Most tests wait more than they
# compute, so four parts run in parallel; the CPU-bound unit tests run under `nice`. Long parts start first, and the fault
# injection starts when the unit tests are nearly done.
test: setup-test
	@echo "Building and running all tests. From scratch, this takes about 30 minutes on two cores."
	$(MAKE) -j 2 build-tests mutated-sources checkers
	$(MAKE) -j 4 --keep-going --output-sync=line --no-print-directory $(PARTS)

# Nodes under test check their assertions and reach no real ACME server.
$(PARTS): export GWNODE_ASSERTIONS = 1
$(PARTS): export GWNODE_ACME_LOOPBACK_ONLY = 1

test-clusters:
	Tests/apart $(TEST) --no-parallel --filter ClusterTests

test-networks:
	$(TEST) --no-parallel --filter NetworkTests

# The I/O tests run again with epoll, whole receive buffers and TLS. Tests that only check headers are not repeated.
HEADS_ONLY = (Access|LocalResponse|Header|Rewrite|Split|Sticky|Example)FlowTests
test-units:
	nice Tests/apart $(TEST) --skip "ClusterTests|NetworkTests"
	GWNODE_ENGINE=epoll nice Tests/apart $(TEST) --skip "$(HEADS_ONLY)" \
		--filter "^ProxyTests.*(Flow|Departure|Failover|Tunnel|Chaos|WorkerPool|ClientPolicy|Allocation)Tests"
	GWNODE_WHOLE_BUFFERS=1 nice Tests/apart $(TEST) --skip "$(HEADS_ONLY)" \
		--filter "^ProxyTests.*(Engine|Flow|Tunnel)Tests"
	GWNODE_TEST_TLS=1 nice Tests/apart $(TEST) --skip "$(HEADS_ONLY)|requestsComeThroughOrAreRefused" \
		--filter "^ProxyTests.*(Flow|Failover|Tunnel|ClientPolicy)Tests"

test-faults:
	Tests/System/Network/random-faults $(PRODUCT)
	Tests/System/Moves/run $(PRODUCT) --count 8 --seed 49
	Tests/System/Moves/run $(PRODUCT) --spread --count 3 --seed 4 --only drain --only kill
	Tests/System/Routers/run $(PRODUCT)
	Tests/System/Routers/run $(PRODUCT) anycast_safety.py

test-Upgrade:
	Tests/System/Upgrade/run $(PRODUCT) --lab

test-Packaging:
	Tests/System/Packaging/schemas $(PRODUCT)
	package=$$(packaging/debian/build $(PRODUCT) $(PACKAGES)) && \
		Tests/System/Packaging/run $$package && Tests/System/Packaging/quick-start $$package && \
		Tests/System/Packaging/first-minute $$package $$(packaging/archive/build $(PRODUCT) $(PACKAGES))

test-Clients test-ACME test-API test-Released test-Docs test-Browser test-Recipes test-Examples test-TLS: test-%:
	Tests/apart Tests/$*/run $(PRODUCT)

test-Setup:
	Tests/System/Setup/run

lint: setup-lint
	$(SWIFT) format lint --strict --parallel --recursive Package.swift Sources Tests
	.ci/lint

fuzz: setup-test
	Tests/Fuzz/run $(FUZZ_SECONDS)
	Tests/Fuzz/run-raft $(FUZZ_SECONDS)
	Tests/Fuzz/Differential/run

# The Swift runtime's permanent allocations would count as leaks. Simulations are single-threaded and cannot race.
sanitize: setup-check
	ASAN_OPTIONS=detect_leaks=0 $(SWIFT) test $(LINES_ONLY) --sanitize=address --scratch-path .build-address \
		--skip "ClusterTests|NetworkTests"
	$(SWIFT) test $(LINES_ONLY) --sanitize=thread -Xswiftc -DTHREAD_SANITIZER --scratch-path .build-thread \
		--skip "ClusterTests|NetworkTests|SimulationTests"

soak: setup-build
	$(SWIFT) run $(RELEASE) soak --seeds $(SEEDS) --seconds $(SECONDS)

interop: setup-interop build mutants
	Tests/Interop/Servers/install-identity-tools .build/identity
	Tests/apart Tests/Interop/Servers/run $(PRODUCT)
	Tests/Interop/Servers/run-dns $(PRODUCT) .build/consul
	Tests/System/Routers/install .build/routers
	ROUTING_DAEMONS=.build/routers Tests/System/Routers/run $(PRODUCT) failover.py
	ROUTING_DAEMONS=.build/routers Tests/System/Routers/run $(PRODUCT) anycast.py
	ROUTING_DAEMONS=.build/routers Tests/System/Routers/run $(PRODUCT) anycast_scale.py
	Tests/Interop/Examples/install-kubernetes .build/kubernetes
	Tests/apart Tests/Interop/Examples/run $(PRODUCT) --real .build/kubernetes
	Tests/Interop/Examples/run-kubernetes $(PRODUCT) .build/kubernetes
	Tests/System/Moves/run $(PRODUCT) --streams --count 30
	Tests/System/Moves/run $(PRODUCT) --tls --count 30
	Tests/System/Moves/run-planned $(PRODUCT)

# This is a separate target, because two builds in one folder would wait for each other.
write-mutants: setup-build
	$(BUILD) $(RELEASE) --product write-mutants

# This fails if a mutant no longer fits the code. The old copy is removed first, because it may hold files that have been
# renamed since.
mutated-sources: write-mutants
	rm -rf .build-mutants/Sources
	.build/release/write-mutants $(CURDIR) $(CURDIR)/.build-mutants

mutants: mutated-sources
	nice env $(BUILD) $(RELEASE) --package-path .build-mutants --product hunt
	.build-mutants/.build/release/hunt list | nice xargs -n 1 -P $$(nproc) .build-mutants/.build/release/hunt

format:
	$(SWIFT) format --in-place --recursive Package.swift Sources Tests

# The configuration reference is made from the schema; a test compares the two.
docs/configuration.md: build
	$(PRODUCT) reference > $@

deb: setup-package build
	packaging/debian/build $(PRODUCT) $(PACKAGES)

dist: deb
	packaging/archive/build $(PRODUCT) $(PACKAGES)

image: deb
	packaging/docker/build

# Only the copying runs as root, so that the build's files stay yours.
install: build
	$$(mkdir -p $(DESTDIR)$(PREFIX)/bin 2>/dev/null && test -w $(DESTDIR)$(PREFIX)/bin || echo sudo) \
		packaging/install $(PRODUCT) $(PREFIX) $(DESTDIR)

clean:
	rm -rf .build $(QUICK) .build-mutants .build-address .build-thread .build-python
