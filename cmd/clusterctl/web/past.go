package web

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// past is what a unit has used, as its view shows it.
type past struct {
	Day      bool // the charts show a day, not an hour
	OwnScale bool // they fit this unit, and not the largest one
	Charts   []chart
	Begins   string // see frame.firstSample
	Missing  []string
}

// reachEach is how often the largest use of all units is asked for.
const reachEach = time.Minute

// watchPast returns a function for a unit's charts.
func watchPast(v *visit) func(unit.Name) past {
	chosen := past{Day: v.URL.Query().Get("since") == "24h", OwnScale: v.URL.Query().Get("scale") == "own"}
	f := frame{period: time.Hour}
	if chosen.Day {
		f.period = monitorcalls.UsageKept
	}
	call := rpc.With(monitorcalls.UsageHistoryCall, "since", f.period.String())
	var reached time.Time
	return slowly(v, 10*time.Second, func(ctx context.Context, name unit.Name) past {
		used, err := rpc.Do(ctx, v.client, rpc.With(call, "name", cli.QuoteGlob(name)), api.None{})
		if err != nil {
			used.Missing = []string{err.Error()}
		}
		if !chosen.OwnScale && time.Since(reached) > reachEach {
			// without it, the chart has its own scale
			all, _ := rpc.Do(ctx, v.client, rpc.With(call, "samples", "1"), api.None{})
			f.reach = highestOf(all.Series)
			reached = time.Now()
		}
		f.end = time.Now().In(zoneOf(v.Request))
		return past{chosen.Day, chosen.OwnScale, chartsOf(used.Series, f), f.firstSample(used.Series), used.Missing}
	})
}

// highestOf returns a sample that no other exceeds.
func highestOf(all []monitorcalls.UsageSeries) (highest monitorcalls.UsageSample) {
	for _, series := range all {
		for _, s := range series.Samples {
			highest.CPUs = max(highest.CPUs, s.CPUsPeak)
			highest.Memory = max(highest.Memory, s.Memory)
		}
	}
	return highest
}
