package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/goal"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const (
	bin    = "../../bin/"
	rounds = 11

	benchUser, benchPassword = "ann", "correct-horse"

	haproxyDefaults = "global\n maxconn 400\ndefaults\n mode http\n timeout connect 5s\n timeout client 1m\n timeout server 1m\n"
	// wrkScript holds the requests back until the handshakes are over, and counts from there. A
	// handshake costs wrk 10 ms, during which it reads no answer: that would be the 99th percentile.
	wrkScript = `local ffi = require("ffi")
ffi.cdef("int clock_gettime(int, long *);")
local time, monotonic = ffi.new("long[2]"), 1
local function now()
	ffi.C.clock_gettime(monotonic, time)
	return tonumber(time[0]) * 1000 + tonumber(time[1]) / 1e6
end
local begin = now() + 1500
function delay() return math.max(0, begin - now()) end
function done(summary) print("Rate: " .. summary.requests / (summary.duration / 1e6 - 1.5)) end
`
	caddyfile = `{
	admin off
	auto_https off
	ocsp_stapling off
	servers {
		protocols h1 h2
	}
}
https://localhost:%d {
	bind 127.0.0.1
	tls %s %[2]s
	reverse_proxy %s {
		transport http {
			keepalive_idle_conns_per_host 128
		}
	}
}
`
)

type bench struct{ *testing.B }

// BenchmarkProxy runs wrk against the three proxies in turns, on loopback. All have the same
// certificate and the same instance. Only clusterd-ingress writes an access log.
//
//test:benchtime 1x
//test:needs build bin/rivals
func BenchmarkProxy(tb *testing.B) {
	b := bench{tb}
	instance := b.site()
	ours, pid := b.ingress(instance, 1)
	resting := b.restingMiB(ours, pid)

	certificate, caddy, haproxy := b.write(b.certificate("localhost")), b.freeAddress(), b.freeAddress()
	b.start(exec.Command(bin+"rivals/usr/bin/caddy", "run", "--adapter", "caddyfile", "--config", b.write(fmt.Sprintf(caddyfile, caddy.Port(), certificate, instance))))
	b.haproxy("listen proxy\n bind %s ssl crt %s\n option forwardfor\n server site %s\n", haproxy, certificate, instance)
	var rates, tails [3][]float64
	proxies := []netip.AddrPort{ours, caddy, haproxy}
	for round := range rounds {
		for turn := range proxies {
			i := (round + turn) % len(proxies)
			rate, tail, _ := b.wrk(proxies[i])
			rates[i], tails[i] = append(rates[i], rate), append(tails[i], tail)
		}
	}
	const row = "%-32s %10.1f %10.1f %10.1f %10.2f %10.2f   better than Caddy\n"
	fmt.Printf("\n%-32s %10s %10s %10s %10s %10s   goal\n", "", "clusterd", "Caddy", "HAProxy", "÷ Caddy", "÷ HAProxy")
	for i, values := range [][3][]float64{rates, tails} {
		fmt.Printf(row, []string{"requests a second over TLS", "99th percentile, ms"}[i], median(values[0]), median(values[1]), median(values[2]),
			medianRatio(values[0], values[1]), medianRatio(values[0], values[2]))
	}
	const memoryRow = "%-32s %10.1f %46s%s\n"
	fmt.Printf(memoryRow, "memory at rest, MiB", resting, "", "≤ 20")
	fmt.Printf(memoryRow, "the same, after the load", b.restingMiB(ours, pid), "", "")
	ours, pid = b.ingress(instance, 1000)
	b.visit(ours, 1000)
	withRoutes := b.restingMiB(ours, pid)
	fmt.Printf(memoryRow, "the same, with 1,000 routes", withRoutes, "", "≤ 45")
	goal.AtLeast(b, "requests a second, ratio to Caddy", medianRatio(rates[0], rates[1]), 1)
	goal.AtMost(b, "99th percentile, ratio to Caddy", medianRatio(tails[0], tails[1]), 1)
	goal.AtMost(b, "memory at rest, MiB", resting, 20)
	goal.AtMost(b, "memory with 1,000 routes, MiB", withRoutes, 45) // a resident ballast adds 16
	b.ReportMetric(0, "ns/op")
}

// site starts the instance behind all proxies.
func (b bench) site() netip.AddrPort {
	instance := b.freeAddress()
	b.haproxy("frontend site\n bind %s\n http-request return status 200 content-type text/plain string %s\n", instance, strings.Repeat("x", 1000))
	return instance
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// medianRatio compares round by round, so that a change of the host's load affects both sides.
func medianRatio(ours, theirs []float64) float64 {
	ratios := make([]float64, len(ours))
	for i := range ours {
		ratios[i] = ours[i] / theirs[i]
	}
	return median(ratios)
}

func (b bench) check(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b bench) write(text string) string {
	path := filepath.Join(b.TempDir(), "file")
	b.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (b bench) listen(network, address string) net.Listener {
	l, err := net.Listen(network, address)
	b.check(err)
	b.Cleanup(func() { l.Close() })
	return l
}

func (b bench) freeAddress() netip.AddrPort {
	l := b.listen("tcp", "127.0.0.1:0")
	defer l.Close()
	return l.Addr().(*net.TCPAddr).AddrPort()
}

// ownSession gives a program its own share of the processors, as a service has.
func ownSession() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
}

func (b bench) start(cmd *exec.Cmd) {
	log, err := os.Create(filepath.Join(b.TempDir(), "log"))
	b.check(err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, ownSession()
	cmd.Env = append(cmd.Env, "HOME="+b.TempDir(), "LD_LIBRARY_PATH="+bin+"rivals/libraries")
	if err := cmd.Start(); err != nil {
		b.Fatalf("%v; make bench builds and fetches the programs", err)
	}
	b.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if said, _ := os.ReadFile(log.Name()); b.Failed() {
			b.Logf("%s: %.2000s", cmd, said)
		}
	})
}

func (b bench) haproxy(format string, args ...any) {
	b.start(exec.Command(bin+"rivals/usr/sbin/haproxy", "-f", b.write(haproxyDefaults+fmt.Sprintf(format, args...))))
}

// certificate returns a certificate and its key, in PEM.
func (b bench) certificate(host route.Host) string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	b.check(err)
	template := &x509.Certificate{DNSNames: []string{string(host)}, NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 3, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	b.check(err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	b.check(err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})) + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}

func hostOf(i int) route.Host {
	if i == 0 {
		return "localhost"
	}
	return route.Host(fmt.Sprintf("site%04d.test", i))
}

// visit calls each route once, so that its certificate and its instance are in use.
func (b bench) visit(address netip.AddrPort, routes int) {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", address.String()) },
	}}
	for i := range routes {
		res, err := client.Get("https://" + string(hostOf(i)))
		b.check(err)
		if res.Body.Close(); res.StatusCode != http.StatusOK {
			b.Fatalf("%s: %s", hostOf(i), res.Status)
		}
	}
}

// ingress starts the program as systemd does. Each route has a host, a certificate and a unit of its own.
func (b bench) ingress(instance netip.AddrPort, routes int) (https netip.AddrPort, pid int) {
	return b.ingressFrom(bin, instance, routes, ingress.Route{Path: "/"})
}

func (b bench) ingressFrom(programDir string, instance netip.AddrPort, hosts int, paths ...ingress.Route) (https netip.AddrPort, pid int) {
	dir := b.TempDir()
	b.check(os.Mkdir(dir+"/certificates", 0o700))
	table := ingress.Table{Revision: 1}
	for i := range hosts {
		host := hostOf(i)
		serving := ingress.Instance{InstanceID: ingress.InstanceID{Unit: unit.Name(host + ".service"), Machine: "m1"}, Address: instance, Ready: true}
		routes := slices.Clone(paths)
		for i := range routes {
			routes[i].Instances = []ingress.Instance{serving}
		}
		table.Hosts = append(table.Hosts, ingress.Host{Name: host, Routes: routes})
		b.check(os.WriteFile(dir+"/certificates/"+string(host), []byte(b.certificate(host)), 0o600))
	}
	return b.ingressWith(programDir, dir, table)
}

// ingressWith gives the program a table, and dir for its state.
func (b bench) ingressWith(programDir, dir string, table ingress.Table) (https netip.AddrPort, pid int) {
	relay := http.NewServeMux()
	relay.HandleFunc(api.PathPrefix+ingress.FollowCall.Path, func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(table)
		for tick := time.Tick(api.WatchBeat); http.NewResponseController(w).Flush() == nil; <-tick {
			fmt.Fprintln(w)
		}
	})
	go http.Serve(b.listen("unix", dir+"/relay"), relay)

	cmd := exec.Command("/bin/sh", "-c", `LISTEN_PID=$$ exec "$@"`, "sh", programDir+"clusterd-ingress", "serve", "--relay", dir+"/relay")
	cmd.Env = []string{"LISTEN_FDS=3", "STATE_DIRECTORY=" + dir, "RUNTIME_DIRECTORY=" + dir}
	secure := b.listen("tcp", "127.0.0.1:0")
	for _, l := range []net.Listener{b.listen("tcp", "127.0.0.1:0"), secure, b.listen("unix", dir+"/control")} {
		file, err := l.(interface{ File() (*os.File, error) }).File()
		b.check(err)
		defer file.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	b.start(cmd)
	return secure.Addr().(*net.TCPAddr).AddrPort(), cmd.Process.Pid
}

// await returns a proxy's URL when it answers there.
func (b bench) await(address netip.AddrPort) string {
	url := fmt.Sprintf("https://localhost:%d/", address.Port())
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	for tick, deadline := time.Tick(50*time.Millisecond), time.Now().Add(time.Minute); ; <-tick {
		res, err := client.Get(strings.Replace(url, "//", "//"+benchUser+":"+benchPassword+"@", 1))
		if err == nil {
			if res.Body.Close(); res.StatusCode == http.StatusOK {
				return url
			}
		}
		if time.Now().After(deadline) {
			b.Fatalf("%s: %v, %v", url, res, err)
		}
	}
}

func (b bench) restingMiB(address netip.AddrPort, pid int) float64 {
	b.await(address)
	time.Sleep(3 * memoryCheck) // the rest that is measured
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	b.check(err)
	kib, err := strconv.ParseFloat(b.find(`VmRSS:\s*(\d+)`, status), 64)
	b.check(err)
	return kib / 1024
}

func (b bench) wrk(address netip.AddrPort, flags ...string) (perSecond, tailMs, requests float64) {
	cmd := exec.Command("wrk", "--threads=1", "--connections=32", "--duration=4s", "--timeout=4s", "--latency", "--script", b.write(wrkScript), b.await(address))
	cmd.Args = slices.Insert(cmd.Args, 1, flags...)
	cmd.SysProcAttr = ownSession()
	out, err := cmd.CombinedOutput()
	if err != nil || regexp.MustCompile(`Non-2xx|Socket errors|\s0 requests`).Match(out) {
		b.Fatalf("wrk: %v\n%s", err, out)
	}
	perSecond, err = strconv.ParseFloat(b.find(`Rate:\s*(\S+)`, out), 64)
	b.check(err)
	tail, err := time.ParseDuration(b.find(`\n\s*99%\s*(\S+)`, out))
	b.check(err)
	requests, err = strconv.ParseFloat(b.find(`(\d+) requests in`, out), 64)
	b.check(err)
	return perSecond, tail.Seconds() * 1000, requests
}

func (b bench) find(pattern string, text []byte) string {
	found := regexp.MustCompile(pattern).FindSubmatch(text)
	if found == nil {
		b.Fatalf("no %s in:\n%s", pattern, text)
	}
	return string(found[1])
}
