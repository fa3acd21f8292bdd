# clusterd: build, try, test. `make help` lists the targets.
SHELL := /bin/bash
GO ?= go
VERSION := $(shell sh cmd/release/version.sh)
LDFLAGS := -s -w -X github.com/clusterd/clusterd/cmd/release.linked=$(VERSION)
PACKAGES := systemd dbus libpam-systemd curl busybox-static git crun nftables iproute2 btrfs-progs e2fsprogs restic buildah ca-certificates gcc libc6-dev $(MORE_PACKAGES)
TEST_PACKAGES := fish jq openssh-client xz-utils zsh
DEPS_FOR_ROOT := $(if $(filter 0,$(shell id -u)),deps)
BINARIES := clusterd clusterd-ingress clusterd-notify clusterd-tunnel clusterctl clusterctl-compose nsrun nsrun-device nsrun-image nsrun-network nsrun-output

# The same for programs, checks and tests, so that one compiles what the next needs, too. All are
# linked without debug information, so the compiler need not write any.
export GOFLAGS := -buildvcs=false -trimpath -gcflags=all=-dwarf=false
export CGO_ENABLED := 0

# What is built or installed; programs that run here, which write their manual pages; where
# all is installed.
BIN := bin
NATIVE = $(BIN)
PREFIX := /usr

STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2

.PHONY: help build released deps install install-clusterd install-docker package arm64-package dist native-archive pack demo lab-down test lint test-all soak bench format golden app-layers lab-helpers lab-programs raced-programs shifted-programs clean

help: ## show this
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-9s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

deps: ## install what the operating system lacks (Debian, Ubuntu; root)
	@[ "$$(id -u)" = 0 ] || { echo "make: this needs root, as it installs packages and boots machines; try sudo make" >&2; exit 1; }
	@missing=; for p in $(PACKAGES); do \
	  dpkg-query -W -f='$${Status}' $$p 2>/dev/null | grep -q 'ok installed' || missing="$$missing $$p"; done; \
	if [ -n "$$missing" ]; then echo "Packages: installing$$missing"; \
	  apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $$missing >/dev/null; fi

build: ## build the programs into bin/
	@case $$($(GO) env GOARCH) in 386|amd64|arm|arm64|loong64|ppc64le|riscv64|s390x) ;; \
	  *) echo "make: containers don't run on $$($(GO) env GOARCH); set GOARCH= to 386, amd64, arm, arm64, loong64, ppc64le, riscv64 or s390x" >&2; exit 1; esac
	@$(GO) build -ldflags '$(LDFLAGS)' -o $(BIN)/ $(addprefix ./cmd/,$(BINARIES))

# The last release, which clusters out there run. Tests upgrade from it; stored samples cover the
# earlier ones. After a release, also raise Number in cmd/release, and Current in registry/version.
RELEASE := 140ca057491c0ac0355a55c8446f2309feeb94b0
HAVE_RELEASE = git cat-file -e '$(RELEASE)^{commit}' 2>/dev/null || git fetch -q --depth 1 origin $(RELEASE) || { \
  echo "make: commit $(RELEASE) is neither in this clone nor at its origin; a whole clone has it: git fetch --unshallow" >&2; exit 1; }
released: bin/released/0.5 bin/released/0.5-packaging ## build the last release into bin/released, for tests of upgrades
bin/released/0.5:
	@$(HAVE_RELEASE)
	@mkdir -p $(@D); new=$$(mktemp -d bin/new.XXXXXX); trap 'rm -rf $$new' EXIT; set -e -o pipefail; \
	git archive $(RELEASE) | tar x -C $$new; \
	$(MAKE) -s -C $$new build VERSION=$(@F) GOFLAGS='$(GOFLAGS)'; \
	find $$new/cmd/clusterd \( -name '*.service' -o -name '*.socket' \) -exec cp -t $$new/bin {} +; \
	mv $$new/bin $@

# The files with which that release makes its package. Go files stay out, since ./... would match them.
bin/released/0.5-packaging:
	@$(HAVE_RELEASE)
	@mkdir -p $(@D); new=$$(mktemp -d bin/new.XXXXXX); trap 'rm -rf $$new' EXIT; set -e -o pipefail; \
	git archive $(RELEASE) Makefile LICENSE cmd/package cmd/release 'cmd/clusterd/clusterd*' 'cmd/*.schema.json' ':!*.go' | tar x -C $$new; \
	mkdir $$new/bin; ln -s ../../../nfpm $$new/bin/; \
	mv $$new $@

# A test needs two programs of the package, which would start a server if it was installed.
bin/prometheus:
	@mkdir -p bin; new=$$(mktemp -d "$$PWD/bin/new.XXXXXX"); trap 'rm -rf $$new' EXIT; set -e; cd $$new; \
	apt-cache show prometheus >/dev/null 2>&1 || apt-get update -qq; \
	apt-get download -qq -o APT::Sandbox::User=root prometheus; \
	dpkg-deb -x prometheus_*.deb .; \
	mv usr/bin ../prometheus

# The same for the proxies that the ingress is measured against, with the libraries that they need.
bin/rivals:
	@mkdir -p bin; new=$$(mktemp -d "$$PWD/bin/new.XXXXXX"); trap 'rm -rf $$new' EXIT; set -e; cd $$new; \
	apt-cache show caddy >/dev/null 2>&1 || apt-get update -qq; \
	apt-get download -qq -o APT::Sandbox::User=root caddy haproxy $$(apt-get install -s --no-install-recommends haproxy | awk '$$1 == "Inst" && $$2 ~ /^lib/ {print $$2}'); \
	for deb in *.deb; do dpkg-deb -x $$deb rivals; done; \
	mkdir -p rivals/usr/lib/$$(gcc -dumpmachine); ln -s usr/lib/$$(gcc -dumpmachine) rivals/libraries; \
	mv rivals ..

# The same for the name server that takes the records of DNS-01.
bin/bind9:
	@mkdir -p bin; new=$$(mktemp -d "$$PWD/bin/new.XXXXXX"); trap 'rm -rf $$new' EXIT; set -e; cd $$new; \
	apt-cache show bind9 >/dev/null 2>&1 || apt-get update -qq; \
	apt-get download -qq -o APT::Sandbox::User=root bind9 bind9-libs $$(apt-get install -s --no-install-recommends bind9 | awk '$$1 == "Inst" && $$2 ~ /^lib/ {print $$2}'); \
	for deb in *.deb; do dpkg-deb -x $$deb bind9; done; \
	ln -s usr/lib/$$(gcc -dumpmachine) bind9/libraries; \
	mv bind9 ..

# Programs for logins and backups, which run only in lab machines.
bin/sshd.tar:
	@mkdir -p bin; new=$$(mktemp -d "$$PWD/bin/new.XXXXXX"); trap 'rm -rf $$new' EXIT; set -e; cd $$new; \
	apt-cache show openssh-server >/dev/null 2>&1 || apt-get update -qq; \
	apt-get download -qq -o APT::Sandbox::User=root openssh-server $$(apt-get install -s --no-install-recommends openssh-server | awk '$$1 == "Inst" && $$2 ~ /^lib/ {print $$2}'); \
	for deb in *.deb; do dpkg-deb -x $$deb .; done; \
	tar -cf sshd.tar usr/sbin usr/lib; mv sshd.tar ..

bin/sudo.tar:
	@mkdir -p bin; new=$$(mktemp -d "$$PWD/bin/new.XXXXXX"); trap 'rm -rf $$new' EXIT; set -e; cd $$new; \
	apt-cache show sudo >/dev/null 2>&1 || apt-get update -qq; \
	apt-get download -qq -o APT::Sandbox::User=root sudo; \
	dpkg-deb -x sudo_*.deb .; \
	tar -cf sudo.tar etc usr/bin usr/sbin/visudo usr/libexec; mv sudo.tar ..

bin/seaweedfs:
	@command -v micromamba >/dev/null || { echo "make: the S3 server SeaweedFS is installed by micromamba; install that, or put weed into $@/bin" >&2; exit 1; }
	micromamba create -q -y -p $(CURDIR)/$@ -c conda-forge seaweedfs

bin/oauth2-proxy:
	@command -v micromamba >/dev/null || { echo "make: oauth2-proxy is installed by micromamba; install that, or put oauth2-proxy into $@/bin" >&2; exit 1; }
	micromamba create -q -y -p $(CURDIR)/$@ -c conda-forge oauth2-proxy

# The layers of the applications' images that Debian has no package for.
app-layers: $(patsubst functional/harness/apps/images/%/conda,bin/apps/%.tar,$(wildcard functional/harness/apps/images/*/conda))
bin/apps/%.tar: functional/harness/apps/images/%/conda
	@functional/harness/apps/images/conda.sh $@ $(file <$<)

# docker and Compose, which run only in lab machines. A finished build of Compose is preferred;
# its go.mod rules out go install. Neither build knows its version, so a file beside it has that.
COMPOSE_VERSION := 5.5.1
COMPOSE := github.com/docker/compose/v5@v$(COMPOSE_VERSION)
bin/docker:
	@MIRROR='$(MIRROR)' functional/harness/oracle/fetch-docker.sh $@
bin/docker/docker-compose: | bin/docker
	@new=$$(mktemp -d "$$PWD/bin/new.XXXXXX"); trap 'rm -rf $$new' EXIT; set -e; \
	if command -v micromamba >/dev/null && micromamba create -q -y -p $$new/env -c conda-forge docker-compose=$(COMPOSE_VERSION); then cp $$new/env/bin/docker-compose $@; \
	else $(GO) -C / mod download $(COMPOSE); $(GO) build -C "$$($(GO) env GOMODCACHE)/$(COMPOSE)" -ldflags '-s -w' -o '$(CURDIR)/$@' ./cmd; fi
	@echo 'Docker Compose $(COMPOSE_VERSION)' >$@.version

# fleet's own client, which goes on working.
bin/fleetctl: functional/testdata/fleetctl/go.mod
	@cd $(<D) && $(GO) build -ldflags '-s -w' -o ../../../$@ github.com/coreos/fleet/fleetctl

# Tools are built once. Remove one from bin/ to get another version.
TOOL_gotestsum := gotest.tools/gotestsum@v1.13.0
TOOL_nfpm := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1
TOOL_pebble := github.com/letsencrypt/pebble/v2/cmd/pebble@v2.10.3
TOOL_pebble-challtestsrv := github.com/letsencrypt/pebble/v2/cmd/pebble-challtestsrv@v2.10.3
bin/gotestsum bin/nfpm bin/pebble bin/pebble-challtestsrv:
	@GOARCH= GOBIN='$(CURDIR)/bin' $(GO) install -ldflags '-s -w' $(TOOL_$(@F))

# Debian 12 has the oldest restic that is supported. Finished builds of the newest one come late.
bin/restic-newest:
	@GOARCH= GOBIN='$(CURDIR)/$@' $(GO) install -ldflags '-s -w' github.com/restic/restic/cmd/restic@v0.20.0

# Compiling cosign takes longer than compiling clusterd, so a finished build is preferred.
bin/cosign:
	@mkdir -p bin; new=$$(mktemp -d "$$PWD/bin/new.XXXXXX"); trap 'rm -rf $$new' EXIT; \
	if command -v micromamba >/dev/null && micromamba create -q -y -p $$new/env -c conda-forge cosign=3.0.4; then cp $$new/env/bin/cosign $@; \
	else GOARCH= GOBIN='$(CURDIR)/bin' $(GO) install -ldflags '-s -w' github.com/sigstore/cosign/v3/cmd/cosign@v3.1.7; fi

# Into the system itself, or below DESTDIR for a package. What stands in for docker
# comes only where there is none.
install: UNITS = $(DESTDIR)$(PREFIX)/lib/systemd/system
install: $(if $(wildcard $(BIN)/clusterd),,build) install-clusterd install-docker ## install what was built, or build it first: programs, units for systemd, manual pages, completions; restart our services (root; DESTDIR=, PREFIX=)
	@install -D -m 644 -t '$(DESTDIR)/etc/needrestart/conf.d' cmd/package/needrestart/clusterd.conf
	@[ -n '$(DESTDIR)' ] || PREFIX='$(PREFIX)' cmd/package/installed.sh

# Units name nsrun as /usr/bin/nsrun, so that any machine can run them.
install-clusterd: UNITS = $(DESTDIR)$(PREFIX)/lib/systemd/system
install-clusterd:
	@[[ '$(PREFIX)' =~ ^/[^[:space:]]+$$ ]] || { echo "make: PREFIX='$(PREFIX)' is not a whole path without blanks; write it as PREFIX=/usr/local" >&2; exit 1; }
	@[ -x $(BIN)/clusterd ] || { echo "make: $(BIN)/ has no programs; build them first: make build" >&2; exit 1; }
	@[ -n '$(DESTDIR)' ] || cmd/package/floor.sh install
	@install -d '$(DESTDIR)$(PREFIX)/bin' '$(UNITS)'
	@install $(addprefix $(BIN)/,$(BINARIES)) '$(DESTDIR)$(PREFIX)/bin/'
	@for unit in cmd/clusterd/clusterd*.{service,socket}; do \
	  sed 's|=/usr/bin/clusterd|=$(PREFIX)/bin/clusterd|' $$unit | install -m 644 /dev/stdin '$(UNITS)/'$${unit##*/}; done
	@install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/clusterd' cmd/clusterctl-compose/x-cluster.schema.json
	@$(NATIVE)/clusterd firewall-files '$(DESTDIR)/'
	@for program in clusterd clusterctl; do $(NATIVE)/$$program pages '$(DESTDIR)$(PREFIX)/share'; done
	@[ '$(PREFIX)' = /usr ] || [ -e '$(DESTDIR)/usr/bin/nsrun' ] || { install -d '$(DESTDIR)/usr/bin'; ln -s '$(PREFIX)/bin/nsrun' '$(DESTDIR)/usr/bin/nsrun'; }

install-docker: UNITS = $(DESTDIR)$(PREFIX)/lib/systemd/system
install-docker:
	@install -d '$(DESTDIR)$(PREFIX)/bin' '$(UNITS)'
	@for of in docker podman; do \
	  program='$(DESTDIR)$(PREFIX)/bin/'$$of; \
	  to=$$(readlink "$$program"); \
	  if [ -e "$$program" ] && [ "$${to##*/}" != nsrun ] || [ -e "$${program}d" ] || \
	    { [ -e '$(DESTDIR)/usr/bin/'$$of ] && ! [ '$(DESTDIR)/usr/bin/'$$of -ef '$(DESTDIR)/usr/bin/nsrun' ] && [ '$(PREFIX)' != /usr ]; }; then \
	    echo "$$of is installed here, and stays as it is"; continue; fi; \
	  for unit in cmd/nsrun/systemd/$$of.*; do \
	    has='$(UNITS)/'$${unit##*/}; \
	    [ -e "$$has" ] && ! grep -q nsrun "$$has" || install -m 644 $$unit "$$has"; done; \
	  [ $$of = podman ] || [ -n "$$to" ] || ln -s nsrun "$$program"; done

PACKAGE_VERSION := $(VERSION:v%=%)
ARCHES := amd64 arm64
DIST = $(foreach name,GO VERSION PACKAGE_VERSION ARCHES BINARIES BIN NATIVE FORMATS COMPRESSION,$(name)='$($(name))') cmd/package/dist.sh $@
package: build bin/nfpm ## make packages for Debian, Red Hat and their kin, in bin/packages/
	@$(DIST) bin/packages

dist: build bin/nfpm ## make the packages, the client's archives for Linux and macOS, and checksums, in bin/dist/
	@$(DIST) bin/dist

# For tests: an archive of the programs that are in BIN already, in TO.
native-archive: FORMATS = deb
native-archive: COMPRESSION = none
native-archive: bin/nfpm
	@$(DIST) '$(TO)'

# One package of what was installed below STAGE, by the tool that most Go projects take.
# COMPRESSION= names another for the programs than gzip, which takes 20 seconds.
FORMATS := deb rpm
TO := bin/packages
pack: export PACKAGE_VERSION := $(PACKAGE_VERSION)
pack: export ARCH := $(ARCH)
pack: export STAGE := $(STAGE)
pack: export EXAMPLE := $(STAGE).conf
pack: bin/nfpm
	@$(NATIVE)/clusterd example >'$(EXAMPLE)'
	@for format in $(FORMATS); do \
	  said=$$(sed '$(if $(COMPRESSION),s/^\(deb$(if $(filter-out none,$(COMPRESSION)),\|rpm)\):$$/&\n  compression: "$(COMPRESSION)"/)' cmd/package/$(PACKAGE).yaml | bin/nfpm package -f - -p $$format -t '$(TO)/' 2>&1) || { echo "$$said" >&2; exit 1; }; done

demo: PACKAGES += debootstrap
demo: deps ## boot three machines here, run a unit and a shop on them, release, cut the power (root)
	@functional/demo.sh $(addprefix ./cmd/,$(BINARIES))

lab-down: ## take the machines of the demo down (root)
	@bin/clusterctl lab down

# Regular expressions: make would take the $| of TestA$|TestB for a variable, and drop both tests.
override TESTS := $(value TESTS)
override ARGS := $(value ARGS)
export TESTS

# Tests of setuid programs and extended attributes need a disk, and /tmp may be a tmpfs.
test test-all soak golden: export TMPDIR ?= $(if $(filter tmpfs,$(shell stat -f -c %T /tmp)),/var/tmp,/tmp)

# functional/suite finds the tests, makes the targets that they ask for, and reads TESTS= and the
# other variables. No recipe names a test of the product.
SUITE = $(GO) run ./functional/suite $@ $(ARGS)
test test-all soak golden: PACKAGES += $(TEST_PACKAGES)

test: $(DEPS_FOR_ROOT) format build bin/gotestsum ## short unit tests; as root, also the main paths on lab machines
	@$(SUITE)

test-all: $(DEPS_FOR_ROOT) bin/gotestsum ## every test: hours; TESTS=REGEXP and SHARD=k/n select (root)
	@$(SUITE)

soak: $(DEPS_FOR_ROOT) bin/gotestsum ## new seeds, mutants, fuzzing and random faults, for MINUTES=15 (root)
	@$(SUITE)

bench: PACKAGES += bubblewrap dnsmasq-base podman runc wireguard-tools wrk
bench: export CLUSTERD_BENCH_LIST := 1
bench: $(DEPS_FOR_ROOT) ## figures beside their goals: hours; ROWS= selects (root)
	@$(SUITE)

format:
	@unformatted=$$(gofmt -l agent cmd engine functional registry unit) && [ -z "$$unformatted" ] || { echo "not formatted: $$unformatted" >&2; exit 1; }

# These packages have tests that run on a lab machine, behind a build tag.
ON_MACHINES := ./agent/systemd ./agent/systemd/tools ./unit
lint: export GOGC ?= 400
lint: export GOMEMLIMIT ?= 3GiB
lint: format ## all static checks: formatting, density, vet, staticcheck, other platforms, generated code
	$(GO) run ./functional/testutil/density $(RELEASE)
	$(GO) vet ./...
	$(GO) vet -tags machine $(ON_MACHINES)
	$(GO) run $(STATICCHECK) -checks inherit,-ST1005 ./...
	$(GO) run $(STATICCHECK) -checks inherit,-ST1005 -tags machine $(ON_MACHINES)
	$(GO) test -vet=off -count=1 -run MacOS ./cmd
	for arch in arm64 386; do GOARCH=$$arch $(GO) vet ./agent/runtime/... ./cmd/nsrun || exit 1; done
	$(GO) run ./registry/store/protogen -check .

# All tests of these packages run, because a message that no test asks for is dropped.
golden: deps ## rewrite the messages that tests expect, after rewording some; then review the diff (root)
	$(GO) test -vet=off -timeout 20m -p 2 $(addprefix ./,$(sort $(dir $(shell git grep -l --untracked -e '/functional/testutil/golden[/"]' -e 'flag.Bool."update"' -- '*_test.go')))) -update

# Programs that tests run on lab machines. A compiler beside the labs would starve them.
lab-helpers: PACKAGES += musl-tools
lab-helpers: $(DEPS_FOR_ROOT)
	@$(GO) build -ldflags '-s -w' -o bin/helpers/ $(dir $(wildcard ./functional/testdata/*/main.go))
	@$(GO) build -ldflags '-s -w' -o bin/helpers/etcd go.etcd.io/etcd/server/v3
	@$(GO) test -c -vet=off -ldflags '-s -w' -tags machine -o bin/helpers/ $(ON_MACHINES)
	@gcc -static -o bin/helpers/resolver-glibc functional/testdata/musl/resolver.c
	@musl-gcc -static -o bin/helpers/resolver-musl functional/testdata/musl/resolver.c

# For the test of three years: the programs with a date that functional/harness/calendar sets.
shifted-programs:
	@GO='$(GO)' functional/harness/calendar/link.sh bin/shifted -ldflags '$(LDFLAGS)' $(addprefix ./cmd/,$(BINARIES))
	@cp cmd/clusterd/clusterd*.{service,socket} bin/shifted

# What most lab tests ask for, so that plain go test can run them.
lab-programs: build released lab-helpers bin/bind9 bin/cosign bin/nfpm bin/pebble bin/pebble-challtestsrv bin/prometheus bin/sshd.tar bin/sudo.tar bin/fleetctl

# nsrun stays as it is: it runs inside containers, which lack the C library that the detector needs.
RACED := clusterd clusterd-ingress clusterd-notify clusterd-tunnel clusterctl
raced-programs: build
	@mkdir -p bin/raced; find bin/raced -mindepth 1 -maxdepth 1 ! -name failures -exec rm -rf {} +
	@cp -al $(addprefix bin/,$(filter-out $(RACED),$(BINARIES))) $(wildcard bin/bind9 bin/cosign bin/pebble* bin/prometheus) bin/raced
	@cp cmd/clusterd/clusterd*.{service,socket} bin/raced
	@CGO_ENABLED=1 $(GO) build -race -ldflags '$(LDFLAGS)' -o bin/raced/ $(addprefix ./cmd/,$(RACED))

arm64-package:
	@$(MAKE) -s package ARCHES=arm64 FORMATS=deb

# The package is only unpacked, in the lab's machines: installing it may upgrade the host's systemd.
bin/journal-remote:
	@mkdir -p bin; new=$$(mktemp -d "$$PWD/bin/new.XXXXXX"); trap 'rm -rf $$new' EXIT; set -e; mkdir $$new/debs; cd $$new/debs; \
	apt-cache show systemd-journal-remote >/dev/null 2>&1 || apt-get update -qq; \
	apt-get download -qq -o APT::Sandbox::User=root systemd-journal-remote $$(apt-cache depends systemd-journal-remote | awk '$$2 ~ /^libmicrohttpd/ {print $$2}'); \
	mv $$new/debs ../../journal-remote

# Another system than this one's, by the name of Debian's release. It is made once, and kept.
bin/systems/%:
	@echo "making the system $*; see $@.log"; mkdir -p $(@D); rm -rf --one-file-system $@.new
	@debootstrap --variant=minbase --include=systemd-sysv,dbus,libpam-systemd,iproute2,nftables,btrfs-progs,restic,procps,ca-certificates,busybox-static,curl,wget $* $@.new $(MIRROR) >$@.log 2>&1 || { \
	  tail -n 5 $@.log >&2; rm -rf --one-file-system $@.new; \
	  echo "make: debootstrap did not make $*; if the mirror can't be reached, try again later, or name another: MIRROR=URL" >&2; exit 1; }
	@mv $@.new $@

# The same with its own kernel, as a virtual machine.
bin/guests/%: functional/e2e/kernel/packages | deps
	@MIRROR='$(MIRROR)' functional/e2e/kernel/guest.sh make $* $@

bin/guests-arm64/bookworm: functional/e2e/kernel/arm64.sh | deps
	@MIRROR='$(MIRROR)' $< $(@F) $@

clean: ## remove what was built
	rm -rf bin
