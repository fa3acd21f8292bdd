package replicator

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func TestNextHold(t *testing.T) {
	type facts = holdFacts
	waiting := holdNote{Phase: holdWaiting, BackupUnixMs: 7}
	checking, settled := holdNote{Phase: holdChecking}, holdNote{Phase: holdSettled}
	lockedOut := holdNote{Phase: holdLockedOut, Failure: "down"}
	asked := func(r lookupResult) facts { return facts{isNew: true, ordered: true, lookup: r} }
	running := func(r lookupResult) facts { return facts{isNew: true, ordered: true, wasRunning: true, lookup: r} }
	for _, row := range []struct {
		name  string
		was   holdNote
		facts facts
		want  holdNote
	}{
		{"a new volume waits for the answer", holdNote{}, asked(lookupResult{}), checking},
		{"one with data does not", holdNote{}, facts{ordered: true, knownUnixMs: 7}, holdNote{}},
		{"no backup settles it", checking, asked(lookupResult{answered: true}), settled},
		{"a backup holds it", checking, asked(lookupResult{answered: true, latestUnixMs: 7}), waiting},
		{"no answer holds it", checking, asked(lookupResult{failure: "down"}), lockedOut},
		{"until there is one", lockedOut, asked(lookupResult{answered: true}), settled},
		{"the cluster may know a backup", checking, facts{isNew: true, ordered: true, knownUnixMs: 7, lookup: lookupResult{failure: "down"}}, waiting},
		{"a late answer names the backup", lockedOut, asked(lookupResult{answered: true, latestUnixMs: 7}), waiting},
		{"a wrong password is an answer", checking, asked(lookupResult{failure: "down", wrongPassword: true}), lockedOut},
		{"that outlasts a reboot", lockedOut, asked(lookupResult{}), lockedOut},
		{"and a later outage", lockedOut, asked(lookupResult{failure: "down"}), lockedOut},
		{"until the secret changes", lockedOut, asked(lookupResult{newSecret: true}), checking},
		{"a unit that was running goes on", checking, running(lookupResult{failure: "down"}), settled},
		{"unless the repository has its data", checking, running(lookupResult{answered: true, latestUnixMs: 7}), waiting},
		{"a note of another phase is asked again", holdNote{Phase: "unchecked", Failure: "down"}, asked(lookupResult{}), checking},
		{"a rollback is no choice", waiting, facts{isNew: true}, waiting},
		{"without Backup=, nobody could answer", checking, facts{isNew: true}, holdNote{}},
		{"a choice ends the hold", waiting, facts{isNew: true, accepted: true, knownUnixMs: 7}, settled},
		{"and lasts", settled, facts{isNew: true, ordered: true, knownUnixMs: 7}, settled},
		{"a restore ends it, but may be undone", waiting, facts{ordered: true}, holdNote{}},
	} {
		if got := nextHold(row.was, row.facts); got != row.want {
			t.Errorf("%s: got %+v, want %+v", row.name, got, row.want)
		}
	}
}

// withBackups orders backups whose secret is missing. The cluster knows a backup of each named volume.
func (r *rig) withBackups(known ...string) (secretFile string) {
	r.a.inUse = true
	return r.orderBackups(known...)
}

func (r *rig) orderBackups(known ...string) (secretFile string) {
	dir := r.TempDir()
	r.tell(func(o *registry.Dataset) {
		o.Backup, o.LastBackups = &registry.BackupOrder{Unit: dir, Secret: "backup", Calendars: []string{"daily"}}, map[string]int64{}
		for _, volume := range known {
			o.LastBackups[volume] = 7
		}
	})
	return filepath.Join(dir, "backup")
}

func (r *rig) awaitHeld(m *rigMachine, volume string, want bool) {
	r.Helper()
	r.await(m, "the hold of "+volume+" is as wanted", func(c *registry.DatasetReplica) bool {
		return c.Holds != nil && c.Holds.Held[volume] != 0 == want && m.Store.Volumes().IsHeld(volume) == want
	})
}

func TestAHoldLastsUntilAChoice(t *testing.T) {
	withRig(t, func(r *rig) {
		r.withBackups("data")
		r.awaitHeld(r.a, "data", true)
		r.tell(func(o *registry.Dataset) { o.Backup, o.LastBackups = nil, nil })
		r.a.PowerCut()
		r.a.start()
		r.awaitHeld(r.a, "data", true)

		r.tell(func(o *registry.Dataset) { o.Accepted = []string{"data"} })
		r.await(r.a, "the choice is noted", func(c *registry.DatasetReplica) bool { return len(c.Holds.GetAccepted()) == 1 })
		r.a.PowerCut()
		r.orders["data"].Accepted = nil
		r.withBackups("data")
		r.a.start()
		r.awaitHeld(r.a, "data", false)
	})
}

func TestAnAddedSeedIsHeldAlsoAfterAFailover(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("orders")
		r.a.write("media", "from the project's directory")
		must(r.T, r.a.Store.Volumes().MarkSeed("media"))
		r.orders["data"].Volumes = []string{"data", "media"}
		r.withBackups("data", "media")
		r.awaitHeld(r.a, "media", true)
		r.awaitHeld(r.a, "data", false)
		r.replicate("more orders")
		r.a.PowerCut()
		r.elect(r.b)
		r.awaitHeld(r.b, "media", true)
	})
}

func TestAVolumeWaitsWhileItsRepositoryIsUnreadable(t *testing.T) {
	withRig(t, func(r *rig) {
		secret := r.orderBackups()
		r.pass(2 * roundEvery) // a new unit becomes a user only after the order is followed
		r.a.inUse = true
		r.tell(func(*registry.Dataset) {})
		r.pass(lookupSecretWait / 2)
		if !slices.Contains(r.a.report("data").Holds.GetChecking(), "data") || !r.a.Store.Volumes().IsHeld("data") {
			r.Fatal("a container can start before the secret could arrive")
		}
		waits := func(words string) {
			r.await(r.a, "it waits: "+words, func(c *registry.DatasetReplica) bool {
				_, isHeld := c.Holds.GetHeld()["data"]
				return strings.Contains(c.Holds.GetUnchecked()["data"], words) && isHeld && r.a.Store.Volumes().IsHeld("data")
			})
		}
		waits("clusterctl secret set backup")
		must(r.T, os.WriteFile(secret, nil, 0o600))
		waits("it lacks RESTIC_REPOSITORY")
		r.tell(func(o *registry.Dataset) { o.Accepted = []string{"data"} })
		r.awaitHeld(r.a, "data", false)
	})
}

// missingRestic finds no repository, so that the lookup must ask the cluster.
const missingRestic = `#!/bin/sh
echo 'Fatal: unable to open config file: no such file or directory' >&2
echo 'Is there a repository at the following location?' >&2
exit 10
`

func TestOnlyAUnitThatWasRunningStartsDuringASlowLookup(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/restic", []byte(missingRestic), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for _, c := range []struct{ hasContainer, hasUnit bool }{
		{false, false}, // the volume is left from earlier
		{true, true},
		{false, true}, // the update has stopped the container before the order arrives
	} {
		withRig(t, func(r *rig) {
			answer := make(chan struct{})
			defer close(answer)
			hangs := func(http.ResponseWriter, *http.Request) { <-answer }
			r.a.replicator.control = api.Within("control", http.HandlerFunc(hangs))
			must(r.T, os.MkdirAll(r.a.Store.Volumes().Entry("data"), 0o700))
			if c.hasContainer {
				r.a.runContainer("data")
			}
			r.a.inUse = c.hasUnit
			secret := r.orderBackups()
			must(r.T, os.WriteFile(secret, []byte("RESTIC_PASSWORD=horse\nRESTIC_REPOSITORY="+dir+"/none"), 0o600))
			r.a.runContainer()
			r.until("the lookup holds the volume", func() bool { return r.a.Store.Volumes().IsHeld("data") })
			r.pass(lookupRestartWait + 2*roundEvery)
			if held := r.a.Store.Volumes().IsHeld("data"); held == c.hasUnit {
				r.Errorf("%+v: held: %v", c, held)
			}
		})
	}
}
