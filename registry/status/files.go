package status

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

// Files remembers what lists need of unit files, which never change under
// their hash, so that a list of many units doesn't parse them all again.
type Files struct {
	mu    sync.Mutex
	known map[fileOf]About
	same  bundle.Alike // the last question to alike
	// last is the file that was parsed last. An About keeps its file's text in memory, so the
	// instances of a template share one.
	last     *unit.File
	lastHash unit.Hash
	// swept is how many entries the last sweep has left.
	swept int

	hostnames hostnames // they are no files, but outlast snapshots in the same way
}

type fileOf struct {
	hash unit.Hash
	name unit.Name // used to expand specifiers
}

// fileCacheMax limits the cache; above it, the cache is emptied.
const fileCacheMax = 1 << 16

func NewFiles() *Files { return &Files{known: map[fileOf]About{}} }

// Alike reports whether a unit can change from one text to the other without a restart.
func (c *Files) Alike(view registry.View, a, b unit.Hash) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.same.Same(a, b, view.File)
}

func (c *Files) parse(hash unit.Hash, name unit.Name, src []byte) (*unit.File, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lastHash == hash {
		return c.last.Named(string(name)), nil
	}
	f, err := unit.Parse(string(name), src)
	if err == nil {
		c.last, c.lastHash = f, hash
	}
	return f, err
}

// About is what the file says of the unit.
func (c *Files) About(view registry.View, hash unit.Hash, name unit.Name) About {
	key := fileOf{hash, name}
	c.mu.Lock()
	about, ok := c.known[key]
	c.mu.Unlock()
	if ok {
		return about
	}
	rec, ok := view.Get(registry.FileKey(hash))
	if !ok {
		return About{Broken: fmt.Sprintf("%s: its file %s is not in the cluster store; submit it again", name, hash.Short())}
	}
	f, err := c.parse(hash, name, rec.Value)
	if err != nil {
		about.Broken = err.Error()
	} else {
		about.Description = f.Description()
		if text, err := name.Expand(about.Description); err == nil && !name.IsTemplate() {
			about.Description = text
		}
		runs := f
		if container.Has(f) {
			if loaded, err := container.Load(name, rec.Value); err == nil {
				runs, about.pinnable = loaded.File, loaded.Images
			}
		}
		about.Images = slices.Compact(slices.Sorted(slices.Values(slices.Concat(about.pinnable, runs.Images(name)))))
		about.CommandImages = slices.DeleteFunc(container.CommandImages(name, rec.Value), func(image string) bool {
			return slices.Contains(about.pinnable, image)
		})
		about.Images = append(about.Images, bundle.ProgramImages(rec.Value)...)
		about.StopsWith, about.ReportsReady = runs.StopsWith(name), runs.ReportsReadiness()
		about.BackupSecret = runs.OnlyForBackup(name)
		about.Activates, _ = f.Activated(name)
		for _, required := range runs.Required(name) {
			if u := name.Companion(required); unit.MakesVolume(u) {
				about.Makers = append(about.Makers, u)
			}
		}
		about.Overlay = f.IsOverlay(name)
		about.Data = forecast.UnitOf(name, runs)
		about.Dependencies = dependenciesIn(name, runs)
		about.staysRunning = isService(name) && !runs.IsOneshot() && !about.Overlay
		about.MayRest = about.Overlay || mayRest(name, runs)
		about.ports = runs.Ports(name)
		about.Access = exposure.AccessOf(name, runs)
		if MayNameNetwork(rec.Value) {
			service := composed.Read(name, f)
			about.Networks = runs.Memberships(name)
			about.Naming = Naming{Composed: service.Exists(), Direct: service.IsDirect, Pod: runs.PodRole(name).IsPod}
			about.Naming.Scraper = service.SeesReplicas
		}
		o, err := f.Options(name)
		about.Fresh, about.data = o.Fresh, dataIn(name, runs, &o)
		possible := unit.StorageOf(runs, name).PossibleVolumes()
		about.writesData = len(runs.Volumes(name))+len(possible)+len(runs.Directories(name)) > 0
		about.OwnVolumes = ownVolumes(name, runs, &o)
		about.Routing = o.Routing()
		about.Bypass = runs.Bypass(name, &o)
		for _, secret := range f.Frontend(name).Secrets() {
			about.routeSecrets = append(about.routeSecrets, secret.Value)
		}
		if len(about.Routing.Routes) > 0 {
			about.Listening = new(runs.Listening(name, &o))
			about.Socket, _ = runs.Socket(name)
		}
		about.StartsFirst = runs.StartsFirst(name, &o, true)
		about.InQuorum = o.Quorum() != ""
		about.BackedUp = o.Backup().Calendar != ""
		about.DeclinesBackup = o.DeclinesBackup()
		about.fenced = o.Fencing >= unit.FencingLease
		about.after = o.After
		if about.Global = o.Global && !about.Overlay; err != nil {
			about.Broken = err.Error()
		}
	}
	about.Secrets = SecretsIn(name, rec.Value)
	c.mu.Lock()
	if len(c.known) >= fileCacheMax {
		clear(c.known)
		c.swept = 0
	}
	c.known[key] = about
	c.mu.Unlock()
	c.sweep(view)
	return about
}

// sweep forgets the files that have left the registry, whenever the cache has doubled. Each release
// brings new files, so the cache would otherwise grow for years.
func (c *Files) sweep(view registry.View) {
	const leastEntries = 64
	c.mu.Lock()
	if len(c.known) < max(leastEntries, 2*c.swept) {
		c.mu.Unlock()
		return
	}
	keys := slices.Collect(maps.Keys(c.known))
	c.swept = len(keys)
	c.mu.Unlock()
	// A view's filter may ask this cache, so the lock is not held.
	gone := slices.DeleteFunc(keys, func(key fileOf) bool {
		_, isStored := view.Get(registry.FileKey(key.hash))
		return isStored
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range gone {
		delete(c.known, key)
	}
	c.swept = len(c.known)
}
