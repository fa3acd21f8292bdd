package ingresscmd

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/traffic"
)

// routeRow is a line of clusterctl routes.
type routeRow struct {
	ingress.RouteState
	Traffic *traffic.Summary `json:"traffic,omitempty"` // absent if it is not known
}

// trafficFields are the columns of traffic, in their order.
var trafficFields = []string{"requests", "errors", "p50", "p95"}

func isTrafficField(name string) bool { return slices.Contains(trafficFields, name) }

// askTraffic returns the routes with their traffic, and a note if some of that is not known.
func askTraffic(ctx context.Context, client *api.Client, list ingress.List) (rows []routeRow, note string) {
	var report traffic.Report
	if list.Enabled && len(list.Routes) > 0 {
		var err error
		report, err = rpc.Do(ctx, client, traffic.Call, api.None{})
		note = report.Gap()
		if err != nil {
			note = "the traffic is not known: " + err.Error()
		}
	}
	rows = make([]routeRow, len(list.Routes))
	for i, r := range list.Routes {
		rows[i].RouteState = r
		if !r.Unserved { // a route of another set may have its name
			rows[i].Traffic = report.Routes[r.Name]
		}
	}
	return rows, note
}

// showsTraffic reports whether the default columns include the traffic. A terminal also shows that it is not known.
func showsTraffic(rows []routeRow, isTerminal bool) bool {
	return slices.ContainsFunc(rows, func(r routeRow) bool { return r.Traffic != nil || isTerminal && !r.Unserved })
}

func rowColumns(full bool) (columns []output.Column[routeRow]) {
	for _, c := range routeColumns(full) {
		cell := func(r routeRow) string { return c.Cell(r.RouteState) }
		columns = append(columns, output.Column[routeRow]{Name: c.Name, Cell: cell})
	}
	texts := []func(*traffic.Summary) string{
		(*traffic.Summary).RequestsText, (*traffic.Summary).ErrorsText,
		(*traffic.Summary).MedianText, (*traffic.Summary).P95Text,
	}
	for i, text := range texts {
		columns = append(columns, output.Column[routeRow]{Name: trafficFields[i], Cell: func(r routeRow) string {
			if r.Unserved {
				return ""
			}
			return text(r.Traffic)
		}})
	}
	return columns
}
