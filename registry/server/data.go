package server

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func (s *Server) acknowledgeData(c *Control, w http.ResponseWriter, r *http.Request) error {
	asked, err := read[api.DataAcknowledgement](r)
	if err != nil {
		return err
	}
	view, err := c.freshView(r.Context())
	if err != nil {
		return err
	}
	problems := slices.DeleteFunc(c.picture(view, s.Now()).DataProblems(), func(p api.DataProblem) bool { return !slices.Contains(asked.Volumes, p.Volume) })
	for _, name := range asked.Volumes {
		if !slices.ContainsFunc(problems, func(p api.DataProblem) bool { return p.Volume == name }) {
			return api.NotFound("there is nothing to acknowledge about %s; see clusterctl volume problems", name)
		}
	}
	for _, problem := range problems {
		if err := s.acknowledge(r.Context(), c, problem); err != nil {
			return err
		}
		tell(r.Context(), "volume", problem.Volume, "problem", problem.Kind)
	}
	return answer(w, api.DataProblems{Problems: append([]api.DataProblem{}, problems...)})
}

var errAcknowledged = errors.New("nothing is left to write")

// acknowledge takes more than one transaction only for a duplicate on very many machines.
func (s *Server) acknowledge(ctx context.Context, c *Control, problem api.DataProblem) error {
	for range 1 + len(problem.On)/registry.OpsMin {
		_, err := c.retry(ctx, func(view registry.View) ([]registry.Guard, []registry.Op, error) {
			guards, ops, err := c.picture(view, s.Now()).PlanAcknowledgement(problem)
			if err == nil && len(ops) == 0 {
				err = errAcknowledged
			}
			return guards, ops, err
		})
		if err != nil && !errors.Is(err, errAcknowledged) {
			return err
		}
	}
	return nil
}
