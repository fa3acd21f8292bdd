package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/goal"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const (
	tcpSample  = time.Second
	bulkBytes  = 1 << 20
	smallBytes = 100
)

// tcpLoad is a number of connections, each of which sends a request and reads its answer, again and again.
type tcpLoad struct {
	name                      string
	connections               int
	requestBytes, answerBytes int
}

var tcpLoads = []tcpLoad{
	{"MiB to 4 callers", 4, 1, bulkBytes},
	{"MiB from 4 callers", 4, bulkBytes, 1},
	{"round trips of 32 callers", 32, smallBytes, smallBytes},
	{"round trips of 1 caller", 1, smallBytes, smallBytes},
}

// tcpProxy is one side of the comparison, with its samples.
type tcpProxy struct {
	name        string
	address     netip.AddrPort
	pid         int
	rates, cpus []float64
}

// BenchmarkProxyTCP compares a TCP route to HAProxy in mode tcp, on loopback. HAProxy runs as it does
// by default, and with splice(2); the goal is set against the faster of the two. They take turns.
//
//test:benchtime 1x
//test:needs build bin/rivals
func BenchmarkProxyTCP(tb *testing.B) {
	for _, load := range tcpLoads {
		tb.Run(load.name, func(tb *testing.B) { bench{tb}.compareTCP(load) })
	}
}

func (b bench) compareTCP(load tcpLoad) {
	instance := b.answerer(load)
	ours := b.tcpRoute(instance)
	rivals := []*tcpProxy{
		b.tcpHAProxy("HAProxy", instance, ""),
		b.tcpHAProxy("HAProxy, splicing", instance, " option splice-request\n option splice-response\n"),
	}
	proxies := append([]*tcpProxy{ours}, rivals...)
	for round := range rounds {
		for turn := range proxies {
			p := proxies[(round+turn)%len(proxies)]
			connections := b.connect(p.address, load.connections)
			before := b.cpuMicroseconds(p.pid)
			begun := time.Now()
			exchanges := b.exchange(connections, load)
			p.rates = append(p.rates, exchanges/time.Since(begun).Seconds())
			p.cpus = append(p.cpus, (b.cpuMicroseconds(p.pid)-before)/exchanges)
		}
	}
	fmt.Printf("\n%-26s %10s %12s %12s %12s\n", load.name, "a second", "ours ÷ this", "CPU µs each", "ours ÷ this")
	for _, p := range proxies {
		fmt.Printf("%-26s %10.0f %12.2f %12.1f %12.2f\n", p.name,
			median(p.rates), medianRatio(ours.rates, p.rates), median(p.cpus), medianRatio(ours.cpus, p.cpus))
	}
	ratio := min(medianRatio(ours.rates, rivals[0].rates), medianRatio(ours.rates, rivals[1].rates))
	goal.AtLeast(b, "a second, ratio to the faster HAProxy", ratio, 0.8)
	b.ReportMetric(0, "ns/op")
}

// answerer starts the instance behind all proxies.
func (b bench) answerer(load tcpLoad) netip.AddrPort {
	l := b.listen("tcp", "127.0.0.1:0")
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go load.answer(conn)
		}
	}()
	return l.Addr().(*net.TCPAddr).AddrPort()
}

func (load tcpLoad) answer(conn net.Conn) {
	defer conn.Close()
	request := make([]byte, load.requestBytes)
	answer := make([]byte, load.answerBytes)
	for {
		if _, err := io.ReadFull(conn, request); err != nil {
			return
		}
		if _, err := conn.Write(answer); err != nil {
			return
		}
	}
}

// tcpRoute admits only loopback, since the proxy listens at all addresses of the host.
func (b bench) tcpRoute(instance netip.AddrPort) *tcpProxy {
	p := &tcpProxy{name: "clusterd", address: b.freeAddress()}
	serving := ingress.Instance{InstanceID: ingress.InstanceID{Unit: "tcp.service", Machine: "m1"}, Address: instance,
		Ready: true}
	loopback := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	routes := []ingress.Route{{Path: "/", Allow: loopback, Instances: []ingress.Instance{serving}}}
	table := ingress.Table{Revision: 1, TCP: []ingress.Host{{Name: route.TCP(p.address.Port()).Host, Routes: routes}}}
	_, p.pid = b.ingressWith(bin, b.TempDir(), table)
	return p
}

func (b bench) tcpHAProxy(name string, instance netip.AddrPort, options string) *tcpProxy {
	address := b.freeAddress()
	config := fmt.Sprintf("listen proxy\n mode tcp\n bind %s\n%s server instance %s\n", address, options, instance)
	cmd := exec.Command(bin+"rivals/usr/sbin/haproxy", "-f", b.write(haproxyDefaults+config))
	b.start(cmd)
	return &tcpProxy{name: name, address: address, pid: cmd.Process.Pid}
}

// connect waits until a proxy listens.
func (b bench) connect(address netip.AddrPort, count int) (connections []net.Conn) {
	deadline := time.Now().Add(time.Minute)
	for tick := time.Tick(50 * time.Millisecond); len(connections) < count; {
		conn, err := net.Dial("tcp", address.String())
		switch {
		case err == nil:
			connections = append(connections, conn)
		case time.Now().After(deadline):
			b.Fatal(err)
		default:
			<-tick
		}
	}
	return connections
}

// exchange uses the connections for one sample, closes them, and returns how many answers came.
func (b bench) exchange(connections []net.Conn, load tcpLoad) (answers float64) {
	end := time.Now().Add(tcpSample)
	counts := make([]int, len(connections))
	errs := make([]error, len(connections))
	var calling sync.WaitGroup
	for i, conn := range connections {
		calling.Go(func() { counts[i], errs[i] = load.callUntil(conn, end) })
	}
	calling.Wait()
	b.check(errors.Join(errs...))
	for _, count := range counts {
		answers += float64(count)
	}
	return answers
}

func (load tcpLoad) callUntil(conn net.Conn, end time.Time) (answers int, err error) {
	defer conn.Close()
	if err := conn.SetDeadline(end.Add(time.Minute)); err != nil {
		return 0, err
	}
	request := make([]byte, load.requestBytes)
	answer := make([]byte, load.answerBytes)
	for ; time.Now().Before(end); answers++ {
		if _, err := conn.Write(request); err != nil {
			return answers, err
		}
		if _, err := io.ReadFull(conn, answer); err != nil {
			return answers, err
		}
	}
	return answers, nil
}
