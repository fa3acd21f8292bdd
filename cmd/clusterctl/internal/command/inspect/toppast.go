package inspect

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// usedBefore is what a unit has used on a machine while it ran.
type usedBefore struct {
	Unit       string    `json:"unit"`
	Machine    string    `json:"machine"`
	CPU        float64   `json:"cpuPercent"` // the mean, of one processor
	CPUPeak    float64   `json:"cpuPeakPercent"`
	Memory     uint64    `json:"memoryBytes"` // the mean
	MemoryPeak uint64    `json:"memoryPeakBytes"`
	Measured   float64   `json:"measuredSeconds"`
	Last       time.Time `json:"last"` // the end of the newest sample
}

func usedBeforeColumns(bool) []output.Column[usedBefore] {
	return []output.Column[usedBefore]{
		{Name: "unit", Cell: func(u usedBefore) string { return u.Unit }},
		{Name: "machine", Cell: func(u usedBefore) string { return u.Machine }},
		{Name: "cpu", Cell: func(u usedBefore) string { return fmt.Sprintf("%.1f%%", u.CPU) }},
		{Name: "cpu-peak", Cell: func(u usedBefore) string { return fmt.Sprintf("%.1f%%", u.CPUPeak) }},
		{Name: "memory", Cell: func(u usedBefore) string { return phrase.Size(u.Memory) }},
		{Name: "memory-peak", Cell: func(u usedBefore) string { return phrase.Size(u.MemoryPeak) }},
		{Name: "measured", Cell: func(u usedBefore) string { return (time.Duration(u.Measured+0.5) * time.Second).String() }},
		{Name: "last", Cell: func(u usedBefore) string { return ago(u.Last) }},
	}
}

// printPast is top --since. It does not look the names up, because a destroyed unit has a past too.
func printPast(cmd *cobra.Command, p *cli.Program, flags *output.TableFlags, globs []string, since, by string) error {
	period, ok := unit.ParseSpan(strings.TrimPrefix(since, "-"), time.Second) // journal and events take -1h
	if !ok || period <= 0 || period > monitorcalls.UsageKept {
		return cli.UsageError("top: --since %s: write a duration of at most 24h, such as 30min or 1h", since)
	}
	if by == "tasks" || by == "restarts" {
		return cli.UsageError("top: --sort %s: with --since, write cpu, memory, unit or machine", by)
	}
	if !cmd.Flags().Changed("fields") {
		flags.Fields = output.Map(usedBeforeColumns(false), func(c output.Column[usedBefore]) string { return c.Name })
	}
	client, err := p.Client()
	if err != nil {
		return err
	}
	past, err := rpc.Do(cmd.Context(), client, rpc.With(rpc.With(rpc.With(monitorcalls.UsageHistoryCall, "since",
		period.String()), "samples", "1"), "name", globs...), api.None{})
	if err != nil {
		return fmt.Errorf("top: %w", err)
	}
	rows := []usedBefore{}
	for _, series := range past.Series {
		for _, s := range series.Samples {
			rows = append(rows, usedBefore{string(series.Unit), api.NameOfMachine(series.Machine, series.Hostname),
				100 * s.CPUs, 100 * s.CPUsPeak, s.MemoryMean, s.Memory, s.Span.Seconds(), s.Time})
		}
	}
	mean := func(u usedBefore) used { return used{Unit: u.Unit, Machine: u.Machine, CPU: u.CPU, Memory: u.Memory} }
	slices.SortStableFunc(rows, func(a, b usedBefore) int { return usedOrders[by](mean(a), mean(b)) })
	for _, why := range past.Missing {
		p.Note("clusterctl: note: %s", why)
	}
	if len(rows) == 0 {
		p.Note("clusterctl: note: no samples in this time; machines measure running units every 10 seconds")
	}
	return output.PrintList(p.Stdout, flags, usedBeforeColumns, rows, map[string]any{"units": rows, "missing": append([]string{}, past.Missing...)})
}
