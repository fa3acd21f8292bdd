package volume

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/volume/replica"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/lazy"
	"github.com/clusterd/clusterd/unit/run"
)

// Nearly any record can change whether units fit a machine. So all datasets are judged again soon
// after any pass, but so seldom that this takes a small share of the leader's time.
const (
	rejudgeMin        = time.Second
	rejudgePerDataset = 10 * time.Millisecond
)

// readiness is what the leader remembers of a dataset between two decisions.
type readiness struct {
	since  map[replica.Condition]time.Time
	images map[unitFile]fileImages
}

type unitFile struct {
	unit unit.Name
	file string
}

// fileImages are the images of a unit's file, as they are written.
type fileImages struct{ pulled, local []string }

// rejudge is called in each pass. The pass that it asks for does not ask for another.
func (ds *Controller) rejudge(now time.Time) {
	switch {
	case len(ds.byName) == 0:
		ds.rejudgeAt = time.Time{}
	case ds.rejudgeAt.IsZero():
		ds.rejudgeAt = now.Add(max(rejudgeMin, time.Duration(len(ds.byName))*rejudgePerDataset))
	case !now.Before(ds.rejudgeAt):
		ds.rejudgeAt = time.Time{}
		ds.wake()
	}
}

// judge is [replica.Decide] with what the members offer the dataset's units.
func (ds *Controller) judge(d *datasetEntry, s replica.State, now time.Time) replica.Decision {
	rec, primary := s.Dataset, registry.MachineID(s.Dataset.Primary)
	ds.noteImages(d, rec)
	s.Now, s.Since, s.HasPlainData = now, d.readiness.since, ds.Cluster.HasAnyVolume(primary, rec.Volumes)
	s.Fits = map[string]replica.Fit{rec.Primary: {Misfit: ds.Cluster.Stranded(rec.Volumes, primary)}}
	for _, id := range rec.Standbys {
		s.Fits[id] = ds.fitOf(rec, registry.MachineID(id))
	}
	next := replica.Decide(s)
	d.readiness.since = next.Lasting
	return next
}

func (ds *Controller) fitOf(rec *registry.Dataset, id registry.MachineID) replica.Fit {
	m := ds.Machines.ByID[id]
	fit := replica.Fit{Misfit: ds.Cluster.RefusesCopy(ds.groups.withGroups(rec.Volumes), id), Cordoned: m != nil && m.Known.Cordoned}
	for _, image := range slices.Concat(rec.Images, rec.LocalImages) {
		stored, reported := ds.Records.Get(registry.ImageReportsOf(id) + registry.StandbyImageID(image))
		if !reported { // the standby reports as soon as it has the order
			continue
		}
		if r := state.Read[registry.ImageReport](ds.Records, stored); r.GetDigest() == "" && fit.ImageProblem == "" {
			ref, _ := run.ParseImage(image) // noteImages wrote it
			fit.Image, fit.ImageProblem = ref.Familiar(), r.GetProblem()
			fit.HasImage = r.GetBytes() > 0
		}
	}
	return fit
}

// noteImages puts into a record the images with which its units would start on a standby.
func (ds *Controller) noteImages(d *datasetEntry, rec *registry.Dataset) {
	rec.Images, rec.LocalImages, rec.ImageUsers = nil, nil, nil
	if len(rec.Standbys) == 0 {
		return
	}
	cached := d.readiness.images
	d.readiness.images = map[unitFile]fileImages{}
	for _, name := range ds.Cluster.UnitsFollowing(rec.Volumes) {
		u := ds.Records.Unit(name).Record
		key := unitFile{name, u.GetFile()}
		images, known := cached[key]
		if !known {
			images, known = imagesOf(name, ds.Records.Text(unit.Hash(key.file)))
		}
		if known {
			d.readiness.images[key] = images
		}
		if len(images.pulled) > 0 {
			rec.ImageUsers = append(rec.ImageUsers, string(name))
		}
		rec.Images = append(rec.Images, withDigests(images.pulled, registry.Pinned(u))...)
		rec.LocalImages = append(rec.LocalImages, withDigests(images.local, registry.Pinned(u))...)
	}
	rec.Images, rec.LocalImages = sortedSet(rec.Images), sortedSet(rec.LocalImages)
}

var neverPulls = lazy.Regexp(`--pull[= ]"?never`)

// imagesOf returns false for a file that is missing or can't be read. The unit's status says so.
func imagesOf(name unit.Name, text []byte) (images fileImages, ok bool) {
	loaded, err := container.Load(name, text)
	if err != nil || text == nil {
		return images, false
	}
	images.pulled = slices.Concat(loaded.Images, bundle.ProgramImages(text))
	others := slices.DeleteFunc(loaded.File.Images(name), func(image string) bool { return slices.Contains(loaded.Images, image) })
	if neverPulls().Match(loaded.Text) {
		images.local = others
	} else {
		images.pulled = append(images.pulled, others...)
	}
	return images, true
}

// withDigests returns images in normal form. It leaves out a name that only a machine can expand.
func withDigests(written []string, digests map[string]string) (images []string) {
	for _, name := range written {
		ref, err := run.ParseImage(name)
		if err != nil {
			continue
		}
		if ref.Digest == "" {
			ref.Digest = digests[name]
		}
		images = append(images, ref.String())
	}
	return images
}
