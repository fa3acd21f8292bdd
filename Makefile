# clusterd: build, try, test. `make help` lists the targets.
SHELL := /bin/bash
GO ?= go
VERSION := $(shell sh cmd/release/version.sh)
LDFLAGS := -s -w -X github.com/clusterd/clusterd/cmd/release.linked=$(VERSION)
PACKAGES := systemd dbus libpam-systemd curl busybox-static git crun nftables iproute2 btrfs-progs e2fsprogs restic buildah ca-certificates gcc libc6-dev
UNIT_PACKAGES := fish zsh xz-utils
LAB_PACKAGES := debootstrap musl-tools chromium-headless-shell libnss3-tools locales rpm tzdata openssh-client wget xz-utils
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

.PHONY: help build released deps install install-clusterd install-docker package dist native-archive pack test-dist test-arm64 demo quick test test-all test-rest test-ci test-release test-raced-labs check format lint lint-generated lint-arches test-unit golden test-simulated test-functional lab-helpers lab-programs test-images test-backups test-auth test-upgrades test-workers test-upkeep test-rented test-ssh test-machine-add test-docker test-advice test-journal-upload compose-corpus routes-corpus test-systems test-kernel faults power-cuts data-faults confirm-faults fuzz soak new-seeds mutants screenshots bench bench-compare bench-peers bench-runtime bench-scale lab-down clean

help: ## show this
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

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
	@ln -sf nsrun $(BIN)/nsrun-full

# What clusters out there run: these releases, which have no tag, and the latest tag before this
# commit. Tests upgrade from each. After a release, raise Number in cmd/release.
RELEASE_0.1 := fdf655c87a8e31f112cd681e5ebf000724ec21dd
RELEASE_0.2 := f1e9da58062f60b7d9699d343edbc40c03307eaf
RELEASE_0.3 := 11b9379f41ad3df3d66db7ed18604e4bc3d31895
RELEASES := 0.1 0.2 0.3 $(shell git describe --tags --abbrev=0 --match 'v*' HEAD^ 2>/dev/null)
released: $(addprefix bin/released/,$(RELEASES)) ## build earlier releases into bin/released, for tests of upgrades
bin/released/%: COMMIT = $(or $(RELEASE_$*),$*)
bin/released/%:
	@git cat-file -e '$(COMMIT)^{commit}' 2>/dev/null || git fetch -q --depth 1 origin $(COMMIT) || { \
	  echo "make: commit $(COMMIT) is neither in this clone nor at its origin; a whole clone has it: git fetch --unshallow" >&2; exit 1; }
	@mkdir -p $(@D); new=$$(mktemp -d bin/new.XXXXXX); trap 'rm -rf $$new' EXIT; set -e -o pipefail; \
	git archive $(COMMIT) | tar x -C $$new; \
	$(MAKE) -s -C $$new build VERSION=$* GOFLAGS='$(GOFLAGS)'; \
	find $$new/cmd/clusterd \( -name '*.service' -o -name '*.socket' \) -exec cp -t $$new/bin {} +; \
	mv $$new/bin $@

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

# docker and Compose, which run only in lab machines. A finished build of Compose is preferred;
# its go.mod rules out go install. Neither build knows its version, so a file beside it has that.
COMPOSE_VERSION := 5.5.1
COMPOSE := github.com/docker/compose/v5@v$(COMPOSE_VERSION)
bin/docker:
	@MIRROR='$(MIRROR)' functional/oracle/fetch-docker.sh $@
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
TOOL_nfpm := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.45.2
TOOL_pebble := github.com/letsencrypt/pebble/v2/cmd/pebble@v2.10.3
TOOL_pebble-challtestsrv := github.com/letsencrypt/pebble/v2/cmd/pebble-challtestsrv@v2.10.3
bin/gotestsum bin/nfpm bin/pebble bin/pebble-challtestsrv:
	@GOARCH= GOBIN='$(CURDIR)/bin' $(GO) install -ldflags '-s -w' $(TOOL_$(@F))

# Compiling cosign takes longer than compiling clusterd, so a finished build is preferred.
bin/cosign:
	@mkdir -p bin; new=$$(mktemp -d "$$PWD/bin/new.XXXXXX"); trap 'rm -rf $$new' EXIT; \
	if command -v micromamba >/dev/null && micromamba create -q -y -p $$new/env -c conda-forge cosign=3.0.4; then cp $$new/env/bin/cosign $@; \
	else GOARCH= GOBIN='$(CURDIR)/bin' $(GO) install -ldflags '-s -w' github.com/sigstore/cosign/v3/cmd/cosign@v3.1.1; fi

# Into the system itself, or below DESTDIR for a package. What stands in for docker
# comes only where there is none.
install: UNITS = $(DESTDIR)$(PREFIX)/lib/systemd/system
install: $(if $(wildcard $(BIN)/clusterd),,build) install-clusterd install-docker ## install what was built, or build it first: programs, units for systemd, manual pages, completions; restart our services (root; DESTDIR=, PREFIX=)
	@[ -n '$(DESTDIR)' ] || PREFIX='$(PREFIX)' cmd/package/installed.sh

# Units name nsrun as /usr/bin/nsrun, so that any machine can run them.
install-clusterd: UNITS = $(DESTDIR)$(PREFIX)/lib/systemd/system
install-clusterd:
	@[[ '$(PREFIX)' =~ ^/[^[:space:]]+$$ ]] || { echo "make: PREFIX='$(PREFIX)' is not a whole path without blanks; write it as PREFIX=/usr/local" >&2; exit 1; }
	@[ -x $(BIN)/clusterd ] || { echo "make: $(BIN)/ has no programs; build them first: make build" >&2; exit 1; }
	@install -d '$(DESTDIR)$(PREFIX)/bin' '$(UNITS)'
	@install $(addprefix $(BIN)/,$(BINARIES)) '$(DESTDIR)$(PREFIX)/bin/'
	@ln -sf nsrun '$(DESTDIR)$(PREFIX)/bin/nsrun-full' # units that earlier releases wrote may name it
	@for unit in cmd/clusterd/clusterd*.{service,socket}; do \
	  sed 's|=/usr/bin/clusterd|=$(PREFIX)/bin/clusterd|' $$unit | install -m 644 /dev/stdin '$(UNITS)/'$${unit##*/}; done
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
	  said=$$(sed '$(if $(COMPRESSION),s/^deb:$$/&\n  compression: "$(COMPRESSION)"/)' cmd/package/$(PACKAGE).yaml | bin/nfpm package -f - -p $$format -t '$(TO)/' 2>&1) || { echo "$$said" >&2; exit 1; }; done

demo: PACKAGES += debootstrap
demo: deps ## boot three machines here, run a unit and a shop on them, release, cut the power (root)
	@functional/demo.sh $(addprefix ./cmd/,$(BINARIES))

lab-down: ## take the machines of the demo down (root)
	@bin/clusterctl lab down

# A regular expression: make would take the $| of TestA$|TestB for a variable, and drop both tests.
override TESTS := $(value TESTS)
export TESTS

# positive-NAME checks a count. With 0, a target would pass without its work, or wait for a free lab.
positive-%:
	@[[ '$($*)' =~ ^[1-9][0-9]*$$ ]] || { echo "make: $*='$($*)' is not a positive whole number; write it as $*=3" >&2; exit 1; }
CHECK_LABS := $(if $(LABS),positive-LABS)

# Tests choose their groups by marks in their source; functional/tests.sh explains them.
quick: format bin/gotestsum ## the daily command: formatting, and the unit tests that are fast
	@functional/tests.sh quick

test: PACKAGES += $(UNIT_PACKAGES)
test: $(CHECK_LABS) $(DEPS_FOR_ROOT) format build bin/gotestsum ## unit tests and short simulations; as root, also the main paths on lab machines
	@functional/tests.sh main

test-all: ## make test, then lint, the race detector, 10,000 simulated clusters, all labs and a newer system (root)
	@functional/steps.sh test $(REST)

# Not Debian unstable: it changes from day to day, and would fail commits that have no part in that.
REST = test-unit 'idle lint lint-arches lint-generated test-simulated PERCENT=$(PERCENT)' 'test-functional EXCEPT=$(LEFT_OUT)' 'test-systems SYSTEMS=stable MARK=systemd'
LEFT_OUT := main
PERCENT := 100
test-rest: ## test-all without make test (root)
	@functional/steps.sh $(REST)

test-ci: LEFT_OUT = main|long
test-ci: PERCENT = 20
test-ci: ## test-rest without the long lab tests, and with a fifth of the seeds (root)
	@functional/steps.sh $(REST)

test-release: ## what a release needs beyond test-all: hours, in parts that can be called alone (root)
	@functional/steps.sh 'mutants PART=1/2' 'mutants PART=2/2' test-kernel 'test-kernel GUEST=trixie' test-dist test-arm64 test-images test-backups test-auth test-upgrades test-two-machines test-workers test-upkeep test-settle test-rented test-ssh test-machine-add test-docker test-advice test-journal-upload test-provider test-tutorial 'fuzz FUZZTIME=20s' new-seeds faults power-cuts data-faults confirm-faults 'confirm-faults UNCONFIRMED=1 FAULTS=25' \
	  'test-raced-labs TESTS=^Test[A-M]' 'test-raced-labs TESTS=^Test[^A-M]' bench-compare bench-peers bench-runtime bench bench-scale

check: lint lint-arches test-unit test-simulated fuzz ## everything that boots no machine, and some fuzzing

format:
	@unformatted=$$(gofmt -l agent cmd engine functional registry unit) && [ -z "$$unformatted" ] || { echo "not formatted: $$unformatted" >&2; exit 1; }

# Tests behind a build tag.
ON_MACHINES := ./agent/systemd ./agent/systemd/tools ./unit
TAGGED := -tags lint,machine,release ./cmd ./cmd/clusterctl-compose/convert $(ON_MACHINES) ./agent/volume/replica/keeper ./agent/volume/replica/restic ./engine/sim/mutants ./functional/dist ./functional
lint: format ## formatting, vet, staticcheck, and the client's types on macOS
	$(GO) test -vet=off -count=1 -tags lint -run MacOS ./cmd
	$(GO) vet ./...
	$(GO) run $(STATICCHECK) -checks inherit,-ST1005 ./...
	$(GO) vet $(TAGGED)
	$(GO) run $(STATICCHECK) -checks inherit,-ST1005 $(TAGGED)

lint-generated: ## see that the Go code of all .proto files is what go generate ./registry writes
	$(GO) run ./registry/protogen -check .

lint-arches: ## vet nsrun for other processors; that compiles the standard library twice more
	for arch in arm64 386; do GOARCH=$$arch $(GO) vet ./agent/runtime/... ./cmd/nsrun || exit 1; done

test-unit: PACKAGES += $(UNIT_PACKAGES)
test-unit: $(DEPS_FOR_ROOT) bin/gotestsum bin/pebble bin/pebble-challtestsrv ## unit tests in full, most of them with the race detector (root)
	@functional/tests.sh unit

# All tests of these packages run, because a message that no test asks for is dropped.
golden: export TMPDIR ?= $(if $(filter tmpfs,$(shell stat -f -c %T /tmp)),/var/tmp,/tmp)
golden: deps ## rewrite the messages that tests expect, after rewording some; then review the diff (root)
	$(GO) test -vet=off -timeout 20m -p 2 $(addprefix ./,$(sort $(dir $(shell git grep -l --untracked -e '/functional/golden[/"]' -e 'flag.Bool."update"' -- '*_test.go')))) -update

# Every package whose tests import engine/sim/seeds has simulations, and takes its flags. Those
# in cmd only borrow its clock, and run with the unit tests.
SIMULATIONS = $(sort $(dir $(shell grep -rl --include='*_test.go' --exclude-dir=bin --exclude-dir=cmd '/engine/sim/seeds"$$' .)))
SIMULATE = set -o pipefail; simulate() { $(GO) test -vet=off -v -p 1 $(SIMULATIONS) "$$@" | \
  awk '/ ran [0-9]+ seeds / { n += $$4 } !/^=== |^ *--- PASS/ { print; fflush() } END { print n + 0, "simulated clusters" }'; }; simulate

# Each seed has a limit of its own, which a busy machine doesn't use up.
test-simulated: positive-PERCENT ## 10,000 simulated clusters with fixed seeds, spread over all simulations; or PERCENT= of them
	@$(SIMULATE) -timeout 0 -percent $(PERCENT)

new-seeds: FIRST = $(shell echo $$((1000000 + $$(od -An -N4 -tu4 /dev/urandom))))
new-seeds: ## 50,000 simulated clusters from a random seed, or from FIRST=
	@first=$(FIRST); echo "to repeat this run: make new-seeds FIRST=$$first"; \
	$(SIMULATE) -count=1 -timeout 55m -keep-going -first $$first -percent 500

FUZZTIME := 2s
fuzz: ## each fuzz test, for FUZZTIME=
	@grep -rn --include='*_test.go' '^func Fuzz' --exclude-dir=bin . | sed -E 's|^(.*)/[^/]*:[0-9]+:func (Fuzz[A-Za-z0-9_]*).*|\1 \2|' | \
	while read -r package name; do $(GO) test -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) $$package || exit 1; done

SEEDS ?= 1000000
FIRST ?= 1
soak: positive-SEEDS ## SEEDS= simulated clusters, spread over all simulations, a million by default: hours
	@$(SIMULATE) -count=1 -timeout 0 -keep-going -first $(FIRST) -percent $$((($(SEEDS) + 99) / 100))

mutants: ## break the product in many ways, and see that the simulation notices each (PART=1/2 for the first half)
	$(GO) test -vet=off -tags release -count=1 -v -run '^TestMutantsAreCaught$$' -timeout $(if $(PART),1h,0) ./engine/sim/mutants/ -part $(or $(PART),1/1)

test-functional: PACKAGES += $(LAB_PACKAGES)
test-functional: $(CHECK_LABS) deps lab-programs ## tests on lab machines (root; TESTS=, LABS=)
	@functional/tests.sh lab

# nsrun stays as it is: it runs inside containers, which lack the C library that the detector needs.
# bin/raced/failures outlasts a run, since test-release makes two runs in a row.
RACED := clusterd clusterd-ingress clusterd-notify clusterd-tunnel clusterctl
test-raced-labs: PACKAGES += $(LAB_PACKAGES)
test-raced-labs: $(CHECK_LABS) deps lab-programs ## test-functional with the race detector in the daemons and the client (root; TESTS=)
	@mkdir -p bin/raced; find bin/raced -mindepth 1 -maxdepth 1 ! -name failures -exec rm -rf {} +
	@cp -al $(addprefix bin/,$(filter-out $(RACED),$(BINARIES)) nsrun-full cosign pebble* prometheus) bin/raced
	@cp cmd/clusterd/clusterd*.{service,socket} bin/raced
	@CGO_ENABLED=1 $(GO) build -race -ldflags '$(LDFLAGS)' -o bin/raced/ $(addprefix ./cmd/,$(RACED))
	@CLUSTERD_BIN='$(CURDIR)/bin/raced' GORACE=atexit_sleep_ms=0 LABS=$${LABS:-$$(nproc)} functional/tests.sh lab

# Programs that tests run on lab machines. A compiler beside the labs would starve them.
lab-helpers: PACKAGES += musl-tools
lab-helpers: $(DEPS_FOR_ROOT)
	@$(GO) build -ldflags '-s -w' -o bin/helpers/ $(dir $(wildcard ./functional/testdata/*/main.go))
	@$(GO) build -ldflags '-s -w' -o bin/helpers/etcd go.etcd.io/etcd/server/v3
	@$(GO) test -c -vet=off -ldflags '-s -w' -tags machine -o bin/helpers/ $(ON_MACHINES)
	@gcc -static -o bin/helpers/resolver-glibc functional/testdata/musl/resolver.c
	@musl-gcc -static -o bin/helpers/resolver-musl functional/testdata/musl/resolver.c

lab-programs: build lab-helpers bin/cosign bin/gotestsum bin/nfpm bin/pebble bin/pebble-challtestsrv bin/prometheus bin/sshd.tar bin/sudo.tar bin/fleetctl
	@$(MAKE) -s --keep-going released || true # the tests that need a release name it

test-images: PACKAGES += debootstrap musl-tools
test-images: deps build ## make and run stand-ins for the images that people use most (root)
	$(GO) test -count=1 -timeout 60m ./functional/images/ -all

# The package is only unpacked, in the lab's machines: installing it may upgrade the host's systemd.
bin/journal-remote:
	@mkdir -p bin; new=$$(mktemp -d "$$PWD/bin/new.XXXXXX"); trap 'rm -rf $$new' EXIT; set -e; mkdir $$new/debs; cd $$new/debs; \
	apt-cache show systemd-journal-remote >/dev/null 2>&1 || apt-get update -qq; \
	apt-get download -qq -o APT::Sandbox::User=root systemd-journal-remote $$(apt-cache depends systemd-journal-remote | awk '$$2 ~ /^libmicrohttpd/ {print $$2}'); \
	mv $$new/debs ../../journal-remote

test-journal-upload: PACKAGES += openssl
test-journal-upload: deps build bin/journal-remote ## follow the manual's recipe for systemd-journal-upload (root)
	$(GO) test -tags release -count=1 -v -run '^TestJournalUpload$$' ./functional/

.PHONY: test-provider test-tutorial
test-tutorial: deps build bin/nfpm bin/sshd.tar bin/pebble bin/pebble-challtestsrv ## type the tutorial on a laptop, for rented servers (root)
	$(GO) test -tags release -count=1 -v -timeout 30m -run '^TestTutorial$$' ./functional/

test-provider: deps build ## a provider's floating address under faults (root)
	$(GO) test -tags release -count=1 -v -timeout 30m -run '^TestRentedAddress' ./functional/

test-advice: deps build ## follow the advice of status about control machines and backups (root)
	$(GO) test -tags release -count=1 -v -timeout 30m -run '^TestAdviceFor' ./functional/

test-backups: deps build bin/seaweedfs ## backups on a real S3 server, in a drill, and during a prune (root)
	$(GO) test -tags release -count=1 -v -timeout 30m -run '^TestRepository' ./agent/volume/replica/keeper ./agent/volume/replica/restic ./functional/

.PHONY: test-two-machines
test-two-machines: deps build lab-programs ## the second machine's copy of the registry, under faults and in an upgrade (root)
	$(GO) test -tags release -count=1 -v -timeout 30m -run '^TestTwoMachines' ./functional/

test-rented: deps build lab-programs ## servers behind NAT: closed ports, a narrow path, new addresses, recovery (root)
	$(GO) test -tags release -count=1 -v -timeout 30m -run RentedServer ./functional/

test-upkeep: deps build lab-helpers ## a replicated unit while its machine is upgraded, reloaded, filled up and shut down (root)
	$(GO) test -tags release -count=1 -v -timeout 20m -run '^TestHolder(OutlastsUpkeep|MovesBeforeItsReboot)' ./functional/

.PHONY: test-settle
test-settle: deps build ## overlapping updates of a project, and versions that die while they are watched (root)
	$(GO) test -tags release -count=1 -v -run '^TestVersionSettlesOnce$$' ./functional/

test-workers: deps build lab-programs ## a worker and a private name, in an upgrade and a restore (root)
	$(GO) test -tags release -count=1 -v -run '^TestWorkerInAnUpgradeAndARestore$$' ./functional/

test-machine-add: deps build lab-helpers bin/sudo.tar ## machine add with sudo, firewalld and NAT, killed at each step (root)
	$(GO) test -tags release -count=1 -timeout 20m -run '^TestMachineAdd' ./functional/

test-upgrades: PACKAGES += openssh-client
test-upgrades: deps build bin/nfpm bin/pebble bin/pebble-challtestsrv bin/sshd.tar bin/sudo.tar bin/released/0.3 ## machine upgrade from 0.3: interrupted, stopped, and on small clusters (root)
	$(GO) test -tags release -count=1 -v -timeout 30m -run '^Test(MachineUpgrade|FreshServers)' ./functional/

test-ssh: deps build lab-programs ## each kind of command through one ssh login, and clients whose first machine dies (root)
	$(GO) test -tags release -count=1 -v -timeout 20m -run '^Test(EverythingOverSSH|ClientFollowsTheControlMachines)$$' ./functional/

test-auth: deps build lab-helpers bin/oauth2-proxy ## private sites behind the real oauth2-proxy, and guards under faults (root)
	$(GO) test -tags release -count=1 -v -run '^Test(PrivateSites|NoProxyKeepsOldGuards)$$' ./functional/

test-docker compose-corpus: PACKAGES += iptables musl-tools
test-docker: deps build lab-helpers bin/docker/docker-compose ## see that docker still does what the tests of compose expect; UPDATE=1 records it anew (root)
	$(GO) test -tags release -count=1 -v -run '^TestDockerReports$$' ./functional/ -args $(if $(UPDATE),-record-docker)

# docker's reports are kept for the next run. Remove them after a change of the probe.
REPORTS := bin/corpus
compose-corpus: $(CHECK_LABS) deps build lab-helpers bin/docker/docker-compose ## compare with docker on the compose files that the file CORPUS= lists (root; REPORTS=, LABS=)
	@[ -f '$(CORPUS)' ] || { echo "make: CORPUS='$(CORPUS)' is no file; name one that lists compose files beside it, as REPOSITORY/PATH" >&2; exit 1; }
	@mkdir -p '$(REPORTS)' && rm -f '$(REPORTS)'/p*.{cluster,cluster-plan,cluster-output,differences}
	$(GO) test -tags release -count=1 -v -run '^TestComposeCorpus$$' -timeout 0 -parallel $(or $(LABS),2) ./functional/ -args -corpus '$(abspath $(CORPUS))' -corpus-reports '$(abspath $(REPORTS))'

routes-corpus: ## count the files of that list whose labels keep all routes, and fail if one loses a guard (BEFORE=an older clusterctl-compose)
	@[ -f '$(CORPUS)' ] || { echo "make: CORPUS='$(CORPUS)' is no file; name one that lists compose files beside it, as REPOSITORY/PATH" >&2; exit 1; }
	$(GO) test -tags release -count=1 -v -run '^TestRoutesCorpus$$' ./cmd/clusterctl-compose/convert -args -corpus '$(abspath $(CORPUS))' -before '$(abspath $(BEFORE))'

# Other systems than this one's: names of Debian's releases. They are made once, and kept.
SYSTEMS := stable unstable
bin/systems/%:
	@echo "making the system $*; see $@.log"; mkdir -p $(@D); rm -rf --one-file-system $@.new
	@debootstrap --variant=minbase --include=systemd-sysv,dbus,libpam-systemd,iproute2,nftables,btrfs-progs,restic,procps,ca-certificates,busybox-static,curl,wget $* $@.new $(MIRROR) >$@.log 2>&1 || { \
	  tail -n 5 $@.log >&2; rm -rf --one-file-system $@.new; \
	  echo "make: debootstrap did not make $*; if the mirror can't be reached, try again later, or name another: MIRROR=URL" >&2; exit 1; }
	@mv $@.new $@

# One system that fails doesn't keep the next from being tried. What tests need and a system
# lacks is listed as skipped; cmd/manual/pages/systems.md has the table of it.
test-systems: PACKAGES += $(LAB_PACKAGES)
test-systems: $(CHECK_LABS) deps lab-programs ## run functional tests on machines with other systems and cgroup v2 (root; SYSTEMS=, TESTS= or MARK=)
	@[ -n '$(SYSTEMS)' ] || { echo "make: SYSTEMS= names no system; write it as SYSTEMS=stable" >&2; exit 1; }
	@failed=; for s in $(SYSTEMS); do root=$$PWD/bin/systems/$$s; \
	  $(MAKE) -s bin/systems/$$s && \
	  echo "$$(. $$root/usr/lib/os-release; echo $$PRETTY_NAME), $$(chroot $$root systemctl --version | sed -n 1p), Linux $$(uname -r)" && \
	  functional/tests.sh system $$root || failed="$$failed $$s"; done; \
	[ -z "$$failed" ] || { echo "make: failed on$$failed" >&2; exit 1; }

# A Debian release with its own kernel, as a virtual machine. It is made once, and kept.
GUEST := bookworm
bin/guests/%: functional/kernel/packages | deps
	@MIRROR='$(MIRROR)' functional/kernel/guest.sh make $* $@

test-kernel: PACKAGES += debootstrap qemu-system-x86
test-kernel: deps build bin/nfpm bin/guests/$(GUEST) ## run a few tests on Debian's own kernel, under qemu (root; GUEST=, TESTS=, MINUTES=)
	@functional/kernel/guest.sh test bin/guests/$(GUEST)

bin/guests-arm64/bookworm: functional/kernel/arm64.sh | deps
	@MIRROR='$(MIRROR)' $< $(@F) $@

test-arm64: PACKAGES += debootstrap qemu-system-arm cpio kmod
test-arm64: deps bin/guests-arm64/bookworm ## run the arm64 package on Debian's arm64 kernel, under qemu (root; DEB= one that is built already, MINUTES=)
	@[ -n '$(DEB)' ] || $(MAKE) -s package ARCHES=arm64 FORMATS=deb
	@functional/kernel/guest.sh arm64 bin/guests-arm64/bookworm $(or $(DEB),bin/packages/clusterd_*_arm64.deb)

test-dist: PACKAGES += locales rpm tzdata
test-dist: deps dist ## check the files of make dist, and that another user builds the same ones (root; CACHED=1 links and packs again, but reuses compiled code)
	$(GO) test -vet=off -tags release -count=1 -v -timeout 90m -run '^TestDist' ./functional/dist $(if $(CACHED),-args -build-cache "$$($(GO) env GOCACHE)")

SEED ?= 1
ROUNDS ?= 50
MACHINES ?= 3
faults: positive-ROUNDS positive-MACHINES deps build ## random faults on lab machines, ROUNDS= of them; SEED= says which (root)
	$(GO) test -count=1 -v -run '^TestOneCopyAfterRandomFaults$$' -timeout 0 ./functional/ -args -seed $(SEED) -rounds $(ROUNDS) -machines $(MACHINES)

CUTS ?= 100
power-cuts: positive-CUTS deps build ## power cuts during deployments, releases, moves and backups, CUTS= of them; SEED= says which (root)
	$(GO) test -count=1 -v -run '^TestRandomPowerCuts$$' -timeout 0 ./functional/ -args -seed $(SEED) -cuts $(CUTS)

FAULTS ?= 200
data-faults: PACKAGES += debootstrap
data-faults: positive-FAULTS deps build ## faults and operations under three replicated databases, FAULTS= of them; SEED= says which (root)
	$(GO) test -tags release -count=1 -v -run '^TestDatabasesSurvive$$' -timeout 0 ./functional/ -args -seed $(SEED) -data-faults $(FAULTS)

confirm-faults: PACKAGES += debootstrap
confirm-faults: positive-FAULTS deps build lab-helpers ## faults under three routes with confirm=replicated, FAULTS= of them; SEED= says which (root; MINUTES= ends it early, UNCONFIRMED=1 must find losses without the option)
	$(GO) test -tags release -count=1 -v -run '^TestNoConfirmedWriteIsLost$$' -timeout 0 ./functional/ -args -seed $(SEED) -confirm-faults $(FAULTS) $(if $(MINUTES),-confirm-for $(MINUTES)m) $(if $(UNCONFIRMED),-unconfirmed)

screenshots: PACKAGES += chromium-headless-shell fonts-inter
screenshots: deps build ## photograph the web page's views into bin/screenshots, and renew the README's picture (root)
	@mkdir -p bin/screenshots
	$(GO) test -count=1 -run '^TestWebViews$$' ./functional/ -args -screenshots '$(CURDIR)/bin/screenshots'
	@cp bin/screenshots/overview-light.png cmd/manual/pages/overview.png

bench: PACKAGES += $(LAB_PACKAGES) dnsmasq-base wireguard-tools wrk
bench: deps build lab-helpers bin/nfpm bin/pebble bin/pebble-challtestsrv bin/sshd.tar bin/rivals bin/released/0.3 ## measure clusters of lab machines, an hour (root)
	$(GO) test -run '^$$' -bench Answer ./agent/names/
	$(GO) test -run '^$$' -bench Change -benchtime 200x ./registry/server/networks/
	$(GO) test -run '^$$' -bench Proxy -benchtime 1x -timeout 20m ./cmd/clusterd-ingress/
	$(GO) test -run '^$$' -bench Spread -benchtime 1x ./registry/images/
	$(GO) test -run '^$$' -bench ScaleWeb -benchtime 1x ./engine/sim/hollow/
	$(GO) test -run '^$$' -bench . -skip '^Benchmark(Runtime|Compare|Peers|Calm|Confirmed)' -benchtime 1x -timeout 40m ./functional/
	$(GO) test -run '^$$' -bench '^BenchmarkConfirmed' -benchtime 1x -timeout 40m ./functional/

AGAINST := $(lastword $(RELEASES))
COMPARE = $(GO) test -vet=off -run '^$$' -bench '^Benchmark$(1)$$' -benchtime 1x -timeout 0 ./functional/ -args \
  -against '$(CURDIR)/bin/released/$(AGAINST)' -bench-rows '$(ROWS)' -bench-rounds $(ROUNDS)
bench-compare bench-peers: ROUNDS = 1
bench-compare: positive-ROUNDS deps build bin/released/$(AGAINST) ## fail if a row is repeatably 10 % worse than in the last release; 7 minutes (root; AGAINST=, ROWS=, ROUNDS=)
	$(call COMPARE,Compare)

bench-peers: PACKAGES += iptables
bench-peers: positive-ROUNDS deps build bin/docker/docker-compose $(if $(findstring release,$(PRODUCTS)),bin/released/$(AGAINST)) ## measure beside Docker Swarm and Compose; 8 minutes (root; PRODUCTS=, ROWS=, ROUNDS=)
	$(call COMPARE,Peers) -bench-products '$(PRODUCTS)'

bench-runtime: PACKAGES += runc podman bubblewrap
bench-runtime: deps build ## measure nsrun beside crun, runc, podman and bwrap (root)
	$(GO) test -run '^$$' -bench '^BenchmarkRuntime' -benchtime 1x -timeout 15m ./functional/
	$(GO) test -run '^$$' -bench '^BenchmarkPull' -benchtime 5x -timeout 15m ./agent/image/pull/

bench-scale: ## a million units on 10,000 hollow machines; 20 minutes, 16 GiB of memory
	$(GO) test -run '^$$' -bench '^BenchmarkScale' -benchtime 1x -timeout 60m ./engine/sim/hollow/

clean: ## remove what was built
	rm -rf bin
