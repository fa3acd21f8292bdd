package lab

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
)

// Throttle limits a machine's link to so many Mbit/s in each direction, until Heal or Kill; 0 lifts the limit.
func (l *Lab) Throttle(machine string, megabits int) error {
	return l.withMachine(machine, func(r record) error {
		if !r.running() {
			return fmt.Errorf("throttle machine %s: %w: it is off", machine, ErrState)
		}
		err := l.setRate(&r, megabits)
		return errors.Join(err, l.writeRecord(r))
	})
}

// setRate puts a token bucket on both ends of a machine's cable; 0 removes them.
func (p places) setRate(r *record, megabits int) error {
	if r.Megabits == megabits || !r.running() {
		return nil
	}
	limit := func(link netlink.Link) error { return limitLink(link, megabits) }
	inward := p.onLink(r.Name, limit)
	outward := inNetns(fmt.Sprintf("/proc/%d/ns/net", r.PID), func() error {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		return limit(link)
	})
	if err := errors.Join(inward, outward); err != nil {
		return fmt.Errorf("set the rate of machine %s: %w", r.Name, err)
	}
	r.Megabits = megabits
	return nil
}

func limitLink(link netlink.Link, megabits int) error {
	const burstBytes = 128 << 10 // TCP's bundles of 64 KiB pass whole
	root := netlink.QdiscAttrs{LinkIndex: link.Attrs().Index, Parent: netlink.HANDLE_ROOT}
	root.Handle = netlink.MakeHandle(1, 0)
	bucket := &netlink.Tbf{QdiscAttrs: root}
	if megabits == 0 {
		return netlink.QdiscDel(bucket)
	}
	bucket.Rate = uint64(megabits) * 1e6 / 8
	bucket.Buffer = netlink.Xmittime(bucket.Rate, burstBytes)
	bucket.Limit = burstBytes + uint32(bucket.Rate/20) // a queue of 50 ms
	return netlink.QdiscReplace(bucket)
}
