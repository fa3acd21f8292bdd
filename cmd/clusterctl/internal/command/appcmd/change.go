package appcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagetags"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// Change is a command that changes a set.
type Change struct {
	*cli.Program
	Client *api.Client
	Set    string
	Why    string
	DryRun bool
	Wait   *await.Flags
	// Data carries out a rollback that includes the volumes; nil: they stay as they are.
	Data func(context.Context, DataRollback) error
	Yes  bool // Data asks no question
	// Interrupt ends the running jobs of a release under way.
	Interrupt bool
	// AllowNoBackup lets a purge delete volumes without their last backups.
	AllowNoBackup bool

	shown api.DryRun // by the plan
}

// Rollback makes a new release with the content of an earlier one.
func (c Change) Rollback(ctx context.Context, numbers []uint64) error {
	if err := c.Wait.Check("rollback"); err != nil {
		return err
	}
	set, err := releasesOf(ctx, c.Client, "rollback", c.Set)
	if err != nil {
		return err
	}
	if len(numbers) == 0 && c.Data == nil && c.saysRolledBack(set) {
		return nil
	}
	present, err := contentOf(ctx, c.Client, c.Set, 0)
	if err != nil {
		return fmt.Errorf("rollback: %w", err)
	}
	to, err := c.rollbackTarget(ctx, set, present, numbers)
	if err != nil {
		return err
	}
	request := api.ReleaseRequest{BackTo: to.Number, Why: c.Why, Interrupt: c.Interrupt}
	checked, err := api.DryRunReleaseCall.At(c.Set).Do(ctx, c.Client, request)
	if err != nil {
		return fmt.Errorf("rollback: %w", err)
	}
	text, err := c.differences(ctx, present, to, checked.Kept)
	if err != nil {
		return fmt.Errorf("rollback: %w", err)
	}
	c.shown, text = checked, unitreport.DataLines(checked.Data)+unitreport.RouteLines(checked.Routes)+text
	protections := c.ProtectionLines(checked)
	if text != "" {
		text += protections
	}
	if err := c.reportRollback(ctx, present, to); err != nil {
		return fmt.Errorf("rollback: %w", err)
	}
	if c.Data != nil {
		return c.rollBackWithData(ctx, set, present, to, text)
	}
	if text == "" && !set.Latest().UnderWay() {
		fmt.Fprintf(c.Stdout, "Application %s is as in release %d already%s\n%s", c.Set, to.Number, exceptFor(checked.Kept), protections)
		if !c.DryRun {
			unitreport.ConcludeUnchanged(c.Program)
		}
		return c.acceptRollback(ctx, set)
	}
	fmt.Fprintf(c.Stdout, "Application %s: back to release %s\n%s", c.Set, describe(ctx, to), text)
	if c.DryRun {
		unitreport.RecordChanges(c.Program)
		return cli.ExitStatus(api.ExitChanges)
	}
	return c.release(ctx, request)
}

// release begins the release of a rollback, and waits for it.
func (c Change) release(ctx context.Context, request api.ReleaseRequest) error {
	released, err := c.Wait.Begin(ctx, c.Program, c.Client, c.Set, request)
	if err != nil {
		return fmt.Errorf("rollback: %w", err)
	}
	return c.awaitRelease(ctx, released)
}

func (c Change) awaitRelease(ctx context.Context, released api.Released) error {
	undone := "jobs are not run or undone; the next clusterctl apply undoes this rollback, so change the directory, too"
	if pulled := imagetags.Pulled(ctx, c.Client, c.Set); len(pulled) > 0 {
		undone = "jobs are not run or undone; the next clusterctl apply undoes this rollback, except for pulled images, which stay until the next pull: " + strings.Join(pulled, ", ")
	}
	for _, note := range append(unitreport.OtherNotes(released.Notes, c.shown), undone) {
		c.Note("clusterctl: note: %s", note)
	}
	if released.Tightens {
		defer c.Wait.Guards(ctx, c.Program, c.Client)
	}
	return c.Wait.Release(ctx, c.Program, c.Client, "rollback", await.Release{Released: released, Set: c.Set})
}

// rollbackTarget is the release with a number, or else the newest good one that the set has left,
// and that no rollback has rejected.
// The cluster refuses a release that has not proved good.
func (c Change) rollbackTarget(ctx context.Context, set api.Set, present content, numbers []uint64) (api.Release, error) {
	if len(numbers) > 0 {
		if i := slices.IndexFunc(set.Releases, func(r api.Release) bool { return r.Number == numbers[0] }); i >= 0 {
			return set.Releases[i], nil
		}
		return api.Release{Number: numbers[0]}, nil
	}
	isBusy := set.Latest().UnderWay()
	set = set.Begun()
	if latest := set.Latest(); latest.State == api.ReleaseInProgress && latest.BackTo != 0 { // the command is repeated
		return c.rollbackTarget(ctx, set, present, []uint64{latest.BackTo})
	}
	if to, found := beforeFailedAttempts(set.Releases); found && c.Data != nil {
		return to, nil
	}
	inEffect := ""
	var restored uint64 // by the release in effect, whose digest may differ from it
	rejected := rejectedReleases(set.Releases)
	for _, r := range set.Releases {
		switch {
		case r.State == api.ReleaseFailed && inEffect == "":
			inEffect = r.Digest
		case !r.IsComplete(), rejected[r.Number]:
		case r.Number == restored:
			restored = r.BackTo
		case isBusy, inEffect != "" && r.Digest != inEffect:
			return r, nil
		case inEffect == "":
			if isLeft, err := c.replacedSince(ctx, r, present); err != nil || isLeft {
				return r, err
			}
			inEffect = r.Digest
			restored = r.BackTo
		}
	}
	if len(rejected) > 0 {
		return api.Release{}, cli.Failure(api.ExitFailed, "rollback --set %s: no earlier release is kept, except those that a rollback has left; to return to one, give its number; see clusterctl history --set %[1]s", set.Name)
	}
	return api.Release{}, cli.Failure(api.ExitFailed, "rollback --set %s: no earlier release that proved good is kept; see clusterctl history --set %[1]s", set.Name)
}

// rejectedReleases returns the numbers of the releases that a rollback has left or passed over, and of
// earlier ones with the same units. A later release with those units is a new decision, and stands.
func rejectedReleases(newestFirst []api.Release) map[uint64]bool {
	rejected := map[uint64]bool{}
	for i, rollback := range newestFirst {
		tookEffect := rollback.IsComplete() || rollback.State == api.ReleaseFailed
		if rollback.BackTo == 0 || !tookEffect {
			continue
		}
		left := map[string]bool{}
		for _, r := range newestFirst[i+1:] {
			if r.Number > rollback.BackTo && r.State != api.ReleaseRolledBack {
				left[r.Digest] = true
			}
			if left[r.Digest] && r.Number != rollback.BackTo {
				rejected[r.Number] = true
			}
		}
	}
	return rejected
}

// replacedSince reports whether a unit has got another text or image outside a release, as by
// start --replace or auto-update. It is false if a unit was rolled back: that has rejected the release.
func (c Change) replacedSince(ctx context.Context, r api.Release, present content) (isReplaced bool, _ error) {
	units, err := contentOf(ctx, c.Client, c.Set, r.Number)
	if err != nil {
		return false, err
	}
	for name, u := range units {
		if now, has := present[name]; !has || isSameVersion(u, now) {
			continue
		}
		h, err := c.Client.History(ctx, name)
		if err != nil {
			return false, fmt.Errorf("rollback: %w", err)
		}
		i := slices.IndexFunc(h.Versions, func(v api.UnitVersion) bool {
			return isSameVersion(u, api.ReleaseUnit{File: v.Hash, Images: v.Images})
		})
		if i >= 0 && h.Versions[i].Rejected {
			return false, nil
		}
		isReplaced = true
	}
	return isReplaced, nil
}

func isSameVersion(a, b api.ReleaseUnit) bool { return a.File == b.File && len(otherImages(a, b)) == 0 }

// differences compares the set's present units with those of a release.
func (c Change) differences(
	ctx context.Context, present content, to api.Release, kept []api.KeptProtection,
) (string, error) {
	earlier, err := contentOf(ctx, c.Client, c.Set, to.Number)
	if err != nil {
		return "", err
	}
	text, err := compare(ctx, c.Client, present, earlier, earlier.keep(kept))
	var targets []string
	for name, u := range earlier {
		if now, has := present[name]; has && u.Start != now.Start {
			targets = append(targets, fmt.Sprintf("%-9s %s\n", map[bool]deploy.Action{true: deploy.Start, false: "stopped"}[u.Start], name))
		}
	}
	slices.Sort(targets)
	return text + strings.Join(targets, ""), err
}

// describe says which release it is, in the words of its author.
func describe(ctx context.Context, r api.Release) string {
	text := fmt.Sprintf("%d of %s", r.Number, output.ReadersTime(ctx, r.Submitted, time.DateTime))
	if r.Who != "" {
		text += " by " + r.Who
	}
	if r.Why != "" {
		text += ": " + r.Why
	}
	return text
}

// Destroy destroys the set's units, and lists what stays. ask is called before anything changes.
func (c Change) Destroy(ctx context.Context, ask func(names []string) error) error {
	if err := c.Wait.Check("destroy"); err != nil {
		return err
	}
	set, err := api.DryRunDestroySetCall.At(c.Set).Do(ctx, c.Client, api.None{})
	if err != nil {
		return fmt.Errorf("destroy: %w", err)
	}
	c.reportDestruction(set)
	if c.DryRun {
		c.planSitesDown(ctx)
		unitreport.RecordChanges(c.Program)
		for _, u := range set.Units {
			fmt.Fprintf(c.Stdout, "Unit %s would be destroyed\n", u.Name)
		}
		fmt.Fprint(c.Stdout, c.ProtectionLines(api.DryRun{Unprotects: set.Unprotects}))
		c.printRemains(set)
		return nil
	}
	if err := c.AgreeTo(ctx, set.Unprotects); err != nil {
		return fmt.Errorf("destroy: %w", err)
	}
	if err := ask(output.Map(set.Units, func(u api.Unit) string { return string(u.Name) })); err != nil {
		return err
	}
	if !c.Interrupt {
		if err := c.Wait.Releases(ctx, c.Program, c.Client, "destroy", c.Set); err != nil {
			return err
		}
	}
	if set, err = api.DestroySetCall.At(c.Set).Do(api.WithReason(ctx, c.Why), c.Client, api.None{}); err != nil {
		return fmt.Errorf("destroy: %w", err)
	}
	defer c.noteLifetime(ctx)
	defer c.printRemains(set)
	c.reportDestruction(set) // a release may have changed the set meanwhile
	unitreport.RecordChanges(c.Program)
	err = c.Wait.Wait(ctx, c.Program, c.Client, "destroy", output.Map(set.Units, func(u api.Unit) deploy.Goal {
		return deploy.Goal{Verb: deploy.VerbDestroy, Name: u.Name, Generation: u.Generation}
	})...)
	unitreport.Conclude(c.Program, !c.Wait.NoBlock, err)
	return err
}

func (c Change) printRemains(set api.DestroyedSet) {
	for _, name := range set.Volumes {
		if strings.HasPrefix(name, "/") {
			fmt.Fprintf(c.Stdout, "Directory %s stays on its machine\n", name)
		} else if users := set.VolumesInUse[name]; users != "" {
			fmt.Fprintf(c.Stdout, "Volume %s stays, and is still used by %s\n", name, users)
		} else {
			fmt.Fprintf(c.Stdout, "Volume %s stays; to delete its data: clusterctl volume rm %[1]s\n", name)
		}
	}
	for _, name := range set.Secrets {
		if users := set.SecretsInUse[name]; users != "" {
			fmt.Fprintf(c.Stdout, "Secret %s stays, and is still used by %s\n", name, users)
		} else {
			fmt.Fprintf(c.Stdout, "Secret %s stays; to delete it: clusterctl secret rm %[1]s\n", name)
		}
	}
}
