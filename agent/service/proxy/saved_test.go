package proxy

import (
	"io/fs"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

func TestFailingDiskOpensNoGuard(t *testing.T) {
	closed := options{"shop.test": {Guards: "allow=192.0.2.0/24", Allow: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}}
	for _, c := range []struct {
		name            string
		fault           syscall.Errno
		options         options
		restart, reboot string
	}{
		{"full", syscall.ENOSPC, closed, "403", "503"},
		{"read-only", syscall.EROFS, closed, "403", "503"},
		{"full, without a guard", syscall.ENOSPC, nil, "200", "200"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var fails atomic.Bool
			state, run := t.TempDir(), t.TempDir()
			machine := func(p *Proxy) {
				p.StateDir, p.RunDir = state, run
				p.disk.write = func(dir, name string, text []byte) error {
					if fails.Load() {
						return c.fault
					}
					return atomicfile.WriteSync(dir, name, text)
				}
				if c.fault == syscall.EROFS {
					p.disk.remove = func(string) error { return c.fault }
					p.disk.chmod = func(string, fs.FileMode) error { return c.fault }
				}
			}
			r := newRig(t, machine)
			r.shop(r.named("old"))
			r.until("the table is saved", func() bool { return !r.p.saved.Load().isAbsent })
			fails.Store(true)
			r.options = c.options
			r.shop(r.named("new"))
			r.until("the status has the fault", func() bool { return r.p.Status().Unsaved == c.fault.Error() })
			if s := r.p.Status(); s.SavedIsStale != (c.fault == syscall.EROFS) {
				t.Errorf("the status is %+v", s)
			}
			for _, want := range []string{c.restart, c.reboot} {
				next := startRig(t, machine, func(p *Proxy) { _ = p.load() }) // before the first request
				r.want(receive(next, next.start("GET", "/", ""))[:3], want)
				run = t.TempDir()
			}
			fails.Store(false)
			r.until("the table is saved again", func() bool { s := r.p.Status(); return s.Unsaved == "" && !s.SavedIsStale })
		})
	}
}
