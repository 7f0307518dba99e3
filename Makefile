# The commands of the project. `make demo` and `make test` are all that a newcomer needs.

SWIFT ?= swift
# Backtraces and profiles need lines. Types and variables would take long to write, and packages have neither.
LINES_ONLY = -debug-info-format none -Xswiftc -gline-tables-only
RELEASE = -c release $(LINES_ONLY)
# The optimiser spends a tenth of its time in malloc. This gives it huge pages and larger caches.
BUILD = GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=4000:glibc.malloc.top_pad=67108864 $(SWIFT) build
PRODUCT = $(CURDIR)/.build/release/gwnode
# In a debug build: a changed line takes seconds there, and minutes in a release build.
CHECK = $(CURDIR)/.build/debug/gwnodePackageTests.xctest --testing-library swift-testing
# What `swift test` would run; by itself it needs no lock, so that several can run at a time.
TEST = $(CURDIR)/.build/release/gwnodePackageTests.xctest --testing-library swift-testing
PARTS = $(addprefix test-,units clusters Clients ACME Packaging networks API Docs Browser faults Upgrade Released TLS Setup)
PACKAGES = .build/packages
PREFIX ?= /usr/local
BASE_PORT ?= 8080
FUZZ_SECONDS ?= 60
SEEDS ?= 1000000000
SECONDS ?= 600
SETUP = $(addprefix setup-,build check test lint package interop)

.PHONY: help deps $(SETUP) checkers build build-tests demo check test $(PARTS) lint fuzz sanitize soak \
	interop write-mutants mutants format docs/configuration.md deb dist image install clean

help:
	@echo "make demo     a three-node cluster on this machine, with sample backends (BASE_PORT=8080)"
	@echo "make check    what runs in one process, in a debug build: for every edit"
	@echo "make test     every test that needs no special right"
	@echo "make build    the gwnode binary, at .build/release/gwnode"
	@echo "make lint     formatting and repository rules"
	@echo "make fuzz     all that reads bytes from outside, under libFuzzer (FUZZ_SECONDS=60 a target)"
	@echo "make sanitize the tests in this process with the address and the thread sanitizer"
	@echo "make soak     simulated clusters, seed after seed (SEEDS=… SECONDS=600)"
	@echo "make mutants  classic bugs put into a copy of the core and of spreading; the simulators have to find each"
	@echo "make interop  nginx, Flask, Express and Tomcat behind a gateway: no spelling may bypass an access rule"
	@echo "make deps     the Debian packages for everything, benchmarks too; other targets install their own"
	@echo "make dist     what others install: a Debian package and an archive, in .build/packages"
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
	$(BUILD) $(RELEASE) --product gwnode

demo: build
	$(PRODUCT) demo --base-port $(BASE_PORT)

check: setup-check
	$(SWIFT) build --build-tests
	$(CHECK) --skip "ClusterTests|NetworkTests"

build-tests: setup-check write-mutants
	$(BUILD) $(RELEASE) --build-tests

# The compiler works on the largest module with one processor only; the other one has time for the rest. Tests wait more than
# they work, so that four parts go side by side. Units take all the processor time that they get, and so are nice to the others.
# Long parts begin first, and those that measure faults when the units are nearly done.
test: setup-test
	$(MAKE) -j 2 build-tests mutants checkers
	$(MAKE) -j 4 --keep-going --output-sync=line --no-print-directory $(PARTS)

# Nodes under test check their assertions and reach no real ACME server.
$(PARTS): export GWNODE_ASSERTIONS = 1
$(PARTS): export GWNODE_ACME_LOOPBACK_ONLY = 1

test-clusters:
	Tests/apart $(TEST) --no-parallel --filter ClusterTests

test-networks:
	$(TEST) --no-parallel --filter NetworkTests

# What moves bytes runs again in the other ways to move them. Routes that only change heads need not.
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
	Tests/NetworkTests/random-faults $(PRODUCT)
	Tests/Moves/run $(PRODUCT) --count 8 --seed 49
	Tests/Moves/run $(PRODUCT) --spread --count 3 --seed 4 --only drain --only kill

test-Upgrade:
	Tests/Upgrade/run $(PRODUCT) --lab

test-Packaging:
	Tests/Packaging/schemas $(PRODUCT)
	package=$$(packaging/debian/build $(PRODUCT) $(PACKAGES)) && \
		Tests/Packaging/run $$package && Tests/Packaging/quick-start $$package && \
		Tests/Packaging/first-minute $$package $$(packaging/archive/build $(PRODUCT) $(PACKAGES))

test-Clients test-ACME test-API test-Released test-Docs test-Browser test-TLS: test-%:
	Tests/apart Tests/$*/run $(PRODUCT)

test-Setup:
	Tests/Setup/run

lint: setup-lint
	$(SWIFT) format lint --strict --parallel --recursive Package.swift Sources Tests
	.ci/lint

fuzz: setup-test
	Tests/Fuzz/run $(FUZZ_SECONDS)
	Tests/Fuzz/run-raft $(FUZZ_SECONDS)
	Tests/Differential/run

# What the Swift runtime keeps for ever would count as leaked. A simulated cluster has one thread, and so no race.
sanitize: setup-check
	ASAN_OPTIONS=detect_leaks=0 $(SWIFT) test $(LINES_ONLY) --sanitize=address --scratch-path .build-address \
		--skip "ClusterTests|NetworkTests"
	$(SWIFT) test $(LINES_ONLY) --sanitize=thread -Xswiftc -DTHREAD_SANITIZER --scratch-path .build-thread \
		--skip "ClusterTests|NetworkTests|SimulationTests"

soak: setup-build
	$(SWIFT) run $(RELEASE) soak --seeds $(SEEDS) --seconds $(SECONDS)

interop: setup-interop build
	Tests/apart Tests/Interop/run $(PRODUCT)

# Before what uses it, as two builds in one folder would wait for each other.
write-mutants: setup-build
	$(BUILD) $(RELEASE) --product write-mutants

mutants: write-mutants
	.build/release/write-mutants $(CURDIR) $(CURDIR)/.build-mutants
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
	rm -rf .build .build-mutants .build-address .build-thread .build-python
