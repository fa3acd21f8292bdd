package machinecmd

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

func TestDoctorWaitsOutAPassingSuspicion(t *testing.T) {
	alive := api.Machine{ID: "m3", State: api.StateAlive}
	suspect := api.Machine{ID: "m3", State: api.StateSuspect}
	closed := api.Machine{ID: "m3", State: api.StateSuspect, PathFaults: []api.PathFault{{What: "closed"}}}
	for _, row := range []struct {
		name         string
		first, later api.Machine // later is listed after two seconds
		listError    error
		wantState    string
		wantWait     time.Duration
	}{
		{"no suspicion", alive, suspect, nil, api.StateAlive, 0},
		{"it answers again", suspect, alive, nil, api.StateAlive, 2 * time.Second},
		{"it stays suspect", suspect, suspect, nil, api.StateSuspect, suspicionWait},
		{"the cause is known", closed, alive, nil, api.StateSuspect, 0},
		{"the list fails", suspect, alive, errors.New("timeout"), api.StateSuspect, suspicionWait},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				machines := []api.Machine{row.first, {ID: "m1", State: api.StateAlive}}
				awaitSuspects(t.Context(), machines, func(context.Context) (api.Machines, error) {
					if row.listError != nil {
						return api.Machines{}, row.listError
					}
					listed := row.later
					if time.Since(began) < 2*time.Second {
						listed = row.first
					}
					return api.Machines{Machines: []api.Machine{{ID: "m1", State: api.StateSuspect}, listed}}, nil
				})
				if waited := time.Since(began); machines[0].State != row.wantState || waited != row.wantWait {
					t.Errorf("m3 is %s after %v, want %s after %v", machines[0].State, waited, row.wantState, row.wantWait)
				}
				if machines[1].State != api.StateAlive {
					t.Errorf("a later suspicion of m1 counts: %s", machines[1].State)
				}
			})
		})
	}
}
