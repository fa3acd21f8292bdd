package names

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/agent/service/names/asker"
)

// Config is what a server needs.
type Config struct {
	Zone  Zone
	Cache *Cache
	// Resolv is the file with the machine's own name servers, /etc/resolv.conf.
	Resolv string
	// Attached is the file with the networks of containers, see network.Dir.AttachedFile.
	Attached string
	// Sets has the renamed sets of services, see asker.Sets.
	Sets string
	// Overlays has this machine's overlay networks; empty: it has none.
	Overlays overlay.Dir
	// Callers says who may ask.
	Callers *Callers
	Log     *slog.Logger
}

// Server answers questions for names.
type Server struct {
	Config
	others   upstreams
	attached attached
	overlays overlays
	searches searches
	askers   asker.Sets
	routed   routed
}

// NewServer makes a server that is reached at these addresses.
func NewServer(c Config, at ...netip.Addr) *Server {
	return &Server{
		Config: c, others: upstreams{file: c.Resolv, ours: at, port: "53"},
		attached: attached{file: c.Attached}, overlays: overlays{dir: c.Overlays, log: c.Log},
		routed: routed{elsewhere: map[string]bool{}}, askers: asker.Sets{Dir: c.Sets, Cgroups: "/sys/fs/cgroup"},
	}
}

const (
	// lookMax is how long a name of the cluster is looked for.
	lookMax = 2 * time.Second
	// guessMax is the same for one that may be somebody else's.
	guessMax = 300 * time.Millisecond
	// questionMax bounds a question in bytes; this size passes every network without fragments.
	questionMax = 1232
	// lastMax is how long a server that stops waits for answers of others.
	lastMax = time.Second
)

// Serve answers on sockets until ctx ends, and then answers what was asked by that time. What is
// asked later waits in the sockets for the next server, if others hold them open, too.
func (s *Server) Serve(ctx context.Context, packets []*net.UDPConn, streams []net.Listener) error {
	var servers []*dns.Server
	var finish []func(ended <-chan struct{}) // before a server is told to end
	for _, p := range packets {
		t, err := newFairConn(p, s.Callers)
		if err != nil {
			return err
		}
		servers, finish = append(servers, &dns.Server{PacketConn: t, UDPSize: questionMax}), append(finish, t.finish)
	}
	for _, l := range streams {
		servers, finish = append(servers, &dns.Server{Listener: s.Callers.listener(l)}), append(finish, func(<-chan struct{}) {})
	}
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error {
		s.attached.follow(ctx, s.Cache, &s.overlays)
		return nil
	})
	late, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(lastMax, cancel) })()
	for i, server := range servers {
		server.Handler = dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) { s.reply(late, w, r) })
		started, ended := make(chan struct{}), make(chan struct{})
		server.NotifyStartedFunc = func() { close(started) }
		all.Go(func() error {
			defer close(ended)
			return server.ActivateAndServe()
		})
		all.Go(func() error {
			<-ctx.Done()
			select {
			case <-started:
				finish[i](ended)
				return server.Shutdown()
			case <-ended:
				return nil
			}
		})
	}
	return all.Wait()
}

// reply answers a question, or lets the machine's own servers answer it.
func (s *Server) reply(ctx context.Context, w dns.ResponseWriter, r *dns.Msg) {
	from, _ := netip.ParseAddrPort(w.RemoteAddr().String()) // UDP and TCP have no other form
	to, _ := netip.ParseAddrPort(w.LocalAddr().String())    // likewise
	if r.Opcode == dns.OpcodeQuery && r.Question[0].Qclass == dns.ClassINET {
		if m := s.own(ctx, r, socket{w.RemoteAddr().Network(), from}, to.Addr().Unmap()); m != nil {
			m.Compress = true
			m.Truncate(int(sizeFor(w.RemoteAddr().Network(), r)))
			s.write(w.WriteMsg(m))
			return
		}
	}
	if s.attached.isEnclosed(from.Addr().Unmap()) { // a question would carry data out
		m := new(dns.Msg).SetRcode(r, dns.RcodeNameError) // after which a resolver's search goes on
		m.RecursionAvailable = true
		s.write(w.WriteMsg(m))
		return
	}
	done, ok := s.Callers.begin(w.RemoteAddr())
	if !ok {
		return // as if it were lost: a client that asks that much asks again
	}
	defer done()
	answer, err := s.forward(ctx, w.RemoteAddr().Network(), r, to.Addr().Unmap())
	switch {
	case ctx.Err() != nil:
		return // the client asks again, and finds the next server
	case err != nil:
		s.Log.Debug("no answer from the machine's name servers", "name", r.Question[0].Name, "error", err)
		code := dns.RcodeServerFailure
		if errors.Is(err, errAlone) && dns.CountLabel(r.Question[0].Name) == 1 {
			code = dns.RcodeNameError // only the cluster has such names here
		}
		s.write(w.WriteMsg(new(dns.Msg).SetRcode(r, code)))
		return
	}
	_, err = w.Write(answer)
	s.write(err)
}

func (s *Server) write(err error) {
	if err != nil {
		s.Log.Debug("answer not delivered", "error", err)
	}
}

// sizeFor is how many bytes of an answer the client can take.
func sizeFor(network string, r *dns.Msg) uint16 {
	if network != "udp" {
		return dns.MaxMsgSize - 1
	}
	if opt := r.IsEdns0(); opt != nil {
		return max(opt.UDPSize(), dns.MinMsgSize)
	}
	return dns.MinMsgSize
}
