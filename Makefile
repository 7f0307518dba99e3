# The commands of the project. `make demo` and `make test` are all that a newcomer needs.

SWIFT ?= swift
# Backtraces and profiles need lines. Types and variables would take long to write, and packages have neither.
LINES_ONLY = -debug-info-format none -Xswiftc -gline-tables-only
# The verifiers check the compiler, not our code.
NO_VERIFIERS = $(addprefix -Xswiftc ,-Xfrontend -disable-llvm-verify -Xfrontend -sil-verify-none)
# A spare job keeps a long module from delaying the chain of modules beside it.
RELEASE = -c release $(LINES_ONLY) $(NO_VERIFIERS) --jobs $$(($$(nproc) + 1))
# Swift 6.4's default build system makes one test runner for each target, and the suites expect a single one.
SWIFT_BUILD = $(SWIFT) build --build-system native
# The optimiser spends a tenth of its time in malloc. This gives it huge pages and larger caches.
BUILD = GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=4000:glibc.malloc.top_pad=67108864 $(SWIFT_BUILD)
PRODUCT = $(CURDIR)/.build/release/gwnode
PRODUCT_IS_CURRENT = [ -x $(PRODUCT) ] && [ -z "$$(find Package.swift Sources -type f ! -name '.*' -newer $(PRODUCT))" ]
# The unoptimised build has a folder of its own, so that it is never installed, packaged or measured.
QUICK = .build-quick
UNOPTIMISED = -c release -debug-info-format none -Xswiftc -Onone -Xswiftc -disable-cmo $(NO_VERIFIERS)
# A changed line takes seconds to compile in a debug build, and minutes in a release build.
CHECK = $(CURDIR)/.build/debug/gwnodePackageTests.xctest --testing-library swift-testing
PACKAGES = .build/packages
PREFIX ?= /usr/local
BASE_PORT ?= 8080
FUZZ_SECONDS ?= 60
SEEDS ?= 1000000000
SECONDS ?= 600
SUITES ?= nightly
# The targets whose results are in place, so that the suites do not make them again.
PREBUILT ?=
# The nightly tests upgrade a cluster from this release.
RELEASED_COMMIT = f6863fb9

.PHONY: help deps checkers build demo check build-quick-tests build-tests test nightly interop mutants sanitize fuzz soak benchmark \
	build-address build-thread build-forward-messages build-soak build-head-benchmark build-mutants build-released \
	build-write-mutants lint format docs docs/reference/configuration.md deb rpm dist image install clean

help:
	@echo "make demo     a three-node cluster on this machine, with sample backends (BASE_PORT=8080)"
	@echo "make check    the in-process tests in a debug build; run it after every edit"
	@echo "make test     unit tests, simulations and real clusters in the demo's build, without root"
	@echo "make test-system  the release binary with networks, packages, browsers and real clients"
	@echo "make test-SUITE   one suite of Tests/run --list"
	@echo "make nightly  sanitizers, fuzzers, mutants, interop and long runs (SUITES=…)"
	@echo "make build    the gwnode binary, at .build/release/gwnode"
	@echo "make lint     formatting and repository rules"
	@echo "make docs     the manual as a site with search, in .build/site"
	@echo "make fuzz     every parser under libFuzzer (FUZZ_SECONDS=60 per target)"
	@echo "make sanitize the in-process tests under AddressSanitizer and ThreadSanitizer"
	@echo "make soak     simulated clusters, seed after seed (SEEDS=… SECONDS=600)"
	@echo "make mutants  mutation tests: the simulators must find known bugs in Raft, moves, backends and uploads"
	@echo "make interop  long runs, and real counterparts: Tomcat, Patroni, Consul, Kubernetes and more"
	@echo "make benchmark  every published figure, as root on an idle machine (ARGS=--resume, --smoke or sections)"
	@echo "make deps     the Debian packages for tests, interop and benchmarks; other targets install their own"
	@echo "make dist     the release files: a Debian package, an RPM, an archive and their symbols, in .build/packages"
	@echo "make deb      the Debian package alone; make rpm, the RPM"
	@echo "make image    a container image, with docker, podman or buildah"
	@echo "make install  binary, systemd unit, manual page and completions below PREFIX (/usr/local)"

# These check Swift and install the Debian packages that are missing, or print the command that does.
deps:
	@.ci/install-dependencies build check package lint test interop benchmark

setup-build setup-lint: setup-%:
	@.ci/install-dependencies $*

setup-%:
	@.ci/install-dependencies build $*

tool-%: setup-tools
	.ci/install-tools $*

# A tool that cannot be installed makes its tests skip, which fails in CI.
checkers: setup-test
	for tool in debian systemd-12 api clients recipes minio; do .ci/install-tools $$tool || true; done

build: setup-build
	@$(PRODUCT_IS_CURRENT) || echo "Building the release binary. From scratch, this takes about 7 minutes on two cores."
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
	$(SWIFT_BUILD) --build-tests
	.ci/check-warnings
	$(CHECK) --skip "^(Cluster|Network)Tests"

build-quick-tests: setup-check
	@echo "Building the tests without optimisation. From scratch, this takes about 7 minutes on two cores."
	$(BUILD) $(UNOPTIMISED) --scratch-path $(QUICK) --build-tests

# This builds the release binary too.
build-tests: setup-check
	@echo "Building the tests against the release build. From scratch, this takes about 20 minutes on two cores."
	$(BUILD) $(RELEASE) --build-tests

test:
	@if $(PRODUCT_IS_CURRENT); then \
		echo "The tests use the release build, which is up to date."; \
		$(MAKE) --no-print-directory build-tests && Tests/run optimised; \
	else \
		$(MAKE) --no-print-directory build-quick-tests && Tests/run quick; \
	fi

# The runner's table names the targets that the suites need. They are made one at a time, because they share apt and build folders.
define run-suites
	@targets=$$(Tests/run --make-targets $(1)) && \
		$(MAKE) -j 1 --no-print-directory $(addprefix --assume-old=,$(PREBUILT)) setup-check $$targets
	Tests/run $(1)
endef

test-%: setup-check
	$(call run-suites,$*)

test-ACME: test-dns-01
test-faults: test-move-checks test-moves test-routers test-anycast

nightly: setup-check
	$(call run-suites,$(SUITES))

interop mutants: %: test-%

sanitize: setup-check
	$(call run-suites,address-sanitizer thread-sanitizer)

fuzz: setup-check
	$(call run-suites,fuzzers -- $(FUZZ_SECONDS))
	$(call run-suites,differential)

soak: setup-check
	$(call run-suites,soak -- --seeds $(SEEDS) --seconds $(SECONDS))

benchmark: build setup-benchmark setup-test setup-bad-days
	.ci/install-tools benchmark
	benchmarks/run $(ARGS)
	$(if $(filter-out --resume,$(ARGS)),,benchmarks/bad-days/run --publish --jobs 6 $(ARGS))

build-address: setup-check
	$(BUILD) $(UNOPTIMISED) -Xswiftc -gline-tables-only --build-tests --sanitize=address --scratch-path .build-address

build-thread: setup-check
	$(BUILD) $(UNOPTIMISED) -Xswiftc -gline-tables-only --build-tests --sanitize=thread \
		-Xswiftc -DTHREAD_SANITIZER --scratch-path .build-thread

build-forward-messages build-write-mutants: build-%: setup-build
	$(BUILD) $(UNOPTIMISED) --scratch-path $(QUICK) --product $*

build-soak build-head-benchmark: build-%: setup-build
	$(BUILD) $(RELEASE) --product $*

# The old copy is removed first, because it may hold files that have been renamed since.
build-mutants: setup-build build-write-mutants
	rm -rf .build-mutants/Sources
	$(QUICK)/release/write-mutants $(CURDIR) $(CURDIR)/.build-mutants
	nice env $(BUILD) $(RELEASE) --package-path .build-mutants --product hunt

build-released: setup-package
	mkdir -p .build-released/$(RELEASED_COMMIT)
	git archive $(RELEASED_COMMIT) | tar -x -C .build-released/$(RELEASED_COMMIT)
	$(MAKE) -C .build-released/$(RELEASED_COMMIT) build
	cp .build-released/$(RELEASED_COMMIT)/.build/release/gwnode .build-released/gwnode
	cp "$$(.build-released/$(RELEASED_COMMIT)/packaging/debian/build .build-released/gwnode .build-released)" .build-released/gwnode.deb

lint: setup-lint
	$(SWIFT) format lint --strict --parallel --recursive Package.swift Sources Tests
	.ci/lint

format:
	$(SWIFT) format --in-place --recursive Package.swift Sources Tests

docs: setup-lint
	.ci/install-tools mkdocs
	.build/mkdocs/bin/mkdocs build --strict
	@echo "To read and search it: python3 -m http.server --bind 127.0.0.1 --directory .build/site"

# The configuration reference is made from the schema; a test compares the two.
docs/reference/configuration.md: build
	$(PRODUCT) reference > $@

deb: setup-package build
	packaging/debian/build $(PRODUCT) $(PACKAGES)

rpm: setup-rpm build
	packaging/rpm/build $(PRODUCT) $(PACKAGES)

dist: deb rpm
	packaging/archive/build $(PRODUCT) $(PACKAGES)
	packaging/symbols/build $(PRODUCT) $(PACKAGES)

image: deb
	packaging/docker/build

# Only the copying runs as root, so that the build's files stay yours.
install: build
	$$(mkdir -p $(DESTDIR)$(PREFIX)/bin 2>/dev/null && test -w $(DESTDIR)$(PREFIX)/bin || echo sudo) \
		packaging/install $(PRODUCT) $(PREFIX) $(DESTDIR)

clean:
	rm -rf .build $(QUICK) .build-mutants .build-address .build-thread .build-fuzz .build-python .build-released
