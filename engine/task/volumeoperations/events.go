package volumeoperations

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/unit"
)

// logEvents records the result of an operation for each unit that has its volumes, or else for the cluster.
func logEvents(log *slog.Logger, p *status.Snapshot, o *registry.Operation) {
	if o.Kind == operation.HandOver { // the engine reports the new primary
		return
	}
	units := slices.DeleteFunc(slices.Clone(o.Users), func(name string) bool { return unit.MakesVolume(unit.Name(name)) })
	if len(units) == 0 {
		units = []string{""}
	}
	for _, name := range units {
		log.Info("result of an operation", "unit", name, "reason", describeResult(p, o), registry.EventKey, registry.EventVolume)
	}
}

func describeResult(p *status.Snapshot, o *registry.Operation) string {
	title := volumestatus.OperationTitle(p, o) + " by " + o.Who
	if o.Failure != "" {
		return title + " failed: " + o.Failure
	}
	facts := []string{title + " is done"}
	for _, part := range o.Parts {
		for _, b := range volumestatus.BackupsOfPart(part) {
			facts = append(facts, fmt.Sprintf("from backup %.8s of %s (%s)", b.ID, b.Of, b.Time.UTC().Format("2006-01-02 15:04:05 MST")))
		}
		if o.Kind == operation.Restore {
			facts = append(facts, "from snapshot "+part.Source)
		}
	}
	return strings.Join(facts, ", ")
}
