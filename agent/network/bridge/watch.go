package bridge

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

const (
	// watchPause is the least time between two checks: each container's start changes the
	// rules, and waits for the lock that a check holds.
	watchPause = 200 * time.Millisecond
	watchRetry = time.Second // after a check that failed
)

// Watch restores the rules whenever the kernel reports a change to nftables or to the
// routing policy, or to forwarding, until the bridge is gone and no saved ruleset can bring its rules
// back. Another run can take over at any moment.
func Watch(d *network.Dir, alive Alive, log io.Writer) error {
	events, err := subscribe(d)
	defer func() {
		for _, e := range events {
			unix.Close(int(e.Fd))
		}
	}()
	failure := ""
	var guard routerGuard
	defer func() { d.Warn(guard.release()) }()
	for err == nil {
		d.Warn(RemoveStale(d))
		if gone, err := retire(d); err != nil || gone && !InSavedRuleset() {
			return err
		} else if gone {
			d.Warn(guard.release())
		}
		timeout := -1
		switch problem, err := repair(d, alive, guard.follow); {
		case err != nil:
			if timeout = int(watchRetry.Milliseconds()); err.Error() != failure {
				failure = err.Error()
				fmt.Fprintf(log, "nsrun-network: watch: restore the rules: %v; retrying\n", err)
			}
		case problem != "":
			failure = ""
			fmt.Fprintf(log, "nsrun-network: watch: %s; restored\n", problem)
		}
		time.Sleep(watchPause)
		err = awaitEvents(events, timeout)
	}
	return fmt.Errorf("listen for changes to the firewall: %w", err)
}

// retire says whether the bridge is gone, and then removes the routing policy. That is
// left over after a downgrade: the earlier release would neither remove it nor mark packets.
func retire(d *network.Dir) (gone bool, err error) {
	absent := func() bool { _, err := os.Stat(d.StateFile()); return errors.Is(err, fs.ErrNotExist) }
	if !absent() {
		return false, nil
	}
	unlock, err := d.Lock()
	if err != nil {
		return false, err
	}
	defer unlock()
	if !absent() {
		return false, nil
	}
	k, err := open()
	if err != nil {
		return false, err
	}
	defer k.close()
	return true, errors.Join(k.setPolicies(unix.AF_INET, nil), k.setPolicies(unix.AF_INET6, nil))
}

// subscribe returns descriptors that become readable when nftables, the routing policy or a link's
// settings change, or when the state's file is removed. The caller closes them, after an error too.
func subscribe(d *network.Dir) (events []unix.PollFd, err error) {
	group := func(n uint32) uint32 { return 1 << (n - 1) }
	for protocol, groups := range map[int]uint32{
		unix.NETLINK_NETFILTER: group(unix.NFNLGRP_NFTABLES),
		unix.NETLINK_ROUTE:     group(unix.RTNLGRP_IPV4_RULE) | group(unix.RTNLGRP_IPV6_RULE) | group(unix.RTNLGRP_IPV4_NETCONF),
	} {
		fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
		if err != nil {
			return events, err
		}
		events = append(events, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
		if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}); err != nil {
			return events, err
		}
	}
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return events, err
	}
	events = append(events, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	// The parent outlasts the namespace's own directory, which goes with the last container.
	if _, err = unix.InotifyAddWatch(fd, d.Root(), unix.IN_DELETE); errors.Is(err, unix.ENOENT) {
		return events, nil
	}
	return events, err
}

// awaitEvents waits for an event that matters and discards all that have come: what has changed is
// found by looking, so it does not matter if some were lost (ENOBUFS).
func awaitEvents(events []unix.PollFd, timeoutMs int) error {
	buffer := make([]byte, 4096)
	for done := false; !done; {
		if _, err := unix.Poll(events, timeoutMs); err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		done = timeoutMs >= 0
		for _, e := range events {
			for {
				n, err := unix.Read(int(e.Fd), buffer)
				if errors.Is(err, unix.EAGAIN) {
					break
				}
				if err != nil && !errors.Is(err, unix.ENOBUFS) && !errors.Is(err, unix.EINTR) {
					return err
				}
				done = done || err != nil || !harmlessSetting(buffer[:n])
			}
		}
	}
	return nil
}

// harmlessSetting says whether an event is about one link's settings, and doesn't end its forwarding.
// Each container's start causes such events, and must not wait for a check.
func harmlessSetting(event []byte) bool {
	const header, attributeLink, attributeForwarding = 4, 1, 2 // struct netconfmsg, padded; NETCONFA_IFINDEX, NETCONFA_FORWARDING
	messages, err := syscall.ParseNetlinkMessage(event)
	if err != nil || len(messages) != 1 || len(messages[0].Data) < header {
		return false
	}
	m := messages[0]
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
