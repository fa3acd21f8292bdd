package replicator

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

func TestWhoContinuesASeries(t *testing.T) {
	for _, row := range []struct {
		name, latestBy   string // the latest backup has the history H
		cluster, history string
		restored         bool
		needs            string
	}{
		{"its own", "a.1", "a.1", "H", false, ""},
		{"its own without a cluster tag", "", "a.1", "H", false, ""},
		{"its data has outlived the registry", "a.1", "a.2", "H", false, ""},
		{"and is then restored", "a.1", "a.2", "H", true, ""},
		{"restored on another machine", "a.1", "a.1", "N", true, ""},
		{"a new volume", "a.1", "a.1", "N", false, " --supersede"},
		{"a new volume after an untagged backup", "", "a.1", "N", false, " --supersede"},
		{"a new volume of another cluster", "a.1", "b.1", "N", false, " --take-over --supersede"},
		{"a drill", "a.1", "b.1", "N", true, " --take-over"},
		{"a drill from the registry's backup", "a.1", "a.2", "N", true, " --take-over"},
		{"a drill of an untagged backup", "", "b.1", "N", true, " --take-over"},
		{"a drill that has kept the history", "a.1", "b.1", "H", false, " --take-over"},
	} {
		own := restic.Labels{History: row.history, Cluster: row.cluster}
		latest := restic.Snapshot{ID: "1", Tags: []string{"history=H", "cluster=" + row.latestBy}}
		if row.restored {
			own.History = own.HistoryAfterRestore(latest, "NEW")
		}
		if own.Owns(latest) != (row.needs == "") {
			t.Errorf("%s: may expire it: %t", row.name, own.Owns(latest))
		}
		for _, flags := range []string{"", " --supersede", " --take-over", " --take-over --supersede"} {
			err := checkSeries("v", own, latest, api.BackupRequest{Volume: "v", Supersede: strings.Contains(flags, "super"), TakeOver: strings.Contains(flags, "take")})
			want := "clusterctl volume backup v" + row.needs
			if strings.Contains(flags, row.needs) {
				want = "<nil>"
			}
			if !strings.HasSuffix(fmt.Sprint(err), want) {
				t.Errorf("%s, with %q: got %v, want %s", row.name, flags, err, want)
			}
		}
	}
}

func TestBackupsGoOnWithoutTheClustersAnswer(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		down := errors.New("no answer")
		for _, step := range []struct {
			name, location, id string
			err                error
			want               repository.Verdict
		}{
			{"nothing is created without the cluster store", "l", "", down, ""},
			{"nor accepted", "l", "X", down, ""},
			{"the cluster accepts it", "l", "X", nil, repository.Use},
			{"so it is used without the cluster store", "l", "X", down, repository.Use},
			{"unlike another", "l", "Y", down, ""},
		} {
			var answer repository.Answer
			if step.err == nil {
				answer.Verdict = repository.Use
			}
			got, err := r.a.replicator.settleSighting(repository.Sighting{Location: step.location, ID: step.id}, answer,
				step.err)
			if got.Verdict != step.want || (err != nil) != (step.want == "") {
				r.Errorf("%s: got %v, %v", step.name, got, err)
			}
		}
	})
}

func TestWhenBackupsExpire(t *testing.T) {
	var e expiry
	now := time.Unix(1e9, 0)
	e.noteBackup(now, false)
	if failure := e.noteAttempt(now, restic.ErrLocked, 0); failure != "" || e.dueSince.IsZero() {
		t.Errorf("another machine's backup must only put it off: %q, %+v", failure, e)
	}
	if e.noteAttempt(now, errors.New("denied"), 0) == "" || e.noteAttempt(now.Add(expiryLockedMax), restic.ErrLocked, 0) == "" {
		t.Error("a failure, or a lock that stays, is not reported")
	}
	e.noteAttempt(now, nil, 0)
	for _, row := range []struct {
		after          time.Duration
		requested, due bool
	}{{time.Hour, false, false}, {time.Hour, true, true}, {23 * time.Hour, false, true}} {
		next := e
		if next.noteBackup(now.Add(row.after), row.requested); next.dueSince.IsZero() == row.due {
			t.Errorf("want %+v, got %+v", row, next)
		}
	}
}
