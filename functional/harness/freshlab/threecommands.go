package freshlab

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/website"
)

// HelloProject is a site that answers GET and POST at HelloURL.
const HelloProject = `name: hello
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
	HelloURL = "https://hello.example.org/cgi-bin/hello"
	// HelloAddress is where the site's name leads: to m1.
	HelloAddress = "10.77.0.11"
)

// ThreeCommands starts the ACME server, and returns what ann has to type.
func (f *Hosts) ThreeCommands() []string {
	f.Helper()
	return []string{
		"clusterctl machine add --yes root@" + strings.Join(f.Servers, " root@"),
		"clusterctl ingress enable --email ops@example.org " + f.ServeACME(HelloAddress),
		"clusterctl apply --yes compose.yaml",
	}
}

// SeesHello waits until the laptop gets the site from each server, with the ACME server's certificate.
func (f *Hosts) SeesHello() website.Visitor {
	f.Helper()
	for _, m := range f.Servers {
		f.Eventually(m+" serves the site", 2*cluster.Soon, func() (string, bool) {
			r := f.Tries("curl -sSf -m 10 --cacert acme-sites.pem --connect-to ::" + m + " " + HelloURL)
			return r.String(), r.Stdout == "hello world\n"
		})
	}
	return website.VisitTrusting(f.Cluster, f.Type("cat acme-sites.pem"), HelloAddress, false)
}

// DisturbsNothing does something while a visitor sends requests. None fails, and no unit restarts.
func (f *Hosts) DisturbsNothing(v website.Visitor, url string, units []string, do func()) {
	f.Helper()
	f.BecomeActive(units...)
	before := packaging.Runs(f.Cluster, units)
	stop := v.Load(url, 10)
	defer stop()
	do()
	requests, failures := stop()
	f.Logf("%d of %d requests failed", len(failures), requests)
	if requests == 0 || len(failures) > 0 {
		f.Error(strings.Join(failures[:min(len(failures), 10)], "\n"))
	}
	if after := packaging.Runs(f.Cluster, units); after != before {
		f.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

// IsRefused types a line that must fail with a code, and say all of words.
func (f *Hosts) IsRefused(line string, code int, words ...string) {
	f.Helper()
	r := f.Tries(line)
	for _, word := range words {
		if r.Code != code || !strings.Contains(r.Stderr, word) {
			f.Fatalf("laptop$ %s: want exit code %d and %q, got %v", line, code, word, r)
		}
	}
}

// HavePackages checks the versions of the servers' packages, in their order.
func (f *Hosts) HavePackages(want ...string) {
	f.Helper()
	var got []string
	for _, m := range f.Servers {
		got = append(got, f.Must(m, "dpkg-query", "-W", "-f", "${Version}", "clusterd"))
	}
	if !slices.Equal(got, want) {
		f.Fatalf("the servers have %v, want %s", got, want)
	}
}

// CanRestore checks the backup of an upgrade on m1, with the command that the upgrade has printed.
func (f *Hosts) CanRestore(said string) {
	f.Helper()
	found := regexp.MustCompile(`(?s) saved in (\S+).* clusterd restore ([^\n]+)`).FindStringSubmatch(said)
	if found == nil {
		f.Fatalf("no backup is named in:\n%s", said)
	}
	if open := f.Type("find " + filepath.Dir(found[1]) + " -perm /077"); open != "" {
		f.Errorf("other users can read:\n%s", open)
	}
	f.Type(fmt.Sprintf("tar -c -C %s . | ssh root@m1 'cd $(mktemp -d) && tar -x && clusterd restore --check %s'", found[1], found[2]))
}
