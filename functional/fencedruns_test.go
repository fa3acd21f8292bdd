package functional

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// fencedService is a unit that may run only once, and is deaf to TERM. Each of its runs notes
// when it began, when it last went on after a standstill, and until when it did; that costs
// it next to nothing.
const fencedService = `[Service]
ExecStart=/bin/bash -c 'trap "" TERM; exec 3<> <(:); from=$${EPOCHREALTIME/./}; last=$$from; back=$$from; \
	while :; do now=$${EPOCHREALTIME/./}; [ $$((now - last)) -lt 1000000 ] || back=$$now; last=$$now; \
	echo %n $$from $$back $$now $$CLUSTER_FENCE_TOKEN 1<>/var/tmp/run-$$INVOCATION_ID; read -rt 0.1 -u 3; done'
[X-Cluster]
UpdateSettle=1
Fencing=lease
`

// noteEvery is how often a run does so.
const noteEvery = 100 * time.Millisecond

// fencedLives are those of each fenced unit that went on after a moment, by what all machines have
// noted. Times are counted from begun.
func (c *cluster) fencedLives(begun time.Time, after time.Duration) map[string][]life {
	c.Helper()
	status, err := c.lab.Status()
	if err != nil {
		c.Fatal(err)
	}
	lives := map[string][]life{}
	for _, m := range status {
		notes, err := filepath.Glob(filepath.Join(c.lab.Dir(m.Name), "tmp", "run-*"))
		if err != nil {
			c.Fatal(err)
		}
		for _, path := range notes {
			text, err := os.ReadFile(path)
			if err != nil {
				c.Fatal(err)
			}
			if len(text) == 0 {
				continue // the run has created its file, and not yet written its first note
			}
			unit, l, err := readRun(string(text), begun)
			if err != nil {
				c.Fatalf("%s: %q: %v", m.Name, text, err)
			}
			if l.machine = m.Name; l.to >= after {
				lives[unit] = append(lives[unit], l)
			}
		}
	}
	return lives
}

func readRun(text string, begun time.Time) (unit string, l life, err error) {
	var from, back, to int64 // in microseconds
	if _, err = fmt.Sscan(strings.TrimSpace(text), &unit, &from, &back, &to, &l.token); err != nil {
		return "", l, err
	}
	since := func(us int64) time.Duration { return time.UnixMicro(us).Sub(begun) }
	l.from, l.back, l.to = since(from), since(back), since(to)+noteEvery // it may have ended just before the next note
	return unit, l, nil
}

// withoutStandstill takes out of lives the time for which their machines were frozen. How long
// it takes to thaw one isn't counted either: by then its units don't run yet.
func withoutStandstill(lives []life, machines []string, frozen, thawed time.Duration) []life {
	var left []life
	for _, l := range lives {
		if slices.Contains(machines, l.machine) {
			left = append(left, without([]life{l}, l.machine, frozen, max(thawed, l.back))...)
		} else {
			left = append(left, l)
		}
	}
	return left
}
