package measurement

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Life is one run of a program on a machine, in times since the host was booted, which all
// machines of a lab share.
type Life struct {
	Machine  string
	From, To time.Duration
	Back     time.Duration // when it last went on after a standstill, if it notes that
	Token    uint64        // of its place
}

func (l Life) String() string {
	return fmt.Sprintf("%s from %v to %v, token %d", l.Machine, l.From, l.To, l.Token)
}

// LivesIn reads the runs of a program from the lines that it has written on a machine.
func LivesIn(machine string, text []byte) []Life {
	var all []Life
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
			all = append(all, Life{Machine: machine, From: at, Token: token})
		}
		last = pid
		all[len(all)-1].To = at
	}
	return all
}

// Without takes out the time in which a machine was frozen.
func Without(all []Life, machine string, from, to time.Duration) []Life {
	var left []Life
	for _, l := range all {
		if l.Machine != machine || l.To <= from || l.From >= to {
			left = append(left, l)
			continue
		}
		before := l
		after := l
		before.To = from
		after.From = to
		if before.From < from {
			left = append(left, before)
		}
		if after.To > to {
			left = append(left, after)
		}
	}
	return left
}

// Overlap is the longest time for which two lives were on two machines at once.
func Overlap(all []Life) (longest time.Duration, who string) {
	for i, a := range all {
		for _, b := range all[:i] {
			if a.Machine == b.Machine {
				continue
			}
			if both := min(a.To, b.To) - max(a.From, b.From); both > longest {
				longest = both
				who = fmt.Sprintf("%v; %v", b, a)
			}
		}
	}
	return longest, who
}

// RisingTokens says what is wrong with the tokens of lives.
func RisingTokens(all []Life) error {
	sorted := slices.SortedFunc(slices.Values(all), func(a, b Life) int { return cmp.Compare(a.From, b.From) })
	for i, l := range sorted[min(1, len(sorted)):] {
		if before := sorted[i]; l.Token < before.Token || l.Machine != before.Machine && l.Token == before.Token {
			return fmt.Errorf("%v came after %v", l, before)
		}
	}
	return nil
}
