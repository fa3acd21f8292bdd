//go:build linux

package doctor

import (
	"context"
	"os"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/network/reach"
)

const daemonSocket = "/run/clusterd/clusterd.sock"

// paths has clusterd send packets along the machine's paths. Without a container to send from,
// the firewall's rules are read for what the first one would meet.
func paths(ctx context.Context) []Finding {
	report, err := measure(ctx)
	if err != nil {
		report.Untried = []string{err.Error()}
	}
	found := pathFindings(report)
	if !report.Containers {
		found = append(found, firewall(ctx)...)
	}
	return found
}

func measure(ctx context.Context) (reach.Report, error) {
	if os.Geteuid() != 0 || !exists(daemonSocket) { // certificates reports both
		return reach.Report{}, nil
	}
	client, err := api.Dial("unix://"+daemonSocket, nil)
	if err != nil {
		return reach.Report{}, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, MeasureMax)
	defer cancel()
	return rpc.Do(ctx, client, reach.MeasureCall, api.None{})
}

func pathFindings(r reach.Report) (found []Finding) {
	const about = "firewall"
	for _, f := range r.Faults {
		found = append(found, Finding{about, Bad, f.What, f.Fix})
	}
	for _, f := range r.Warnings {
		found = append(found, Finding{about, Doubt, f.What, f.Fix})
	}
	for _, why := range r.Untried {
		found = append(found, Finding{about, Doubt, "not measured: " + why, "check again when this version of clusterd runs here and on the other machines"})
	}
	for _, what := range r.Passed {
		found = append(found, Finding{About: about, Grade: Good, Is: what})
	}
	return found
}
