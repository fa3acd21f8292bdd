package deploy

import (
	"fmt"

	"github.com/clusterd/clusterd/unit"
)

// RequiredOneshots returns a warning for each line with which a template requires a oneshot
// service of the plan, if either of them changes. On one machine that is how a migration is
// written; in a cluster it costs the instances their redundancy.
func (p Plan) RequiredOneshots() (warnings []string) {
	oneshots := map[unit.Name]Step{}
	for _, s := range p {
		if _, isInstance := s.Name.Instance(); s.Text == nil || isInstance || s.Name.IsTemplate() {
			continue
		}
		if kind, _ := s.parsed.Last("Service", "Type"); kind.Text == "oneshot" && !s.options().Global {
			oneshots[s.Name] = s
		}
	}
	for _, s := range p {
		if s.Text == nil || !s.Name.IsTemplate() || s.options().Global {
			continue
		}
		for _, d := range s.parsed.Dependencies(s.Name) {
			job, ok := oneshots[d.Unit]
			if !ok || d.Kind != "Requires" && d.Kind != "BindsTo" || s.Action == Keep && job.Action == Keep {
				continue
			}
			harm := "stops them all at once when that unit changes"
			if job.parsed.IsJob() {
				harm = "runs that job again at each start of an instance"
			}
			warnings = append(warnings, fmt.Sprintf("%s: %s=%s puts all instances on one machine, and %s; for a migration, write only After=%[3]s",
				s.Position(d.Line), d.Kind, d.Unit, harm))
		}
	}
	return warnings
}
