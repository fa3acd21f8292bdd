package functional

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// helloProject is a site that answers GET and POST at helloURL.
const helloProject = `name: hello
services:
  web:
    image: busybox
    init: true
    restart: always
    command:
      - sh
      - -c
      - |
        mkdir -p /www/cgi-bin && cd /www
        printf '%s\n' '#!/bin/sh' 'echo Content-Type: text/plain; echo; echo hello world' >cgi-bin/hello
        chmod +x cgi-bin/hello && exec httpd -f -p 8080
    x-cluster:
      Route: hello.example.org
      RoutePort: 8080
`

const (
	helloURL = "https://hello.example.org/cgi-bin/hello"
	// helloAddress is where the site's name leads: to m1.
	helloAddress = "10.77.0.11"
)

// TestThreeCommands goes from three fresh servers and an unpacked archive to an HTTPS site, as a
// user without root. It then upgrades the cluster from the next archive, under load.
func TestThreeCommands(t *testing.T) {
	takeTurn(t)
	f := freshServers(t, lab.Options{Name: "three"})
	f.unpack(nativeArchive(t, presentVersion))
	f.write("compose.yaml", helloProject+"      UpdateSettle: 1\n")
	for _, line := range f.threeCommands() {
		begun := time.Now()
		said := f.types(line + " 2>&1")
		t.Logf("laptop$ %s # %v\n%s", line, time.Since(begun), said)
	}
	visitor := f.seesHello()
	for _, m := range f.servers {
		f.must(m, "sh", "-c", "iptables -S INPUT | grep -qx -e '-P INPUT DROP'")
	}

	f.unpack(nativeArchive(t, laterVersion))
	f.isRefused("clusterctl machine upgrade --all", 2, "Upgrade 3 machines?")
	f.havePackages(presentVersion, presentVersion, presentVersion)
	var said string
	f.disturbsNothing(visitor, helloURL, []string{"hello-web.service"}, func() {
		said = f.types("clusterctl machine upgrade --all --yes")
	})
	f.havePackages(laterVersion, laterVersion, laterVersion)
	for _, m := range f.servers {
		f.runsNewPrograms(m)
	}
	f.canRestore(said)
	if said := f.types("clusterctl machine upgrade --all"); strings.Count(said, "it has "+laterVersion+" already") != 3 {
		t.Errorf("a second upgrade says:\n%s", said)
	}
}

// threeCommands starts the ACME server, and returns what ann has to type.
func (f *fresh) threeCommands() []string {
	f.Helper()
	return []string{
		"clusterctl machine add --yes root@" + strings.Join(f.servers, " root@"),
		"clusterctl ingress enable --email ops@example.org " + f.serveACME(helloAddress),
		"clusterctl apply --yes compose.yaml",
	}
}

// seesHello waits until the laptop gets the site from each server, with the ACME server's certificate.
func (f *fresh) seesHello() visitor {
	f.Helper()
	for _, m := range f.servers {
		f.eventually(m+" serves the site", 2*soon, func() (string, bool) {
			r := f.tries("curl -sSf -m 10 --cacert acme-sites.pem --connect-to ::" + m + " " + helloURL)
			return r.String(), r.stdout == "hello world\n"
		})
	}
	return f.visitTrusting(f.types("cat acme-sites.pem"), helloAddress, false)
}

// disturbsNothing does something while a visitor sends requests. None fails, and no unit restarts.
func (f *fresh) disturbsNothing(v visitor, url string, units []string, do func()) {
	f.Helper()
	f.becomeActive(units...)
	before := f.runs(units)
	stop := v.load(url, 10)
	defer stop()
	do()
	requests, failures := stop()
	f.Logf("%d of %d requests failed", len(failures), requests)
	if requests == 0 || len(failures) > 0 {
		f.Error(strings.Join(failures[:min(len(failures), 10)], "\n"))
	}
	if after := f.runs(units); after != before {
		f.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

// isRefused types a line that must fail with a code, and say all of words.
func (f *fresh) isRefused(line string, code int, words ...string) {
	f.Helper()
	r := f.tries(line)
	for _, word := range words {
		if r.code != code || !strings.Contains(r.stderr, word) {
			f.Fatalf("laptop$ %s: want exit code %d and %q, got %v", line, code, word, r)
		}
	}
}

// havePackages checks the versions of the servers' packages, in their order.
func (f *fresh) havePackages(want ...string) {
	f.Helper()
	var got []string
	for _, m := range f.servers {
		got = append(got, f.must(m, "dpkg-query", "-W", "-f", "${Version}", "clusterd"))
	}
	if !slices.Equal(got, want) {
		f.Fatalf("the servers have %v, want %s", got, want)
	}
}

// canRestore checks the backup of an upgrade on m1, with the command that the upgrade has printed.
func (f *fresh) canRestore(said string) {
	f.Helper()
	found := regexp.MustCompile(`(?s) saved in (\S+).* clusterd restore ([^\n]+)`).FindStringSubmatch(said)
	if found == nil {
		f.Fatalf("no backup is named in:\n%s", said)
	}
	if open := f.types("find " + filepath.Dir(found[1]) + " -perm /077"); open != "" {
		f.Errorf("other users can read:\n%s", open)
	}
	f.types(fmt.Sprintf("tar -c -C %s . | ssh root@m1 'cd $(mktemp -d) && tar -x && clusterd restore --check %s'", found[1], found[2]))
}
