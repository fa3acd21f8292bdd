package volumecmd

import (
	"errors"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// planning returns a control machine that has this plan for restore --all.
func planning(t *testing.T, a volumecalls.Application) *control {
	c := newControl(t)
	answer(c, volumecalls.ListOperationsCall, func(string, api.None) volumecalls.OperationList {
		return volumecalls.OperationList{}
	})
	answer(c, rpc.Of(api.DataProblemsCall), func(string, api.None) api.DataProblems {
		return api.DataProblems{Backups: []api.BackupStatus{{Volume: "rows"}}}
	})
	answer(c, volumecalls.PlanRestoreCall, func(string, volumecalls.RestoreQuery) volumecalls.RestorePlan {
		return volumecalls.RestorePlan{Applications: []volumecalls.Application{a}}
	})
	return c
}

func TestBackupsThatCannotBeListedAreNotTakenOverInSilence(t *testing.T) {
	c := planning(t, volumecalls.Application{Name: "--set shop", Failure: "no answer", Exit: api.ExitFailed})
	err := TakeOverRestored(t.Context(), c.program, c.client)
	if err == nil || !strings.Contains(err.Error(), "shop: no answer") {
		t.Errorf("got %v", err)
	}
}

func TestAnApplicationWithoutAnyBackupDoesNotKeepARestoreOpen(t *testing.T) {
	c := planning(t, volumecalls.Application{
		Name: "--set uploads", Failure: "no backup", Exit: api.ExitFailed, NeverBackedUp: true,
	})
	err := RestoreMissing(t.Context(), c.program, c.client)
	err = errors.Join(err, TakeOverRestored(t.Context(), c.program, c.client))
	if err != nil || !strings.Contains(c.printed.String(), "application uploads has never been backed up") {
		t.Errorf("got %v, and it prints:\n%s", err, &c.printed)
	}
}
