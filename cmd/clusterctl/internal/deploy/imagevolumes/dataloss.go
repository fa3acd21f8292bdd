package imagevolumes

import (
	"slices"

	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// Losses returns the error messages about data that a deployment would discard.
//
// A running compose service may have data in an anonymous volume, which ends with its container. The
// compose converter has written a message for each such volume: messagesOf has them by service. They
// apply only if the plan replaces the service's container. serviceOf has the service of each running unit.
func Losses(plan deploy.Plan, serviceOf map[unit.Name]string, messagesOf map[string][]string) (messages []string) {
	// If a service keeps some unit, its removed units are surplus instances. Otherwise it was renamed.
	keepsUnit := map[string]bool{}
	for _, step := range plan {
		if step.Action != deploy.Remove {
			keepsUnit[serviceOf[step.Name]] = true
		}
	}
	for _, step := range plan {
		service := serviceOf[step.Name]
		isRenamed := step.Action == deploy.Remove && !keepsUnit[service]
		if isRenamed || mayReplaceContainer(step.Effect) {
			messages = append(messages, messagesOf[service]...)
		}
	}
	slices.Sort(messages)
	return slices.Compact(messages)
}

// mayReplaceContainer reports whether a step of a plan can end a unit's running container.
func mayReplaceContainer(effect deploy.Effect) bool {
	switch effect {
	case deploy.Restarts, deploy.RestartsWith, deploy.Moves, deploy.MayMove:
		return true
	case deploy.Unplaceable: // it fits on no machine now, but may fit later in the release
		return true
	}
	return false
}
