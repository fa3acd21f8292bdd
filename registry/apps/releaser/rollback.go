package releaser

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// restored returns the units of the release that a new one goes back to, and their states then.
// It completes the new release's record.
func restored(p *status.Snapshot, set string, release *registry.Release) ([]api.ReleaseUnit, map[unit.Name]*registry.UnitState, error) {
	earlier, content, err := Find(p, set, release.BackTo)
	if err != nil {
		return nil, nil, err
	}
	if earlier.Phase != registry.ReleasePhase_RELEASE_GOOD {
		return nil, nil, api.Conflict("application %s: release %d has not proved good: it is %s; see clusterctl history --set %[1]s", set, earlier.Number, apps.Words[earlier.Phase])
	}
	release.ComposeFile = earlier.ComposeFile
	release.Origin = earlier.Origin
	release.Images, release.Why = earlier.Images, strings.TrimSuffix(fmt.Sprintf("back to release %d: %s", earlier.Number, release.Why), ": ")
	shareDigests(p, set, content)
	var units []api.ReleaseUnit
	states := map[unit.Name]*registry.UnitState{}
	for name, u := range apps.Units(content) {
		if u.Want == nil {
			continue
		}
		has, follows := apps.StateOf(registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))), u.Want.Set != set
		if follows && (has == nil || has.Set != u.Want.Set) {
			continue
		}
		if gone := images.FindGivenUp(p, name, set, u.Want.Version); gone != "" {
			return nil, nil, api.Conflict("application %s: release %d has the image %s, which was given up for lack of space; "+
				"push it again, or go back to a later release; see clusterctl history --set %[1]s", set, earlier.Number, gone)
		}
		states[name] = u.Want
		units = append(units, api.ReleaseUnit{Name: name, File: unit.Hash(u.Want.Version.File), Start: u.Want.Target == registry.Target_LAUNCHED, Follows: follows})
	}
	units = append(units, laterInstances(p, states)...)
	finished := finishedTexts(p, set)
	for name, state := range states {
		if !state.Finished { // instances share their state
			state.Finished = state.Target == registry.Target_LAUNCHED && isJob(p, state)
		}
		if state.Target == registry.Target_LAUNCHED && finished[unitText{name, state.Version.File}] {
			states[name] = proto.CloneOf(state) // other instances may not have finished
			states[name].Finished = true
		}
	}
	return units, states, nil
}

// unitText is a unit with one of its texts.
type unitText struct {
	name unit.Name
	file string
}

// finishedTexts says of each text whether it had done its work when a release of the set last found it.
// The file of a compose service does not show whether it is such a task.
func finishedTexts(p *status.Snapshot, set string) map[unitText]bool {
	finished := map[unitText]bool{}
	for _, release := range registry.Lookup[registry.Set](p.View, registry.SetKey(set)).GetReleases() {
		content, _ := apps.Content(p.View, release) // a release without its content names no unit
		for name, u := range apps.Units(content) {
			text := unitText{name, u.Before.GetVersion().GetFile()}
			if _, hasLater := finished[text]; !hasLater {
				finished[text] = u.Before.GetFinished()
			}
		}
	}
	return finished
}

// laterInstances adds to the states of a release the instances that scale has made since. They go
// back with their template.
func laterInstances(p *status.Snapshot, states map[unit.Name]*registry.UnitState) (units []api.ReleaseUnit) {
	for _, template := range slices.Sorted(maps.Keys(states)) {
		if !template.IsTemplate() {
			continue
		}
		present := registry.Lookup[registry.Unit](p.View, registry.UnitKey(template))
		for _, rec := range registry.Under[string](p.View, registry.UnitKey(unit.Name(template.Prefix()+"@"))) {
			name := unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix))
			u, _ := registry.Decode[registry.Unit](rec) // one that can't be read has no state
			state := apps.StateOf(u)
			if of, _ := name.Template(); of != template || states[name] != nil || state == nil || state.Set != "" || u.File != present.GetFile() {
				continue
			}
			state.Version, states[name] = states[template].Version, state
			units = append(units, api.ReleaseUnit{Name: name, File: unit.Hash(state.Version.File), Start: state.Target == registry.Target_LAUNCHED, Follows: true})
		}
	}
	return units
}

// addDigests completes the content of the last of some releases. The digests of its images were found
// only when they first ran, so they are in the units' histories, or else in the next release.
func addDigests(p *status.Snapshot, releases []*registry.Release, content *registry.ReleaseContent) {
	lacking, since := map[unit.Name]*registry.UnitVersion{}, releases[len(releases)-1].SubmittedUnixMs
	until := int64(math.MaxInt64) // a later release may have the same text with another image
	if len(releases) > 1 {
		until = releases[len(releases)-2].SubmittedUnixMs
	}
	for name, u := range apps.Units(content) {
		want := u.Want.GetVersion()
		if want == nil || len(want.Images) > 0 {
			continue
		}
		for _, v := range registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetHistory() {
			isOfRelease := v.SubmittedUnixMs >= since && v.SubmittedUnixMs < until
			if v.File == want.File && isOfRelease && len(v.Images) > 0 {
				want.Images = v.Images // the oldest counts
			}
		}
		lacking[name] = want
	}
	if len(releases) == 1 {
		return
	}
	next, _ := apps.Content(p.View, releases[len(releases)-2])
	for name, u := range apps.Units(next) {
		if want := lacking[name]; want != nil && len(want.Images) == 0 && u.Before.GetVersion().GetFile() == want.File {
			want.Images = u.Before.Version.Images
		}
	}
}

// shareDigests gives the digests that other units of a release had to those that never found their
// own, such as templates and the jobs of timers. They would keep those of a later pull.
func shareDigests(p *status.Snapshot, set string, content *registry.ReleaseContent) {
	known := map[string]string{}
	for _, u := range apps.Units(content) {
		maps.Copy(known, u.Want.GetVersion().GetImages())
	}
	for name, u := range apps.Units(content) {
		want := u.Want.GetVersion()
		if want == nil || len(want.Images) > 0 {
			continue
		}
		want.Images = map[string]string{}
		about := p.Files.About(p.View, unit.Hash(want.File), name)
		for _, image := range about.Images {
			// A command takes no digest of a pulled tag.
			if known[image] != "" && p.Images.PulledTag(set, image) != nil && !slices.Contains(about.CommandImages, image) {
				want.Images[image] = known[image]
			}
		}
	}
}

// isJob reports whether a state has the text of a job. An earlier version of a job is not run
// again: an old migration knows nothing of the present data.
func isJob(p *status.Snapshot, state *registry.UnitState) bool {
	text := p.View.File(unit.Hash(state.Version.File))
	return strings.Contains(string(text), "oneshot") && deploy.NewFile("job@1.service", "", text).Runs().IsJob()
}

// restore is the function of that name for a checked state, which may have kept its present protections.
func (p *plan) restore(snapshot *status.Snapshot, name unit.Name, state, earlier *registry.UnitState) {
	file := state.Version.File
	keeps := p.KeepsProtections(name)
	if _, isStored := snapshot.View.Get(registry.FileKey(unit.Hash(file))); keeps && isStored {
		earlier = proto.CloneOf(earlier) // instances share it
		earlier.Version.File = file
	}
	state.ConfirmsByDefault = state.ConfirmsByDefault || earlier.ConfirmsByDefault // the unit may have been removed
	state.ClosesByDefault = state.ClosesByDefault || earlier.ClosesByDefault
	p.Notes = append(p.Notes, restore(snapshot, name, state, earlier)...)
	maps.Copy(state.Version.Secrets, p.KeepSecrets(snapshot.View, name, file, state.Version.Secrets))
	if keeps {
		state.Version.File = file
	}
}

// restore gives a state the version that the unit had earlier. Where a secret no longer has that
// revision, the state keeps the current one, and a note says so.
func restore(p *status.Snapshot, name unit.Name, state, earlier *registry.UnitState) (notes []string) {
	secrets := maps.Clone(state.Version.Secrets)
	forBackup := p.Files.About(p.View, unit.Hash(earlier.Version.File), name).BackupSecret // an old password would stop the backups
	for _, secret := range slices.Sorted(maps.Keys(secrets)) {
		revision := earlier.Version.Secrets[secret]
		if secret == forBackup {
			continue
		}
		if _, kept := p.View.Get(registry.SealedKey(secret, revision)); kept {
			secrets[secret] = revision
		} else if revision != 0 {
			notes = append(notes, fmt.Sprintf("%s: revision %d of the secret %s is no longer kept; it gets the current one", name, revision, secret))
		}
	}
	v, images := earlier.Version, maps.Clone(earlier.Version.Images)
	if u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)); u.GetFile() == v.File && u.GetTarget() != registry.Target_GONE {
		// It isn't restarted for a digest that it has yet to find, or that Pull=always leaves open.
		maps.DeleteFunc(images, func(image, _ string) bool { return registry.Pinned(u)[image] == "" })
	}
	state.Version = &registry.UnitVersion{File: v.File, Secrets: secrets, Images: images, AllowUnknown: v.AllowUnknown, VerifiedBy: v.VerifiedBy, NeedsSystemd: v.NeedsSystemd}
	state.Target, state.Finished = earlier.Target, earlier.Finished
	return notes
}
