package names

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"

	"github.com/clusterd/clusterd/registry/api"
)

// BenchmarkAnswer asks for a name that is known already, here and of dnsmasq, one question
// after the other.
func BenchmarkAnswer(b *testing.B) {
	ask := func(b *testing.B, address string) {
		m := new(dns.Msg).SetQuestion("api.cluster.internal.", dns.TypeA)
		conn, err := dns.Dial("udp", address)
		if err != nil {
			b.Fatal(err)
		}
		defer conn.Close()
		for b.Loop() {
			if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
				b.Fatal(err)
			}
			if err := conn.WriteMsg(m); err != nil {
				b.Fatal(err)
			}
			if answer, err := conn.ReadMsg(); err != nil || len(answer.Answer) != 1 {
				b.Fatalf("%v %v", answer, err)
			}
		}
	}
	b.Run("cluster", func(b *testing.B) {
		packets, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			b.Fatal(err)
		}
		cache := NewCache(nil, slog.New(slog.DiscardHandler))
		cache.names["api"] = &cacheEntry{known: true, found: api.NamedUnits{Places: apiPlaces[:1]}}
		callers := NewCallers(netip.Addr.IsLoopback)
		// The limit for one caller would set the pace.
		callers.find(netip.MustParseAddr("127.0.0.1")).questions.SetLimit(rate.Inf)
		s := NewServer(Config{Zone: "cluster.internal.", Cache: cache, Callers: callers, Log: cache.log})
		ctx, cancel := context.WithCancel(b.Context())
		ended := make(chan error)
		go func() { ended <- s.Serve(ctx, []*net.UDPConn{packets}, nil) }()
		ask(b, packets.LocalAddr().String())
		cancel()
		if err := <-ended; err != nil {
			b.Error(err)
		}
	})
	b.Run("dnsmasq", func(b *testing.B) {
		const port = "10553"
		other := exec.CommandContext(b.Context(), "dnsmasq", "-k", "-C", "/dev/null", "-h", "-R", "-u", "root", "-p", port,
			"--listen-address=127.0.0.1", "--bind-interfaces", "--address=/api.cluster.internal/10.0.0.1")
		if err := other.Start(); err != nil {
			b.Fatal(fmt.Errorf("%w; install dnsmasq-base", err))
		}
		defer other.Wait()
		defer other.Process.Kill()
		for begun := time.Now(); ; {
			m := new(dns.Msg).SetQuestion("api.cluster.internal.", dns.TypeA)
			if _, err := dns.Exchange(m, "127.0.0.1:"+port); err == nil {
				break
			} else if time.Since(begun) > 5*time.Second {
				b.Fatal(err)
			}
		}
		ask(b, "127.0.0.1:"+port)
	})
}
