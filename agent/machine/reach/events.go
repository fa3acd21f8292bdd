package reach

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/machine/reach/pathtest"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/unit/lib/backoff"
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
	events, err := kernelwatch.SubscribeWith(unix.NETLINK_NETFILTER, func(socket *os.File) error {
		cmd, explain := m.command(ctx, pathtest.VerbSubscribe)
		cmd.Stdin = socket
		return explain(cmd.Run())
	})
	if err != nil {
		return err
	}
	defer events.Close()
	changed() // perhaps, before the subscription
	return events.Run(ctx, concernsOthers, changed)
}

// concernsOthers says whether an event of nftables is about a table other than ours, which change
// with each container.
func concernsOthers(m syscall.NetlinkMessage) bool {
	_, table := kernelwatch.TableOf(m)
	return table != "" && !network.IsOurTable(table)
}

// watchFiles calls changed when lock has been used, and hint once it watches and when units gets an entry.
func watchFiles(ctx context.Context, lock, units string, changed, hint func()) error {
	files, err := kernelwatch.NewFiles()
	if err != nil {
		return err
	}
	defer files.Close()
	watchLock := func() error { return files.AddIfExists(lock, unix.IN_CLOSE) } // its first user makes it
	if err := errors.Join(files.Add(filepath.Dir(lock), unix.IN_CREATE), files.Add(units, unix.IN_MOVED_TO), watchLock()); err != nil {
		return err
	}
	hint()
	for {
		events, err := files.Next(ctx)
		if err != nil {
			return err
		}
		for _, e := range events {
			switch {
			case e.Name == filepath.Base(lock), e.Mask&unix.IN_CLOSE != 0, e.Overflow():
				if err := watchLock(); err != nil {
					return err
				}
				changed()
			case e.Mask&unix.IN_MOVED_TO != 0 && !strings.Contains(e.Name, unitPrefix):
				hint()
			}
		}
	}
}
