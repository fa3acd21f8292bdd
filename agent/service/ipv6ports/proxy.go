package ipv6ports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/network"
)

// mapping is a port at which IPv6 callers are let in, and where it leads.
type mapping struct {
	protocol string
	at       netip.AddrPort
	to       netip.AddrPort
	id       string // of the container ...
	start    uint64 // ... and of this run of it
}

func (d mapping) String() string { return fmt.Sprintf("%s/%s", d.at, d.protocol) }

// mappings returns those that containers need, in order.
func mappings(live []network.Record) []mapping {
	var all []mapping
	for _, r := range live {
		if r.Pending {
			continue
		}
		to := netip.AddrFrom4([4]byte(r.Address.Bytes()))
		for _, f := range r.Ports {
			if at, err := netip.ParseAddr(f.IPv6); err == nil { // it is empty for IPv4 only
				all = append(all, mapping{f.Protocol, netip.AddrPortFrom(at, f.Port), netip.AddrPortFrom(to, f.Inside), r.ID, r.Start})
			}
		}
	}
	slices.SortFunc(all, func(a, b mapping) int { return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.protocol, b.protocol)) })
	return all
}

// proxy has the mappings that are open.
type proxy struct {
	log    io.Writer
	open   map[mapping]func() // closes it
	failed map[mapping]bool
	busy   atomic.Int64 // connections
	served sync.WaitGroup
}

// Pauses after which Run looks without being told.
const (
	retry  = 5 * time.Second        // a port was used by another program
	ending = 100 * time.Millisecond // nothing is published, and connections end
)

// Run answers at the ports in d until none is published. alive says whether a
// process runs.
func Run(d *network.Dir, alive func(pid int, start uint64) bool, log io.Writer) error {
	changes, err := kernelwatch.NewFiles()
	if err != nil {
		return err
	}
	defer changes.Close()
	p := &proxy{log: log, open: map[mapping]func(){}, failed: map[mapping]bool{}}
	defer p.served.Wait()
	defer p.reconcile(nil)
	for {
		// Before looking, so that no change is missed.
		for _, place := range d.WatchedDirs() {
			const mask = unix.IN_MOVED_TO | unix.IN_DELETE | unix.IN_CREATE | unix.IN_ONLYDIR
			if err := changes.AddIfExists(place, mask); err != nil {
				return err
			}
		}
		_, err := os.Stat(d.Proxied())
		wanted := !errors.Is(err, fs.ErrNotExist)
		all, err := d.Records()
		if err != nil {
			return err
		}
		live, _ := network.Split(all, alive)
		p.reconcile(mappings(live))
		pause := time.Duration(-1)
		switch {
		case !wanted && p.busy.Load() == 0:
			return nil
		case !wanted:
			pause = ending
		case len(p.failed) > 0:
			pause = retry
		}
		if err := wait(changes, live, pause); err != nil {
			return err
		}
	}
}

// reconcile opens the mappings that are wanted and closes the others.
func (p *proxy) reconcile(wanted []mapping) {
	for d, shut := range p.open {
		if !slices.Contains(wanted, d) {
			shut()
			delete(p.open, d)
		}
	}
	failed := map[mapping]bool{}
	for _, d := range wanted {
		if p.open[d] != nil {
			continue
		}
		shut, err := p.serve(d)
		if err != nil {
			if failed[d] = true; !p.failed[d] {
				fmt.Fprintf(p.log, "nsrun-network: proxy: no IPv6 client reaches port %v: %v\n", d, err)
			}
			continue
		}
		p.open[d] = shut
	}
	p.failed = failed
}

func (p *proxy) serve(d mapping) (shut func(), err error) {
	ctx, cancel := context.WithCancel(context.Background())
	open := p.serveTCP
	if d.protocol == "udp" {
		open = p.serveUDP
	}
	shutPort, err := open(ctx, d)
	if err != nil {
		cancel()
		return nil, err
	}
	return func() { shutPort(); cancel() }, nil
}

// wait returns when a record has changed, a container's first process has ended,
// or after a pause, if that isn't negative.
func wait(changes *kernelwatch.Files, live []network.Record, pause time.Duration) error {
	fds := []int{changes.Fd()}
	for _, r := range live {
		if len(r.Ports) == 0 {
			continue
		}
		fd, err := unix.PidfdOpen(r.PID, 0)
		if errors.Is(err, unix.ESRCH) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("watch container %s: %w", r.Name, err)
		}
		defer unix.Close(fd)
		fds = append(fds, fd)
	}
	if err := kernelwatch.Poll(pause, fds...); err != nil {
		return fmt.Errorf("wait for changes: %w", err)
	}
	_, err := changes.Pending() // what changed is seen by looking
	return err
}
