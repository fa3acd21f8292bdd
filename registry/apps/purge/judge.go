package purge

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// Judge decides about the contents of one set, at one moment.
type Judge struct {
	*status.Snapshot
	Set        string
	Contents   *registry.SetContents
	ByDeployer bool
	// Begun is the revision that has created the purge's record; 0: it has not begun. Later units are not the set's.
	Begun registry.Revision
	// OpensBackups says whether a secret may be needed to read backups.
	OpensBackups func(secret string) bool
}

func (j Judge) lists(name unit.Name) bool {
	_, is := slices.BinarySearch(j.Contents.GetUnits(), string(name))
	return is
}

// isMember also counts the instances that scale has made, which are in no set.
func (j Judge) isMember(name unit.Name, u *registry.Unit, rec registry.Record) bool {
	isLater := j.Begun != 0 && rec.Created > j.Begun
	return !isLater && (u.Set == j.Set || u.Set == "" && j.lists(name))
}

// Members returns the set's units that are still to be destroyed, and those that are leaving.
func (j Judge) Members() (present, leaving []unit.Name) {
	for name, rec := range registry.Under[unit.Name](j.View, registry.UnitsPrefix) {
		u, err := registry.Decode[registry.Unit](rec)
		switch {
		case err != nil || !j.isMember(name, u, rec):
		case u.Target == registry.Target_GONE:
			leaving = append(leaving, name)
		default:
			present = append(present, name)
		}
	}
	return present, leaving
}

// others is what the units outside a set name, in all versions that they can get back.
type others struct {
	abouts                  []status.About
	secrets, hosts, digests map[string]bool
}

func (j Judge) others() others {
	o := others{secrets: map[string]bool{}, hosts: map[string]bool{}, digests: map[string]bool{}}
	isOutside := func(name unit.Name, u *registry.Unit, rec registry.Record) bool { return !j.isMember(name, u, rec) }
	seen := map[text]bool{}
	for name, v := range versions(j.Snapshot, isOutside, func(set string) bool { return set != j.Set }) {
		for _, ref := range images.Of(j.Snapshot, name, v) {
			o.digests[ref.Digest] = true
		}
		t := text{name, unit.Hash(v.File)}
		if seen[t] {
			continue
		}
		seen[t] = true
		about := j.Files.About(j.View, t.file, name)
		o.abouts = append(o.abouts, about)
		for _, secret := range about.AllSecrets() {
			o.secrets[secret] = true
		}
		for _, rule := range about.Routing.Rules {
			o.hosts[string(rule.Host)] = true
		}
	}
	return o
}

func (o others) nameVolume(volume string) bool {
	names := []string{volume}
	if dir, isState := unit.StateDirectoryOf(volume); isState {
		names = append(names, dir)
	}
	return slices.ContainsFunc(o.abouts, func(a status.About) bool { return slices.ContainsFunc(names, a.NamesVolume) })
}

const (
	usedOutside  = "a unit outside the application uses it, or can get it back in a rollback"
	ownedOutside = "it belongs to another application"
	forOperators = "only an operator can delete it"
	undeclared   = "no apply has recorded it as the application's own, so it may be external"
)

// Divide returns the contents that may be deleted now, and those that must stay.
func (j Judge) Divide() (doomed *registry.SetContents, kept []appcalls.PurgeItem) {
	o := j.others()
	declared := ownership.DeclaredBy(j.View, j.Set)
	doomed = &registry.SetContents{Units: j.Contents.GetUnits(), Secrets: map[string]uint64{}, Images: map[string]int64{}}
	goes := func(kind appcalls.PurgeKind, name, why string) bool {
		if why != "" {
			kept = append(kept, appcalls.PurgeItem{Kind: kind, Name: name, Why: why})
		}
		return why == ""
	}
	stored := Stored(j.Snapshot)
	for _, volume := range j.Contents.GetVolumes() {
		place, exists := stored[volume]
		why := j.whyVolumeStays(volume, place, o, declared)
		if (exists || why == "") && goes(KindOf(volume), volume, why) {
			doomed.Volumes = append(doomed.Volumes, volume)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(j.Contents.GetSecrets())) {
		if j.Secrets.Record(name) != nil && goes(appcalls.PurgeSecret, name, j.whySecretStays(name, o, declared)) {
			doomed.Secrets[name] = j.Contents.Secrets[name]
		}
	}
	all := images.Records(j.View)
	for _, r := range all {
		if _, isOwn := j.Contents.GetImages()[r.ID]; isOwn &&
			goes(appcalls.PurgeImage, imageName(r), j.whyImageStays(r, all, o)) {
			doomed.Images[r.ID] = r.AddedUnixMs
		}
	}
	doomed.Hosts = slices.DeleteFunc(slices.Clone(j.Contents.GetHosts()), func(host string) bool { return o.hosts[host] })
	return doomed, kept
}

func (j Judge) whyVolumeStays(volume string, place Place, o others, declared ownership.Declared) string {
	isStranger := func(user unit.Name) bool {
		isFormer := bearsName(string(user), j.Set) && !isStored(j.Snapshot, user)
		return !j.lists(user) && !isFormer
	}
	isGiven := status.VolumeOwner(j.View, volume) == j.Set
	// The cluster itself makes an implicit volume for one unit, so no file has to declare it.
	isMadeFor := func(name string) bool { return implicit.IsOf(volume, name) }
	isImplicit := implicit.Is(volume) && (isGiven || slices.ContainsFunc(j.Contents.GetUnits(), isMadeFor))
	switch {
	case declared.IsExternalVolume(volume):
		return appcalls.WhyExternal
	case declared.IsForeignVolume(volume):
		return ownedOutside
	case o.nameVolume(volume), j.isTakenOver(volume):
		return usedOutside
	case slices.ContainsFunc(place.users, isStranger):
		return "a unit outside the application has used it" + removal(volume)
	case !isImplicit && !declared.OwnsVolume(volume):
		return undeclared + removal(volume)
	case j.ByDeployer && (!isGiven || place.IsReplicated()): // as in volume rm
		return forOperators + removal(volume)
	}
	return ""
}

// isTakenOver says that a unit outside the set gets a volume for its image's VOLUME.
func (j Judge) isTakenOver(volume string) bool {
	name := unit.Name(implicit.Unit(volume))
	rec, exists := j.View.Get(registry.UnitKey(name))
	u, err := registry.Decode[registry.Unit](rec)
	return exists && (err != nil || !j.isMember(name, u, rec))
}

func (j Judge) whySecretStays(name string, o others, declared ownership.Declared) string {
	secret := j.Secrets.Record(name)
	ofAddress := registry.Lookup[registry.Ingress](j.View, registry.IngressKey).GetAddressSecret()
	switch {
	case declared.IsExternalSecret(name):
		return appcalls.WhyExternal
	case secret.Set != "" && secret.Set != j.Set:
		return ownedOutside
	case o.secrets[name]:
		return usedOutside
	case secret.Revision != j.Contents.Secrets[name]:
		return "it was set again after the purge had begun"
	case name == ofAddress, ownership.IsReservedSecret(j.View, name):
		return "a setting of the cluster names it"
	case j.OpensBackups(name):
		return "backups can't be read without it" + secretRemoval(name)
	case secret.Set == "" && !declared.HasSecret(name):
		return undeclared + secretRemoval(name)
	case j.ByDeployer && secret.Set == "":
		return forOperators
	}
	return ""
}

func (j Judge) whyImageStays(r *images.Record, all []*images.Record, o others) string {
	standsIn := func(other *images.Record) bool {
		return other.Set != j.Set && other.IsPushed() && other.Digest == r.Digest && images.SameRepository(other.Ref, r.Ref)
	}
	switch {
	case r.AddedUnixMs != j.Contents.Images[r.ID]:
		return "it was pushed again after the purge had begun"
	case r.IsPushed() && o.digests[r.Digest] && !slices.ContainsFunc(all, standsIn):
		return usedOutside
	}
	return ""
}

// Items lists what exists of the contents, for people. hasCertificate says that of a host.
func (j Judge) Items(c *registry.SetContents, hasCertificate func(host string) bool) []appcalls.PurgeItem {
	items := []appcalls.PurgeItem{}
	add := func(kind appcalls.PurgeKind, name string) {
		items = append(items, appcalls.PurgeItem{Kind: kind, Name: name})
	}
	present, leaving := j.Members()
	for _, name := range slices.Concat(present, leaving) {
		add(appcalls.PurgeUnit, string(name))
	}
	stored := Stored(j.Snapshot)
	for _, volume := range c.Volumes {
		if _, exists := stored[volume]; exists {
			add(KindOf(volume), volume)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Secrets)) {
		add(appcalls.PurgeSecret, name)
	}
	for _, r := range images.Records(j.View) {
		if _, goes := c.Images[r.ID]; goes {
			add(appcalls.PurgeImage, imageName(r))
		}
	}
	for _, host := range c.Hosts {
		if hasCertificate(host) {
			add(appcalls.PurgeCertificate, host)
		}
	}
	return items
}

// Visible takes the items that a deployer does not see out of a list.
func (j Judge) Visible(items []appcalls.PurgeItem) []appcalls.PurgeItem {
	return slices.DeleteFunc(items, func(item appcalls.PurgeItem) bool {
		switch item.Kind {
		case appcalls.PurgeVolume, appcalls.PurgeDirectory, appcalls.PurgeBackups:
			return status.VolumeOwner(j.View, item.Name) != j.Set
		case appcalls.PurgeSecret:
			return j.Secrets.Record(item.Name).GetSet() != j.Set
		}
		return false
	})
}

// Traces returns the keys that only matter while the set's units or volumes exist. All of those must be gone.
func (j Judge) Traces(doomed *registry.SetContents) (keys []string) {
	for _, volume := range doomed.Volumes {
		keys = append(keys, registry.VolumeOwnerKey(volume))
	}
	remaining := slices.Collect(maps.Keys(Stored(j.Snapshot)))
	for _, name := range doomed.Units {
		hasData := slices.ContainsFunc(remaining, func(volume string) bool { return implicit.IsOf(volume, name) })
		if !hasData && !isStored(j.Snapshot, unit.Name(name)) {
			keys = append(keys, registry.HostNameKey(unit.Name(name)), registry.VolumeSeriesKey(unit.Name(name)))
		}
	}
	// The mark warns of what a deployer has left, so it stays with that.
	isOwned := func(volume string) bool { return status.VolumeOwner(j.View, volume) == j.Set }
	if !slices.ContainsFunc(remaining, isOwned) && !j.ownsSecret() && len(j.Apps.Units(j.Set)) == 0 {
		keys = append(keys, registry.DeployedKey(j.Set))
	}
	return slices.DeleteFunc(keys, func(key string) bool {
		_, exists := j.View.Get(key)
		return !exists
	})
}

func (j Judge) ownsSecret() bool {
	for name := range registry.Under[string](j.View, registry.SecretsPrefix) {
		if unit.IsSecretName(name) && j.Secrets.Record(name).GetSet() == j.Set {
			return true
		}
	}
	return false
}
