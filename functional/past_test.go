package functional

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// pastRow is a row of top --since.
type pastRow struct {
	Machine         string
	CPUPeakPercent  float64
	MemoryPeakBytes uint64
	MeasuredSeconds float64
}

// awaitPast waits until the past of a unit, by machine, and the notes on it are as wanted.
func (c *cluster) awaitPast(what, unit string, ok func(on map[string]pastRow, missing string) bool) (on map[string]pastRow) {
	c.Helper()
	c.eventually(what, time.Minute, func() (string, bool) {
		var past struct {
			Units   []pastRow
			Missing []string
		}
		c.read(&past, "top", "--since", "1h", "-o", "json", unit)
		on = map[string]pastRow{}
		for _, row := range past.Units {
			on[row.Machine] = row
		}
		return fmt.Sprintf("%+v", past), ok(on, strings.Join(past.Missing, "; "))
	})
	return on
}

// TestPastOfAUnit: it survives the unit's restart, move and removal, but not its machine's reboot.
func TestPastOfAUnit(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "past"})
	c.ctl("start", c.file("busy.service", "[Service]\nExecStart=/bin/sh -c 'while :; do i=0; while [ $$i -lt 9000 ]; do i=$$((i+1)); done; sleep 0.2; done'\n"+
		"[X-Cluster]\nMachineMetadata=hostname=m2 hostname=m3\n"))
	first := c.becomeActive("busy.service")["busy.service"].Hostname
	second := slices.DeleteFunc([]string{"m2", "m3"}, func(m string) bool { return m == first })[0]
	before := c.awaitPast("it has a sample", "busy", func(on map[string]pastRow, _ string) bool {
		return on[first].CPUPeakPercent > 0 && on[first].MemoryPeakBytes > 0
	})[first]
	metrics := c.must(first, "curl", "-s", "--unix-socket", "/run/clusterd/clusterd.sock", "http://c/metrics/units")
	if want := `clusterd_unit_cpu_seconds_total{machine="` + first; !strings.Contains(metrics, want) {
		t.Errorf("no %s in:\n%s", want, metrics)
	}

	c.ctl("restart", "busy")
	after := c.awaitPast("its past grows after a restart", "busy", func(on map[string]pastRow, _ string) bool {
		return on[first].MeasuredSeconds > before.MeasuredSeconds
	})[first]
	if after.CPUPeakPercent > 110 || after.CPUPeakPercent < before.CPUPeakPercent {
		t.Errorf("one process, before its restart: %+v, and after it: %+v", before, after)
	}

	onBoth := func(on map[string]pastRow, missing string) bool { return len(on) == 2 && missing == "" }
	c.ctl("machine", "drain", first)
	c.awaitPast("it has a past on both machines", "busy", onBoth)
	c.ctl("destroy", "busy")
	c.awaitPast("it keeps its past when it is destroyed", "busy", onBoth)

	c.check(c.lab.Kill(first))
	c.awaitPast("the killed machine is missing", "busy", func(on map[string]pastRow, missing string) bool {
		return len(on) == 1 && strings.Contains(missing, "machine "+first)
	})
	c.check(c.lab.Start(t.Context(), first))
	c.awaitPast("the rebooted machine has no past", "busy", func(on map[string]pastRow, missing string) bool {
		return len(on) == 1 && on[second].MeasuredSeconds > 0 && missing == ""
	})
}
