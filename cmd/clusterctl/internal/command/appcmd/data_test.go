package appcmd

import (
	"slices"
	"strconv"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestDataGoesBackToTheEndOfItsRelease(t *testing.T) {
	const good, undone, forgotten = api.ReleaseGood, api.ReleaseRolledBack, ""
	for _, c := range []struct {
		later []string // the states of the releases from 3 on
		want  string
	}{
		{nil, ""},
		{[]string{good, good}, "3"},
		{[]string{good, undone}, "3"},
		{[]string{undone, undone}, "3"},
		{[]string{undone, undone, good, good}, "5"},
		{[]string{undone, api.ReleaseFailed}, "4"},
		{[]string{forgotten, good}, ""},
	} {
		var all []api.Release
		for i, state := range append([]string{good, good}, c.later...) {
			if state != forgotten {
				all = slices.Insert(all, 0, api.Release{Number: uint64(i + 1), ID: strconv.Itoa(i + 1), State: state})
			}
		}
		if got := successor(all, 2); got != c.want {
			t.Errorf("%q: the snapshot of release %q, want %q", c.later, got, c.want)
		}
	}
}

func TestDataGoesBackToBeforeTheAttemptThatBrokeIt(t *testing.T) {
	down := []api.Downgrade{{Down: true}}
	set := api.Set{Releases: []api.Release{
		{Number: 5, ID: "again", State: api.ReleaseRolledBack, Downgrades: down},
		{Number: 4, ID: "harmful", State: api.ReleaseRolledBack, Downgrades: down},
		{Number: 3, ID: "harmless", State: api.ReleaseRolledBack},
		{Number: 2, State: api.ReleaseGood},
		{Number: 1, State: api.ReleaseGood},
	}}
	to, found := beforeFailedAttempts(set.Releases)
	if next := successor(set.Releases, to.Number); !found || to.Number != 2 || next != "harmful" {
		t.Errorf("back to release %d (%t), with the snapshot of %q", to.Number, found, next)
	}
	set.Releases[0].BackTo = 1
	if to, found := beforeFailedAttempts(set.Releases); found {
		t.Errorf("after a failed rollback to release 1, --data takes release %d", to.Number)
	}
}
