package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/measurement"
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
func fencedLives(c *cluster.Cluster, begun time.Time, after time.Duration) map[string][]measurement.Life {
	c.Helper()
	status, err := c.Lab.Status()
	if err != nil {
		c.Fatal(err)
	}
	lives := map[string][]measurement.Life{}
	for _, m := range status {
		notes, err := filepath.Glob(filepath.Join(c.Lab.Dir(m.Name), "tmp", "run-*"))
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
			if l.Machine = m.Name; l.To >= after {
				lives[unit] = append(lives[unit], l)
			}
		}
	}
	return lives
}

func readRun(text string, begun time.Time) (unit string, l measurement.Life, err error) {
	var from, back, to int64 // in microseconds
	if _, err = fmt.Sscan(strings.TrimSpace(text), &unit, &from, &back, &to, &l.Token); err != nil {
		return "", l, err
	}
	since := func(us int64) time.Duration { return time.UnixMicro(us).Sub(begun) }
	l.From, l.Back, l.To = since(from), since(back), since(to)+noteEvery // it may have ended just before the next note
	return unit, l, nil
}

// withoutStandstill takes out of lives the time for which their machines were frozen. How long
// it takes to thaw one isn't counted either: by then its units don't run yet.
func withoutStandstill(lives []measurement.Life, machines []string, frozen, thawed time.Duration) []measurement.Life {
	var left []measurement.Life
	for _, l := range lives {
		if slices.Contains(machines, l.Machine) {
			left = append(left, measurement.Without([]measurement.Life{l}, l.Machine, frozen, max(thawed, l.Back))...)
		} else {
			left = append(left, l)
		}
	}
	return left
}
