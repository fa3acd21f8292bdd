//go:build linux

package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	local "github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/agent/network/overlay/tunnelprobe"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// overlays probes the tunnel to each living machine that shares a network with this one.
func overlays(ctx context.Context) []Finding {
	states, err := local.Networks.List()
	if err == nil && len(states) == 0 {
		return nil
	}
	paths, seen := make([][]overlay.Path, len(states)), map[registry.MachineID]bool{}
	keys := map[registry.MachineID]string{}
	var checking sync.WaitGroup
	for i, s := range states {
		s.Peers = slices.DeleteFunc(s.Peers, func(p overlay.Peer) bool { return p.Lost || seen[p.Machine] })
		for _, p := range s.Peers {
			seen[p.Machine], keys[p.Machine] = true, p.Key
		}
		checking.Go(func() { paths[i] = tunnelprobe.Check(ctx, s) })
	}
	checking.Wait()
	status := tunnelprobe.ReadStatus(ctx)
	settled, starting := cutStarting(slices.Concat(paths...), keys, status)
	return append(tunnelFindings(append(leftOut(states), status.Problems...), settled), starting...)
}

// cutStarting takes out the silent paths that are too new to be called blocked.
func cutStarting(paths []overlay.Path, keys map[registry.MachineID]string, status tunnelprobe.Status) (settled []overlay.Path, found []Finding) {
	var hosts []string
	for _, p := range paths {
		if p.RoundTrip == 0 && slices.Contains(status.Starting, keys[p.To]) {
			hosts = append(hosts, p.Hostname)
		} else {
			settled = append(settled, p)
		}
	}
	if len(hosts) > 0 {
		found = []Finding{{"overlay networks", Doubt, "the tunnel to " + phrase.SomeOf(hosts) + " is still starting", "check again in 20 seconds"}}
	}
	return settled, found
}

// leftOut names the blocks that this machine can't use, as "problem; fix".
func leftOut(states []local.State) (problems []string) {
	for _, s := range states {
		for _, why := range s.LeftOut {
			problems = append(problems, fmt.Sprintf("a part of %s is unreachable from this machine: %s", s.Name, why))
		}
	}
	slices.Sort(problems)
	return problems
}

// tunnelFindings names each problem once, the worst first, and only the first few of many.
func tunnelFindings(problems []string, paths []overlay.Path) (found []Finding) {
	const about, findingsMax = "overlay networks", 5
	var doubts []Finding
	for _, text := range problems {
		is, fix, _ := strings.Cut(text, "; ")
		found = append(found, Finding{about, Bad, is, fix})
	}
	for _, p := range paths {
		switch f := (Finding{about, Bad, p.Problem, p.Fix}); {
		case p.Problem == "" || slices.Contains(found, f):
		case p.RoundTrip > 0:
			f.Grade = Doubt
			doubts = append(doubts, f)
		default:
			found = append(found, f)
		}
	}
	found = append(found, doubts...)
	if more := len(found) - findingsMax; more > 1 {
		found = append(found[:findingsMax], Finding{about, Doubt, fmt.Sprintf("%d more problems", more), "see clusterctl network check NETWORK"})
	}
	return found
}
