package enroll

// Summary is what a plan does to one machine, for scripts.
type Summary struct {
	Target   string   `json:"target"`
	Hostname string   `json:"hostname"`
	Steps    []string `json:"steps"` // for people; empty: it is a member already
}

// Summaries returns a summary for each machine of the plan.
func (p *Plan) Summaries() []Summary {
	var all []Summary
	for _, c := range p.changes {
		summary := Summary{Target: c.Target.String(), Hostname: c.Hostname, Steps: []string{}}
		for _, s := range p.shownSteps(c) {
			summary.Steps = append(summary.Steps, s.text)
		}
		all = append(all, summary)
	}
	return all
}
