package replication

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// confirmOperation is an operator's command for a round's target, which a fault interrupts.
type confirmOperation struct {
	name    string
	command func(*confirmRound) []string
	end     func(*confirmRound) // runs after the command and the fault; it may be nil
	// window is how long after the command's start a fault may come. It shrinks if the command ends first.
	window time.Duration
}

// commandStart is about how long clusterctl needs to make its request.
const commandStart = 200 * time.Millisecond

func allConfirmOperations() []*confirmOperation {
	type round = confirmRound
	return []*confirmOperation{
		{name: "a drain", command: (*round).drainCommand, end: (*round).endDrain, window: 3 * time.Second},
		{name: "a move", command: (*round).moveCommand, window: 2 * time.Second},
		{name: "an update", command: (*round).updateCommand, end: (*round).awaitRelease, window: 6 * time.Second},
		{name: "a restore", command: (*round).restoreCommand, end: (*round).endRestore, window: 3 * time.Second},
	}
}

// beginOperation starts the command, and returns at the moment for the fault. finish waits for the
// operation's end. The command may fail, since the fault can hit what it needs.
func (r *confirmRound) beginOperation(o *confirmOperation) (finish func()) {
	args := o.command(r)
	spared := slices.DeleteFunc(r.Running(), func(m string) bool { return m == r.victim })
	operator := r.With(r.Bin, spared[0])
	begun := time.Now()
	ended := make(chan struct{})
	var outcome cluster.Result
	go func() {
		defer close(ended)
		outcome = operator.Try(args...)
	}()
	select {
	case <-time.After(commandStart + r.upTo(o.window)):
		r.interrupts = true
		r.lasted = fmt.Sprintf(" after %.1f s", time.Since(begun).Seconds())
	case <-ended:
		o.window = max(time.Since(begun)-commandStart, commandStart)
		r.lasted = " (too late)"
		if outcome.Code != 0 {
			r.Fatalf("without a fault, %v: %v", args, outcome)
		}
	}
	return func() {
		select {
		case <-ended:
		case <-time.After(cluster.RecoveryLimit):
			r.Fatalf("%v has not ended %v after the fault", args, cluster.RecoveryLimit)
		}
		if outcome.Code != 0 {
			r.Logf("%v: %v", args, outcome)
		}
		if o.end != nil {
			o.end(r)
		}
	}
}

// drainCommand drains the primary, or a standby that is about to fail.
func (r *confirmRound) drainCommand() []string {
	r.drained = r.target.primary
	if r.fault.role == "standby" && r.random.IntN(2) == 0 {
		r.drained = r.victim
	}
	// Of three machines, only one may be left for copies until the victim returns.
	r.endsEarly = r.endsEarly || r.drained != r.victim && len(r.Running()) == 3
	return []string{"machine", "drain", r.drained}
}

func (r *confirmRound) endDrain() {
	r.Eventually("the drain is ended", cluster.RecoveryLimit, func() (string, bool) {
		seen := r.Try("machine", "restore", r.drained)
		return seen.String(), seen.Code == 0
	})
}

func (r *confirmRound) moveCommand() []string {
	others := slices.DeleteFunc(r.Running(), func(m string) bool { return m == r.target.primary })
	return []string{"volume", "move", r.target.Volume(), others[r.random.IntN(len(others))]}
}

// updateCommand gives each service of the store a new version.
func (r *confirmRound) updateCommand() []string {
	version := fmt.Sprintf("    labels: {version: '%d'}\n    restart:", r.begun.Unix())
	project := strings.ReplaceAll(r.target.Project, "    restart:", version)
	return []string{"apply", "--yes", r.DirWith(map[string]string{"compose.yaml": project})}
}

func (r *confirmRound) awaitRelease() { awaitReleaseOf(r.Cluster, r.target.Name) }

// restoreCommand takes a snapshot, and lets orders be confirmed that its restore must undo.
func (r *confirmRound) restoreCommand() []string {
	r.restore = &customers.Restore{SnapshotAsked: time.Now()}
	snapshot := strings.Fields(r.Ctl("volume", "snapshot", r.target.Volume()))[1]
	r.restore.SnapshotTaken = time.Now()
	workloads.AwaitOrders(r.Cluster, 1, crowdsOf([]*watchedStore{r.target}, "")...)
	r.restore.Asked = time.Now()
	args := []string{"volume", "restore", "--stop", "--at", snapshot, r.target.Volume()}
	if r.target.Name == "keys" {
		args = append(args, "keys_keys")
	}
	return args
}

// endRestore asks the cluster for the outcome, which a command that was cut off does not know.
func (r *confirmRound) endRestore() {
	hasRestored := func(o volumecalls.Operation) bool {
		return o.Begun.After(r.restore.Asked) && o.Phase == volumecalls.PhaseDone
	}
	r.restore.Succeeded = slices.ContainsFunc(awaitOperations(r.Cluster), hasRestored)
	r.restore.Ended = time.Now()
}

// awaitOperations returns the operations on volumes once all have ended.
func awaitOperations(c *cluster.Cluster) (all []volumecalls.Operation) {
	c.Eventually("all operations have ended", cluster.RecoveryLimit, func() (string, bool) {
		seen := c.Try("volume", "operations", "-o", "json")
		if seen.Code != 0 {
			return seen.String(), false
		}
		all = nil
		c.Check(json.Unmarshal([]byte(seen.Stdout), &all))
		isUnderWay := func(o volumecalls.Operation) bool { return !o.Ended() }
		return seen.Stdout, !slices.ContainsFunc(all, isUnderWay)
	})
	return all
}

// awaitReleaseOf waits until no release of a set is under way.
func awaitReleaseOf(c *cluster.Cluster, set string) {
	c.Eventually("the release has ended", cluster.RecoveryLimit, func() (string, bool) {
		seen := c.Try("history", "--set", set)
		isUnderWay := strings.Contains(seen.Stdout, "in progress") || strings.Contains(seen.Stdout, "rolling back")
		return seen.String(), seen.Code == 0 && !isUnderWay
	})
}
