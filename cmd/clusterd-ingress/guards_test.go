package main

import (
	"encoding/base64"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/clusterd/clusterd/functional/testutil/goal"
	"github.com/clusterd/clusterd/registry/ingress"
)

var (
	guardRounds = flag.Int("rounds", 21, "how often each proxy of BenchmarkProxyGuards has its turn")
	against     = flag.String("against", "0.5", "the build in bin/released that BenchmarkProxyGuards compares with")
)

// BenchmarkProxyGuards compares routes with and without guards to a route without guards in the
// last release. The proxies take turns, and get the same requests.
//
//test:benchtime 1x
//test:needs build bin/rivals bin/released/0.5
func BenchmarkProxyGuards(tb *testing.B) {
	b := bench{tb}
	instance := b.site()
	hash, err := bcrypt.GenerateFromPassword([]byte(benchPassword), bcrypt.DefaultCost)
	b.check(err)
	header := "--header=Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(benchUser+":"+benchPassword))
	open := ingress.Route{Path: "/open"} // beside a guarded route, it makes the proxy check each path
	allowed := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("127.0.0.0/8")}
	proxies := []*struct {
		name, dir   string
		route       ingress.Route
		lossMax     float64
		address     netip.AddrPort
		pid         int
		rates, cpus []float64
	}{
		{name: *against, dir: "released/" + *against + "/"},
		{name: "no options", lossMax: 0.02},
		{name: "allow=", route: ingress.Route{Allow: allowed}, lossMax: 0.1},
		{name: "a verified password", route: ingress.Route{Passwords: benchUser + ":" + string(hash)}, lossMax: 0.1},
	}
	for _, p := range proxies {
		p.route.Path = "/"
		p.address, p.pid = b.ingressFrom(bin+p.dir, instance, 1, p.route, open)
		b.await(p.address)
	}
	for round := range *guardRounds {
		for turn := range proxies {
			p := proxies[(round+turn)%len(proxies)]
			before := b.cpuMicroseconds(p.pid)
			rate, _, requests := b.wrk(p.address, header)
			p.rates, p.cpus = append(p.rates, rate), append(p.cpus, (b.cpuMicroseconds(p.pid)-before)/requests)
		}
	}
	released := proxies[0]
	fmt.Printf("\n%-22s %12s %8s %16s %8s\n", "", "requests/s", "ratio", "CPU µs/request", "ratio")
	for _, p := range proxies {
		fmt.Printf("%-22s %12.0f %8.3f %16.1f %8.3f\n", p.name, median(p.rates), medianRatio(p.rates, released.rates), median(p.cpus), medianRatio(p.cpus, released.cpus))
	}
	for _, p := range proxies[1:] {
		what := "requests a second with " + p.name + ", ratio to " + *against
		goal.AtLeast(b, what, medianRatio(p.rates, released.rates), 1-p.lossMax)
	}
	b.ReportMetric(0, "ns/op")
}

// cpuMicroseconds adds up the time that the threads of a process have run. Go's threads don't end.
func (b bench) cpuMicroseconds(pid int) (sum float64) {
	dir := fmt.Sprintf("/proc/%d/task/", pid)
	threads, err := os.ReadDir(dir)
	b.check(err)
	for _, thread := range threads {
		text, err := os.ReadFile(dir + thread.Name() + "/schedstat")
		b.check(err)
		nanoseconds, err := strconv.ParseFloat(strings.Fields(string(text))[0], 64)
		b.check(err)
		sum += nanoseconds / 1000
	}
	return sum
}
