package proxy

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
	changes, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return fmt.Errorf("watch records: %w", err)
	}
	defer unix.Close(changes)
	p := &proxy{log: log, open: map[mapping]func(){}, failed: map[mapping]bool{}}
	defer p.served.Wait()
	defer p.reconcile(nil)
	for {
		// Before looking, so that no change is missed.
		for _, place := range d.WatchedDirs() {
			const mask = unix.IN_MOVED_TO | unix.IN_DELETE | unix.IN_CREATE | unix.IN_ONLYDIR
			if _, err := unix.InotifyAddWatch(changes, place, mask); err != nil && !errors.Is(err, unix.ENOENT) {
				return fmt.Errorf("watch %s: %w", place, err)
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
func wait(changes int, live []network.Record, pause time.Duration) error {
	events := []unix.PollFd{{Fd: int32(changes), Events: unix.POLLIN}}
	defer func() {
		for _, e := range events[1:] {
			unix.Close(int(e.Fd))
		}
	}()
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
		events = append(events, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	}
	milliseconds := -1
	if pause >= 0 {
		milliseconds = int(pause.Milliseconds())
	}
	for {
		_, err := unix.Poll(events, milliseconds)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("wait for changes: %w", err)
		}
	}
	// What changed is seen by looking.
	for buffer := make([]byte, 4096); ; {
		if n, err := unix.Read(changes, buffer); n <= 0 && !errors.Is(err, unix.EINTR) {
			return nil
		}
	}
}
