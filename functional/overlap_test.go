package functional

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// life is one run of a program on a machine, in times since the host was booted, which all
// machines of a lab share.
type life struct {
	machine  string
	from, to time.Duration
	back     time.Duration // when it last went on after a standstill, if it notes that
	token    uint64        // of its place
}

func (l life) String() string {
	return fmt.Sprintf("%s from %v to %v, token %d", l.machine, l.from, l.to, l.token)
}

// lives reads what a unit's program wrote on all machines: since when the host is up, its own
// pid, and its token.
func (c *cluster) lives(name string) []life {
	c.Helper()
	status, err := c.lab.Status()
	if err != nil {
		c.Fatal(err)
	}
	var all []life
	for _, m := range status {
		text, err := os.ReadFile(filepath.Join(c.lab.Dir(m.Name), "tmp", name+".lives"))
		if err != nil && !os.IsNotExist(err) {
			c.Fatal(err)
		}
		all = append(all, livesIn(m.Name, text)...)
	}
	return all
}

func livesIn(machine string, text []byte) []life {
	var all []life
	last := 0
	for line := range bytes.Lines(text) {
		var up float64
		var pid int
		var token uint64
		if n, _ := fmt.Sscan(string(line), &up, &pid, &token); n < 2 {
			continue // cut off with its machine
		}
		at := time.Duration(up*100) * (time.Second / 100)
		if pid != last || len(all) == 0 {
			all = append(all, life{machine: machine, from: at, token: token})
		}
		last = pid
		all[len(all)-1].to = at
	}
	return all
}

// without takes out the time in which a machine was frozen.
func without(all []life, machine string, from, to time.Duration) []life {
	var left []life
	for _, l := range all {
		if l.machine != machine || l.to <= from || l.from >= to {
			left = append(left, l)
			continue
		}
		before, after := l, l
		before.to, after.from = from, to
		if before.from < from {
			left = append(left, before)
		}
		if after.to > to {
			left = append(left, after)
		}
	}
	return left
}

// overlap is the longest time for which two lives were on two machines at once.
func overlap(all []life) (longest time.Duration, who string) {
	for i, a := range all {
		for _, b := range all[:i] {
			if a.machine == b.machine {
				continue
			}
			if both := min(a.to, b.to) - max(a.from, b.from); both > longest {
				longest, who = both, fmt.Sprintf("%v; %v", b, a)
			}
		}
	}
	return longest, who
}

// risingTokens says what is wrong with the tokens of lives.
func risingTokens(all []life) error {
	sorted := slices.SortedFunc(slices.Values(all), func(a, b life) int { return cmp.Compare(a.from, b.from) })
	for i, l := range sorted[min(1, len(sorted)):] {
		if before := sorted[i]; l.token < before.token || l.machine != before.machine && l.token == before.token {
			return fmt.Errorf("%v came after %v", l, before)
		}
	}
	return nil
}

// TestOverlapIsMeasured: if the measurement were wrong, each test that uses it would pass.
func TestOverlapIsMeasured(t *testing.T) {
	second := time.Second
	m1 := livesIn("m1", []byte("10.00 7 5\n14.00 7 5\n20.00 8 6\n22.5"))
	m2 := livesIn("m2", []byte("13.50 7 9\n19.00 7 9\n"))
	all := slices.Concat(m1, m2)
	if got := fmt.Sprint(all); got != "[m1 from 10s to 14s, token 5 m1 from 20s to 20s, token 6 m2 from 13.5s to 19s, token 9]" {
		t.Errorf("read: %s", got)
	}
	if both, who := overlap(all); both != second/2 || !strings.Contains(who, "m2 from 13.5s") {
		t.Errorf("overlap %v of %s, want 500ms", both, who)
	}
	if both, _ := overlap(without(all, "m1", 13*second, 14*second)); both != 0 {
		t.Errorf("overlap %v while m1 was frozen, want 0", both)
	}
	if err := risingTokens(all); err == nil {
		t.Error("a token that fell was not found")
	}
}
