package bridge

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/codepages"
	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/network"
)

const (
	// watchPause is the least time between two checks: each container's start changes the
	// rules, and waits for the lock that a check holds.
	watchPause = 200 * time.Millisecond
	watchRetry = time.Second     // after a check that failed
	watchRest  = 2 * time.Second // without a change, before memory is released
)

// Watch restores the rules whenever the kernel reports a change to nftables or to the
// routing policy, or to forwarding, until the bridge is gone and no saved ruleset can bring its rules
// back. Another run can take over at any moment.
func Watch(d *network.Dir, alive Alive, log io.Writer) error {
	events, err := subscribe(d)
	defer events.close()
	failure := ""
	var guard routerGuard
	defer func() { d.Warn(guard.release()) }()
	for err == nil {
		d.Warn(events.followCluster())
		d.Warn(RemoveStale(d))
		if gone, err := isGone(d); err != nil || gone && !InSavedRuleset() {
			return err
		} else if gone {
			d.Warn(guard.release())
		}
		timeout := time.Duration(-1)
		switch problem, err := repair(d, alive, guard.follow); {
		case err != nil:
			timeout = watchRetry
			if err.Error() != failure {
				failure = err.Error()
				fmt.Fprintf(log, "nsrun-network: watch: restore the rules: %v; retrying\n", err)
			}
		case problem != "":
			failure = ""
			fmt.Fprintf(log, "nsrun-network: watch: %s; restored\n", problem)
		}
		time.Sleep(watchPause)
		rest := time.AfterFunc(watchRest, releaseMemory)
		err = events.await(timeout)
		rest.Stop()
	}
	return fmt.Errorf("listen for changes to the firewall: %w", err)
}

// releaseMemory gives back what the checks have used. The next one may be weeks away.
func releaseMemory() {
	debug.FreeOSMemory()
	codepages.Drop()
}

// isGone says whether the bridge is gone. It waits for the lock, so that the removal is complete.
func isGone(d *network.Dir) (gone bool, err error) {
	absent := func() bool { _, err := os.Stat(d.StateFile()); return errors.Is(err, fs.ErrNotExist) }
	if !absent() {
		return false, nil
	}
	unlock, err := d.Lock()
	if err != nil {
		return false, err
	}
	defer unlock()
	return absent(), nil
}

// changes reports when nftables, the routing policy or a link's settings change, and when the
// state's file is removed.
type changes struct {
	firewall, routing *kernelwatch.Netlink
	files             *kernelwatch.Files
}

// subscribe's result must be closed, after an error too.
func subscribe(d *network.Dir) (c changes, err error) {
	if c.firewall, err = kernelwatch.Subscribe(unix.NETLINK_NETFILTER, unix.NFNLGRP_NFTABLES); err != nil {
		return c, err
	}
	c.routing, err = kernelwatch.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV4_NETCONF)
	if err != nil {
		return c, err
	}
	if c.files, err = kernelwatch.NewFiles(); err != nil {
		return c, err
	}
	// The parent outlasts the namespace's own directory, which goes with the last container.
	return c, c.files.AddIfExists(d.Root(), unix.IN_DELETE)
}

// followCluster also reports the changes of [network.SystemPorts]. That directory comes with clusterd, which
// may start after us, so its parent is watched, too.
func (c changes) followCluster() error {
	const dir = string(network.SystemPorts)
	return errors.Join(
		c.files.AddIfExists(filepath.Dir(dir), unix.IN_CREATE|unix.IN_ONLYDIR),
		c.files.AddIfExists(dir, unix.IN_MOVED_TO|unix.IN_DELETE),
	)
}

func (c changes) close() {
	if c.firewall != nil {
		c.firewall.Close()
	}
	if c.routing != nil {
		c.routing.Close()
	}
	if c.files != nil {
		c.files.Close()
	}
}

// await waits for an event that matters. With a timeout that is not negative, any event does.
func (c changes) await(timeout time.Duration) error {
	for {
		pollErr := kernelwatch.Poll(timeout, c.firewall.Fd(), c.routing.Fd(), c.files.Fd())
		firewall, firewallErr := c.firewall.Changed(nil)
		routing, routingErr := c.routing.Changed(func(m syscall.NetlinkMessage) bool { return !harmlessSetting(m) })
		files, filesErr := c.files.Pending()
		changed := firewall || routing || slices.ContainsFunc(files, concernsRules)
		if err := errors.Join(pollErr, firewallErr, routingErr, filesErr); err != nil || changed || timeout >= 0 {
			return err
		}
	}
}

// concernsRules is false for the other files that clusterd creates beside [network.SystemPorts].
func concernsRules(e kernelwatch.Event) bool {
	return e.Mask&unix.IN_CREATE == 0 || e.Name == filepath.Base(string(network.SystemPorts))
}

// harmlessSetting says whether an event is about one link's settings, and doesn't end its forwarding.
// Each container's start causes such events, and must not wait for a check.
func harmlessSetting(m syscall.NetlinkMessage) bool {
	const header, attributeLink, attributeForwarding = 4, 1, 2 // struct netconfmsg, padded; NETCONFA_IFINDEX, NETCONFA_FORWARDING
	if len(m.Data) < header {
		return false
	}
	if m.Header.Type != unix.RTM_NEWNETCONF {
		return m.Header.Type == unix.RTM_DELNETCONF
	}
	attributes, err := nl.ParseRouteAttr(m.Data[header:])
	return err == nil && !slices.ContainsFunc(attributes, func(a syscall.NetlinkRouteAttr) bool {
		allLinks := a.Attr.Type == attributeLink && string(a.Value) == "\xff\xff\xff\xff"
		return allLinks || a.Attr.Type == attributeForwarding && string(a.Value) == "\x00\x00\x00\x00"
	})
}

// Repair brings the rules up to date, and says what it found damaged. Unlike [Reconcile]
// it checks each chain, and leaves records and bridges alone.
func Repair(d *network.Dir, alive Alive) (problem string, err error) {
	return repair(d, alive, func(network.Ruleset) error { return nil })
}

// repair calls installed under the lock, once the table is in the kernel.
func repair(d *network.Dir, alive Alive, installed func(network.Ruleset) error) (problem string, err error) {
	err = withState(d, alive, func(k *kernel, s network.State, live []network.Record) (err error) {
		if s, err = recordRouters(d, s); err != nil {
			return err
		}
		if problem, err = k.damage(s, live); err != nil {
			return err
		}
		damaged := problem != ""
		if err := errors.Join(k.installRules(s, live, damaged), k.reconcileIPv6(d, s, live, damaged)); err != nil {
			return err
		}
		rules, err := Rules(s, live)
		if err != nil {
			return err
		}
		// A reload of iptables(8) damages nothing in our own tables.
		refused := errors.Join(admissionOf(s, live).install(), installed(rules))
		if !damaged {
			return refused
		}
		// A UDP flow that began meanwhile is tracked as one for the machine itself, and would stay so.
		var all network.Record
		for _, r := range live {
			all.Ports = append(all.Ports, r.Ports...)
		}
		return errors.Join(refused, k.forget(nil, all))
	})
	return problem, err
}
