package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
)

// ImageVolumes asks the machines and the image registry what an image declares.
type ImageVolumes func(context.Context, *status.Snapshot, api.ImageQuery) (*api.ImageVolumes, error)

// imagesWait is how long the questions about images may delay a change.
const imagesWait = 10 * time.Second

// localDataCheck finds data outside named volumes that a change would put at risk.
type localDataCheck struct {
	dataFiles
	before, after unitRecords
	isFresh       map[unit.Name]bool               // the unit gets a text that was sent
	existing      map[unit.Name][]imagemount.Mount // see volumestatus.Volumes.Implicit
	stored        map[string]forecast.Stored
	// declared returns an image's VOLUME paths, and whether they are known.
	declared func(set string, u imagemount.Usage) ([]string, bool)
}

// checkLocalData refuses the steps after which a failover, a restore or a unit's new name would leave
// data behind. It passes stored units that keep their text and their protection, and all rollbacks:
// status reports those.
func (c *checker) checkLocalData(ctx context.Context) error {
	p := c.snapshot
	steps := c.steps
	files := dataFiles{c.changeSet, p, map[string]deploy.File{}, map[string]bool{}}
	goesBack := func(change api.Change) bool { return change.Version != 0 }
	isRollback := c.restoresRelease || slices.ContainsFunc(c.Changes, goesBack)
	if isRollback || len(c.fresh) == 0 && !slices.ContainsFunc(steps, files.concernsData) {
		return nil
	}
	x := localDataCheck{dataFiles: files, isFresh: map[unit.Name]bool{}, existing: volumestatus.VolumesOf(p).Implicit()}
	for _, change := range c.fresh {
		x.isFresh[change.Name] = !change.OneOff
	}
	isConcerned := func(s step) bool { return x.concernsData(s) || len(x.existing[s.name]) > 0 }
	if !slices.ContainsFunc(steps, isConcerned) && len(status.Datasets(p.View)) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, imagesWait)
	defer cancel()
	x.declared = c.applier.ImageVolumes.once(ctx, p)
	x.stored = storedVolumes(p)
	x.before, x.after = x.asIfLoaded(steps)
	after := x.placed(x.after)
	lines := slices.Concat(x.unprotected(after, c.caller), x.abandoned(steps, after), x.foreign(steps))
	if len(lines) == 0 {
		return nil
	}
	return api.BadRequest("%s", strings.Join(lines[:min(len(lines), refusalsMax)], "\n"))
}

// once returns a function that asks for each image at most once.
func (ask ImageVolumes) once(ctx context.Context, p *status.Snapshot) func(string, imagemount.Usage) ([]string, bool) {
	answers := map[api.ImageQuery]*api.ImageVolumes{}
	return func(set string, u imagemount.Usage) ([]string, bool) {
		if u.Image == "" {
			return nil, false
		}
		query := api.ImageQuery{Image: u.Image, Set: set, Offline: u.NeverPull}
		if _, isAsked := answers[query]; !isAsked {
			answers[query], _ = ask(ctx, p, query) // the unit's pull reports an image that can't be read
		}
		if answers[query] == nil {
			return nil, false
		}
		return answers[query].Paths, true
	}
}

// asIfLoaded returns the lasting units before and after the steps. A text that is only submitted
// counts as loaded, so its later start has nothing new to judge.
func (x localDataCheck) asIfLoaded(steps []step) (before, after unitRecords) {
	before, after = recordsAround(x.p.View, steps)
	for _, s := range steps {
		for _, records := range []unitRecords{before, after} {
			u := records[s.name]
			if u.GetTarget() == registry.Target_INACTIVE && (x.isFresh[s.name] || isPlaced(s.record)) {
				records[s.name] = &registry.Unit{File: u.File, Set: u.Set, Target: registry.Target_LOADED}
			}
		}
	}
	return before.lasting(), after.lasting()
}

// textOf returns a unit's text after the steps.
func (x localDataCheck) textOf(name unit.Name) []byte {
	record := x.after[name]
	if template, isInstance := name.Template(); isInstance && record == nil {
		record = x.after[template]
	}
	return x.want.text(x.p.View, unit.Hash(record.GetFile()))
}

// unprotected returns a refusal for each place outside the volumes of a unit with a standby or backups.
// One instance stands for those of its template.
func (x localDataCheck) unprotected(after []forecast.Unit, caller control.Caller) (lines []string) {
	protected := forecast.ProtectedUnits(after, x.stored)
	if len(protected) == 0 {
		return nil
	}
	hadStandby := map[string]bool{} // has the families that were protected
	for _, u := range forecast.ProtectedUnits(x.placed(x.before), x.stored) {
		hadStandby[u.Family()] = u.HasStandby
	}
	judged := map[string]bool{}
	for _, u := range protected {
		had, wasProtected := hadStandby[u.Family()]
		isAsBefore := !x.isFresh[u.Name] && wasProtected && (had || !u.HasStandby)
		if isAsBefore || judged[u.Family()] {
			continue
		}
		judged[u.Family()] = true
		text := func() []byte { return x.textOf(u.Name) }
		for _, local := range u.LocalData(text, x.implicitVolumes(u.Unit)) {
			if !caller.Sees(u.Set) {
				lines = append(lines, "a unit of another application would be replicated or backed up with these, but has data outside its volumes; ask an admin")
				break
			}
			lines = append(lines, fmt.Sprintf("%s: it %s; %s", u.Name, local.What, local.Fix))
		}
	}
	return lines
}

// implicitVolumes returns those for the VOLUME paths of a unit's image. If the image can't be read, they
// are those that the unit has had. A compose file's conversion has read the image, perhaps a built one.
func (x localDataCheck) implicitVolumes(u forecast.Unit) (mounts []imagemount.Mount) {
	usage := imagemount.UsageOf(u.Name, x.textOf(u.Name))
	if usage.Service != "" {
		return x.existing[u.Name]
	}
	paths, isKnown := x.declared(u.Set, usage)
	if !isKnown {
		return x.existing[u.Name]
	}
	series := registry.VolumeSeriesOf(x.p.View, u.Name)
	for _, path := range paths {
		mounts = append(mounts, imagemount.Mount{Volume: series.Name(string(u.Name), path), Path: path})
	}
	return mounts
}
