package reach

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/agent/network/reach/trial"
	"github.com/clusterd/clusterd/registry/backoff"
)

const (
	// legacyLock is opened by each iptables-legacy command. The kernel reports nothing of those.
	legacyLock = "/run/xtables.lock"
	// startedUnits gets an entry when systemd starts a unit, which may be one that listens.
	startedUnits = "/run/systemd/units"
)

// Watch follows nftables, iptables-legacy, links and the starts of units.
func (m *Machine) Watch(ctx context.Context, changed, hint func()) {
	links := make(chan struct{}, 1)
	var all sync.WaitGroup
	defer all.Wait()
	for source, watch := range map[string]func() error{
		"nftables":                  func() error { return m.watchNftables(ctx, changed) },
		"iptables-legacy and units": func() error { return watchFiles(ctx, legacyLock, startedUnits, changed, hint) },
		"links":                     func() error { return own.Watch(ctx, links) },
	} {
		all.Go(func() {
			pauses := backoff.Backoff{First: retryMin, Max: untriedRetryMax, NoJitter: true}
			for ctx.Err() == nil {
				if err := watch(); ctx.Err() == nil {
					m.Log.Warn("network paths are not measured after changes; retrying", "of", source, "error", err)
				}
				pauses.Wait(ctx)
			}
		})
	}
	for {
		select {
		case <-links:
			hint()
		case <-ctx.Done():
			return
		}
	}
}

// watchNftables has the service subscribe a socket of ours. Only that step needs CAP_NET_ADMIN,
// so no privileged process has to stay.
func (m *Machine) watchNftables(ctx context.Context, changed func()) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	events := os.NewFile(uintptr(fd), "netlink")
	defer events.Close()
	cmd, explain := m.command(ctx, trial.VerbSubscribe)
	cmd.Stdin = events
	if err := errors.Join(explain(cmd.Run()), unix.SetNonblock(fd, true)); err != nil { // others have shared its flags
		return err
	}
	defer context.AfterFunc(ctx, func() { events.Close() })()
	changed() // perhaps, before the subscription
	for buffer := make([]byte, 16<<10); ; {
		n, err := events.Read(buffer)
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return err
		}
		if err != nil || concernsOthers(buffer[:n]) {
			changed()
		}
	}
}

// concernsOthers says whether events of nftables are about a table other than ours, which change
// with each container.
func concernsOthers(events []byte) bool {
	messages, err := syscall.ParseNetlinkMessage(events)
	return err != nil || slices.ContainsFunc(messages, func(m syscall.NetlinkMessage) bool {
		if m.Header.Type&0xff == unix.NFT_MSG_NEWGEN || len(m.Data) < nl.SizeofNfgenmsg {
			return false
		}
		attributes, _ := nl.ParseRouteAttr(m.Data[nl.SizeofNfgenmsg:]) // without them the table is not ours
		return !slices.ContainsFunc(attributes, func(a syscall.NetlinkRouteAttr) bool {
			return a.Attr.Type == unix.NFTA_TABLE_NAME && network.IsOurTable(unix.ByteSliceToString(a.Value)) // all objects name their table so
		})
	})
}

// watchFiles calls changed when lock has been used, and hint once it watches and when units gets an entry.
func watchFiles(ctx context.Context, lock, units string, changed, hint func()) error {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return err
	}
	events := os.NewFile(uintptr(fd), "inotify")
	defer events.Close()
	watchLock := func() error {
		if _, err := unix.InotifyAddWatch(fd, lock, unix.IN_CLOSE); !errors.Is(err, unix.ENOENT) {
			return err
		}
		return nil // its first user makes it
	}
	_, dirErr := unix.InotifyAddWatch(fd, filepath.Dir(lock), unix.IN_CREATE)
	_, unitsErr := unix.InotifyAddWatch(fd, units, unix.IN_MOVED_TO)
	if err := errors.Join(dirErr, unitsErr, watchLock()); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { events.SetReadDeadline(time.Now()) })() // watchLock still needs fd
	hint()
	for buffer := make([]byte, 4096); ; {
		n, err := events.Read(buffer)
		if err != nil {
			return err
		}
		for rest := buffer[:n]; len(rest) > 0; { // each is a struct inotify_event and a name
			mask, end := binary.NativeEndian.Uint32(rest[4:]), unix.SizeofInotifyEvent+binary.NativeEndian.Uint32(rest[12:])
			switch name := unix.ByteSliceToString(rest[unix.SizeofInotifyEvent:end]); {
			case name == filepath.Base(lock), mask&(unix.IN_CLOSE|unix.IN_Q_OVERFLOW) != 0:
				if err := watchLock(); err != nil {
					return err
				}
				changed()
			case mask&unix.IN_MOVED_TO != 0 && !strings.Contains(name, unitPrefix):
				hint()
			}
			rest = rest[end:]
		}
	}
}
