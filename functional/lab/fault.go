package lab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Partition cuts the named machines off from all others; among themselves
// they, and the others, still reach each other. It replaces an earlier
// partition; without names it ends it.
func (l *Lab) Partition(machines ...string) error { return l.cut(machines, false) }

// PartitionOneWay is a Partition in which the named machines hear nothing of the
// others, while what they send arrives.
func (l *Lab) PartitionOneWay(machines ...string) error { return l.cut(machines, true) }

func (l *Lab) cut(machines []string, oneWay bool) error {
	return l.change(machines, func(r *record, named bool) error {
		r.Cut, r.OneWay = named, named && oneWay
		return nil
	})
}

// Heal ends all that Partition, Slow, Throttle, Fill, Pause, FreezeVar and FreezePool did to the named
// machines; without names, to all. A machine that is off stays off.
func (l *Lab) Heal(machines ...string) error {
	return l.change(machines, func(r *record, named bool) error {
		if !named && len(machines) > 0 {
			return nil
		}
		r.Cut, r.OneWay = false, false
		if r.Paused {
			if err := l.freeze(r, false); err != nil {
				return err
			}
		}
		if err := l.thawDisks(r.Name); err != nil {
			return err
		}
		return errors.Join(l.setDelay(r, r.cableDelay()), l.setRate(r, 0), l.removeFill(r.Name))
	})
}

// change lets f change every machine's record, and makes the bridge's rules fit.
func (l *Lab) change(machines []string, f func(r *record, named bool) error) error {
	unlock, err := l.lock()
	if err != nil {
		return err
	}
	defer unlock()
	records, err := l.readRecords()
	if err != nil {
		return err
	}
	for _, m := range machines {
		if !slices.ContainsFunc(records, func(r record) bool { return r.Name == m }) {
			return fmt.Errorf("machine %s: %w", m, ErrNoMachine)
		}
	}
	for i := range records {
		r := &records[i]
		err = errors.Join(err, f(r, slices.Contains(machines, r.Name)), l.writeRecord(*r))
	}
	return errors.Join(err, l.writeRules(records))
}

// faults says in words what is wrong with a machine.
func (p places) faults(r record) []string {
	var all []string
	switch {
	case r.OneWay:
		all = append(all, "hears nothing")
	case r.Cut:
		all = append(all, "cut off")
	}
	if added := r.Delay - r.cableDelay(); added > 0 {
		all = append(all, fmt.Sprintf("slow by %v", added))
	}
	if r.Megabits > 0 {
		all = append(all, fmt.Sprintf("limited to %d Mbit/s", r.Megabits))
	}
	if p.hasFrozenDisk(r.Name) {
		all = append(all, "disk hangs")
	}
	if exists(p.fill(r.Name)) {
		all = append(all, "disk full")
	}
	return all
}

// writeRules makes the bridge drop what would pass between machines that are
// cut off and those that aren't.
func (l *Lab) writeRules(records []record) error {
	err := inNetns(l.netnsPath(), func() error {
		c, err := nftables.New()
		if err != nil {
			return err
		}
		table := &nftables.Table{Name: "lab", Family: nftables.TableFamilyBridge}
		// Added first, so that there is one to delete.
		c.AddTable(table)
		c.DelTable(table)
		table = c.AddTable(table)
		chain := c.AddChain(&nftables.Chain{Name: "forward", Table: table, Type: nftables.ChainTypeFilter,
			Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter})
		for _, a := range records {
			for _, b := range records {
				if lost(a, b) {
					c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: dropBetween(a, b)})
				}
			}
		}
		return c.Flush()
	})
	if err != nil {
		return fmt.Errorf("write the bridge's rules: %w", err)
	}
	return nil
}

// lost says whether what one machine sends to another gets lost.
func lost(from, to record) bool {
	return from.Cut != to.Cut && (to.Cut || !from.OneWay)
}

func matchLink(key expr.MetaKey, link string) []expr.Any {
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, link)
	return []expr.Any{
		&expr.Meta{Key: key, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: name},
	}
}

func dropBetween(from, to record) []expr.Any {
	rule := slices.Concat(matchLink(expr.MetaKeyIIFNAME, from.port()), matchLink(expr.MetaKeyOIFNAME, to.port()))
	if to.OneWay {
		// Without ARP replies it would soon be unable to send, too.
		rule = append(rule, &expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP)})
	}
	return append(rule, &expr.Verdict{Kind: expr.VerdictDrop})
}

// Pause stops every process of a machine where it is; Resume lets them go on.
func (l *Lab) Pause(machine string) error { return l.setPaused(machine, true) }

// Resume ends a Pause.
func (l *Lab) Resume(machine string) error { return l.setPaused(machine, false) }

func (l *Lab) setPaused(machine string, paused bool) error {
	verb := "resume"
	if paused {
		verb = "pause"
	}
	return l.withMachine(machine, func(r record) error {
		if !r.running() {
			return fmt.Errorf("%s machine %s: %w: it is off", verb, machine, ErrState)
		}
		if err := l.freeze(&r, paused); err != nil {
			return fmt.Errorf("%s machine %s: %w", verb, machine, err)
		}
		return l.writeRecord(r)
	})
}

func (p places) freeze(r *record, paused bool) error {
	hs, err := hierarchies()
	if err != nil {
		return err
	}
	if err := freeze(hs, p.machineCgroup(r.Name), paused); err != nil {
		return err
	}
	r.Paused = paused
	return nil
}

// freeze stops or thaws a cgroup: by the v1 freezer where the host has one,
// else by v2.
func freeze(hs []hierarchy, path string, frozen bool) error {
	file, text := "cgroup.freeze", "0"
	i := slices.IndexFunc(hs, func(h hierarchy) bool { return strings.Contains(","+h.Options+",", ",freezer,") })
	if i >= 0 {
		file, text = "freezer.state", "THAWED"
	} else if i = slices.IndexFunc(hs, hierarchy.v2); i < 0 {
		return errors.New("the host has no freezer among its cgroups")
	}
	if frozen {
		text = map[string]string{"cgroup.freeze": "1", "freezer.state": "FROZEN"}[file]
	}
	return os.WriteFile(filepath.Join(hs[i].Mount, path, file), []byte(text), 0o644)
}

// thawAll lets everything below path go on: a process frozen by v1 does not
// even die.
func thawAll(hs []hierarchy, path string) {
	walkCgroups(hs, path, func(dir string) {
		if state := filepath.Join(dir, "freezer.state"); exists(state) {
			_ = os.WriteFile(state, []byte("THAWED"), 0o644)
		}
	})
}
