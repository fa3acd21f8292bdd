package monitoring

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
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
func awaitPast(
	c *cluster.Cluster, what, unit string, ok func(on map[string]pastRow, missing string) bool,
) (on map[string]pastRow) {
	c.Helper()
	c.Eventually(what, time.Minute, func() (string, bool) {
		var past struct {
			Units   []pastRow
			Missing []string
		}
		c.Read(&past, "top", "--since", "1h", "-o", "json", unit)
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
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "past"})
	c.Ctl("start", c.File("busy.service", "[Service]\nExecStart=/bin/sh -c 'while :; do i=0; while [ $$i -lt 9000 ]; do i=$$((i+1)); done; sleep 0.2; done'\n"+
		"[X-Cluster]\nMachineMetadata=hostname=m2 hostname=m3\n"))
	first := c.BecomeActive("busy.service")["busy.service"].Hostname
	second := slices.DeleteFunc([]string{"m2", "m3"}, func(m string) bool { return m == first })[0]
	before := awaitPast(c, "it has a sample", "busy", func(on map[string]pastRow, _ string) bool {
		return on[first].CPUPeakPercent > 0 && on[first].MemoryPeakBytes > 0
	})[first]
	metrics := c.Must(first, "curl", "-s", "--unix-socket", "/run/clusterd/clusterd.sock", "http://c/metrics/units")
	if want := `clusterd_unit_cpu_seconds_total{machine="` + first; !strings.Contains(metrics, want) {
		t.Errorf("no %s in:\n%s", want, metrics)
	}

	c.Ctl("restart", "busy")
	after := awaitPast(c, "its past grows after a restart", "busy", func(on map[string]pastRow, _ string) bool {
		return on[first].MeasuredSeconds > before.MeasuredSeconds
	})[first]
	if after.CPUPeakPercent > 110 || after.CPUPeakPercent < before.CPUPeakPercent {
		t.Errorf("one process, before its restart: %+v, and after it: %+v", before, after)
	}

	onBoth := func(on map[string]pastRow, missing string) bool { return len(on) == 2 && missing == "" }
	c.Ctl("machine", "drain", first)
	awaitPast(c, "it has a past on both machines", "busy", onBoth)
	c.Ctl("destroy", "busy")
	awaitPast(c, "it keeps its past when it is destroyed", "busy", onBoth)

	c.Check(c.Lab.Kill(first))
	awaitPast(c, "the killed machine is missing", "busy", func(on map[string]pastRow, missing string) bool {
		return len(on) == 1 && strings.Contains(missing, "machine "+first)
	})
	c.Check(c.Lab.Start(t.Context(), first))
	awaitPast(c, "the rebooted machine has no past", "busy", func(on map[string]pastRow, missing string) bool {
		return len(on) == 1 && on[second].MeasuredSeconds > 0 && missing == ""
	})
}
