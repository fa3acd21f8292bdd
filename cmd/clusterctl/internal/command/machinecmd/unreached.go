package machinecmd

import (
	"context"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// ofUnreached returns the findings for a machine that doctor can't call. If its own connections
// work, it has measured its paths and reported them. cause is nil if it was not called.
func ofUnreached(m api.Machine, cause error) []doctor.Finding {
	found := output.Map(m.PathFaults, ofPath)
	const here = "run clusterctl doctor --here there"
	switch {
	case cause != nil:
		return append(found, doctor.Finding{About: "machine", Grade: doctor.Doubt, Is: "can't be checked: " + cause.Error(), Fix: here})
	case len(found) > 0:
		return found
	}
	fix := "clusterctl machine remove " + m.Called() + ", if it is permanently gone"
	if m.State == api.StateSuspect {
		fix = "if it is up, it may accept no incoming connections: " + here + "; or " + fix
	}
	return []doctor.Finding{{About: "machine", Grade: doctor.Bad, Is: m.State, Fix: fix}}
}

func ofPath(f api.PathFault) doctor.Finding {
	return doctor.Finding{About: "firewall", Grade: doctor.Bad, Is: strings.Map(phrase.Printable, f.What), Fix: strings.Map(phrase.Printable, f.Fix)}
}

// relisted returns a machine as it is now: a new one reports its paths while a call to it times out.
func relisted(ctx context.Context, client *api.Client, m api.Machine) api.Machine {
	list, _ := client.Machines(ctx) // the first list will do
	return entryOf(m, list)
}

// entryOf returns the list's entry for m, or else m itself.
func entryOf(m api.Machine, list api.Machines) api.Machine {
	if i := slices.IndexFunc(list.Machines, func(o api.Machine) bool { return o.ID == m.ID }); i >= 0 {
		return list.Machines[i]
	}
	return m
}
