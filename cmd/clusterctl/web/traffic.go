package web

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/traffic"
)

const (
	trafficPause = 5 * time.Second
	// busiestMax is how many routes the overview shows.
	busiestMax = 10
)

// trafficTable has the recent traffic of some routes.
type trafficTable struct {
	Rows []trafficRow
	More int    // routes with requests that are left out
	Gap  string // why the counts are incomplete
}

type trafficRow struct {
	Route string
	*traffic.Summary
}

// trafficWatch returns the last answer of the proxies, so that one that hangs delays no drawing.
type trafficWatch func(api.None) traffic.Report

func watchTraffic(v *visit) trafficWatch {
	return slowly(v, trafficPause, func(ctx context.Context, none api.None) traffic.Report {
		report, _ := rpc.Do(ctx, v.client, traffic.Call, none) // without an answer, each count is unknown
		return report
	})
}

// of returns a row for each of the routes that is served.
func (watch trafficWatch) of(routes []ingress.RouteState) (table trafficTable) {
	if len(routes) == 0 {
		return table
	}
	report := watch(api.None{})
	table.Gap = report.Gap()
	for _, r := range routes {
		if !r.Unserved {
			table.Rows = append(table.Rows, trafficRow{r.Name, report.Routes[r.Name]})
		}
	}
	return table
}

// busiest returns the routes with the most errors, and then with the most requests.
func (watch trafficWatch) busiest() trafficTable {
	report := watch(api.None{})
	var rows []trafficRow
	for name, summary := range report.Routes {
		if summary.Requests > 0 {
			rows = append(rows, trafficRow{name, summary})
		}
	}
	slices.SortFunc(rows, func(a, b trafficRow) int {
		return cmp.Or(cmp.Compare(b.Errors, a.Errors), cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.Route, b.Route))
	})
	shown := min(len(rows), busiestMax)
	return trafficTable{Rows: rows[:shown], More: len(rows) - shown, Gap: report.Gap()}
}
