package volumes

import (
	"net/http"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
)

// answerDataProblems also tells a deployer, whose view has no datasets, that its answers lack a standby.
func answerDataProblems(e *control.Env) func(*status.Snapshot, *http.Request) (*api.DataProblems, error) {
	return func(p *status.Snapshot, r *http.Request) (*api.DataProblems, error) {
		list, err := volumestatus.AnswerDataProblems(p, r)
		own := e.Scope()
		if err != nil || own == nil {
			return list, err
		}
		list.Coverage = nil // it would take all volumes for ones without backups
		of := unit.Name(r.URL.Query().Get("unit"))
		for _, problem := range own.ConfirmProblems(p) {
			if of == "" || slices.Contains(problem.Units, of) {
				list.Copies = append(list.Copies, problem)
			}
		}
		return list, nil
	}
}
