package restore

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"iter"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/offsite"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/registry/volume/repository"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// under yields the readable records whose keys begin with prefix, by the rest of their keys.
func under[T any, P registry.MessageOf[T]](saved backup.Cluster, prefix string) iter.Seq2[string, P] {
	return func(yield func(string, P) bool) {
		for _, rec := range saved.Records {
			name, wanted := strings.CutPrefix(rec.Key, prefix)
			if !wanted {
				continue
			}
			if m, err := registry.Decode[T, P](rec); err == nil && !yield(name, m) {
				return
			}
		}
	}
}

func find(saved backup.Cluster, key string) (at int, found bool) {
	return slices.BinarySearchFunc(saved.Records, key, func(rec registry.Record, key string) int { return strings.Compare(rec.Key, key) })
}

// lookup returns nil for a record that is missing or can't be read.
func lookup[T any, P registry.MessageOf[T]](saved backup.Cluster, key string) (m P) {
	if at, found := find(saved, key); found {
		m, _ = registry.Decode[T, P](saved.Records[at])
	}
	return m
}

// minVersionOf returns 0 for a backup without a minimum version.
func minVersionOf(saved backup.Cluster) version.Number {
	if at, found := find(saved, registry.MinVersionKey); found {
		return version.ParseMinVersion(saved.Records[at].Value)
	}
	return 0
}

// secretOf returns nil for a secret that can't be opened.
func secretOf(saved backup.Cluster, name string) []byte {
	ca, err := pki.ParseAuthority(saved.Keys.CA, saved.Keys.CAKey)
	if err != nil {
		return nil
	}
	box, err := secret.BoxOf(ca)
	if err != nil {
		return nil
	}
	revision := registry.CurrentRevision(lookup[registry.Secret](saved, registry.SecretKey(name)))
	text, _ := box.Open(name, revision, lookup[registry.Sealed](saved, registry.SealedKey(name, revision)).GetText())
	return text
}

// edit changes the records that [under] yields.
func edit[T any, P registry.MessageOf[T]](saved backup.Cluster, prefix string, change func(name string, m P)) {
	for name, m := range under[T, P](saved, prefix) {
		change(name, m)
		at, _ := find(saved, prefix+name)
		saved.Records[at].Value = registry.Encode(m)
	}
}

// returning are the units that a restored cluster starts unless they run.
type returning struct{ units, jobs, timers []string }

// isToStart includes a unit that an operation on volumes had stopped: the restored cluster abandons the
// operation, and starts its units.
func isToStart(u *registry.Unit) bool {
	isPaused := u.Target == registry.Target_LOADED && u.StoppedFor != ""
	return u.Target == registry.Target_LAUNCHED || isPaused
}

func returningOf(saved backup.Cluster) (r returning) {
	for name, u := range under[registry.Unit](saved, registry.UnitsPrefix) {
		starts := isToStart(u) && !registry.IsFinished(u)
		switch {
		case !starts, u.OneOff, unit.Name(name).IsTemplate():
		case unit.Name(name).Type() == "timer":
			r.timers = append(r.timers, name)
		case fileOf(saved, name, u).IsJob():
			r.jobs = append(r.jobs, name)
		default:
			r.units = append(r.units, name)
		}
	}
	return r
}

// stopFlag returns the flag that leaves all jobs and timers stopped; empty: there are none.
func (r returning) stopFlag() string {
	names := strings.Map(phrase.Printable, strings.Join(slices.Concat(r.jobs, r.timers), ","))
	if names == "" {
		return ""
	}
	return "--leave-stopped " + phrase.ShellWord(names)
}

// dependentsOfStopped returns the starting units that need a job or timer which no longer starts, also
// through other units.
func dependentsOfStopped(saved backup.Cluster, before returning) []string {
	now := returningOf(saved)
	starting := slices.Concat(now.units, now.jobs, now.timers)
	neededBy := map[string][]string{}
	for name, u := range under[registry.Unit](saved, registry.UnitsPrefix) {
		for _, other := range neededUnits(unit.Name(name), fileOf(saved, name, u)) {
			neededBy[other] = append(neededBy[other], name)
		}
	}
	starts := func(name string) bool { return slices.Contains(starting, name) }
	found := slices.DeleteFunc(slices.Concat(before.jobs, before.timers), starts)
	for i := 0; i < len(found); i++ {
		found = append(found, neededBy[found[i]]...)
		delete(neededBy, found[i])
	}
	return slices.DeleteFunc(starting, func(name string) bool { return !slices.Contains(found, name) })
}

// neededUnits returns the units that systemd starts with a unit, whatever their targets in the registry,
// and those without which it does not start, or is not placed.
func neededUnits(name unit.Name, file *unit.File) []string {
	options, _ := file.Options(name) // the cluster has accepted the file
	needed := slices.Clone(options.After)
	for _, d := range file.Dependencies(name) {
		if slices.Contains([]string{"Requires", "Requisite", "Wants", "BindsTo", "Upholds"}, d.Kind) {
			needed = append(needed, string(d.Unit))
		}
	}
	return needed
}

// fileOf returns an empty file for one that can't be read.
func fileOf(saved backup.Cluster, name string, u *registry.Unit) *unit.File {
	if at, found := find(saved, registry.FileKey(unit.Hash(u.File))); found {
		if file, err := unit.Parse(name, saved.Records[at].Value); err == nil {
			return file
		}
	}
	return &unit.File{}
}

// leaveStopped makes the launched units that match a pattern loaded ones.
func leaveStopped(saved backup.Cluster, patterns []string) error {
	unmatched := slices.Clone(patterns)
	edit(saved, registry.UnitsPrefix, func(name string, u *registry.Unit) {
		matches := func(pattern string) bool {
			whole, _ := path.Match(pattern, name) // a malformed one stays unmatched
			return whole || pattern == name || pattern+".service" == name
		}
		if isToStart(u) && slices.ContainsFunc(patterns, matches) {
			u.StoppedFor = ""
			u.Target, u.Rollout = registry.Target_LOADED, nil
			unmatched = slices.DeleteFunc(unmatched, matches)
		}
	})
	if len(unmatched) > 0 {
		return fmt.Errorf("--leave-stopped=%s: the backup has no such started unit; --check lists them", unmatched[0])
	}
	return nil
}

// replaceMachines returns the records that confirm all other machines dead, as clusterctl machine
// confirm-dead would. It also gives the ingress to this machine, which is the only one left.
func replaceMachines(saved backup.Cluster, own registry.MachineID, now time.Time) (marks []registry.Op) {
	mark := registry.Encode(&registry.Away{SinceUnixMs: now.UnixMilli(), Shutdown: true, ConfirmedBy: "clusterd restore"})
	for m := range under[registry.Machine](saved, registry.MachinesPrefix) {
		if registry.MachineID(m) != own {
			marks = append(marks, registry.Op{Key: registry.AwayKey(registry.MachineID(m)), Value: mark})
		}
	}
	edit(saved, registry.IngressKey, func(_ string, i *registry.Ingress) {
		if len(i.MachineIds) > 0 && !slices.Contains(i.MachineIds, string(own)) {
			i.MachineIds = append(i.MachineIds, string(own))
		}
	})
	return marks
}

// formerDisk stands for no file system that a machine has.
const formerDisk = math.MaxUint64

// doubtOwnDisks makes the data that this machine doesn't find count as missing, and not as deleted. A
// reinstalled server may have the ID and the root file system of the lost one.
func doubtOwnDisks(saved backup.Cluster, own registry.MachineID) {
	edit(saved, registry.VolumesOf(own), func(_ string, v *registry.Volume) {
		if v.Disk != 0 {
			v.Disk = formerDisk
		}
	})
}

// keepOrders returns the records that make this machine a keeper of the images that it has got.
func keepOrders(saved backup.Cluster, own registry.MachineID, images []string) (orders []registry.Op) {
	for id, i := range under[registry.Image](saved, registry.ImageRecordsPrefix) {
		if i.IsPushed() && slices.Contains(images, offsite.NameOf(i)) {
			orders = append(orders, registry.Op{Key: registry.ImageOrdersOf(own) + id, Value: registry.Encode(i.Order())})
		}
	}
	return orders
}

// asDrill makes the backup that of another cluster, which can run beside the real one. With the
// same ID and its later epoch, it would take the real cluster's machines over.
func asDrill(saved backup.Cluster) backup.Cluster {
	random := make([]byte, 8)
	rand.Read(random)
	saved.ID, saved.Keys.GossipKey = repository.DrillPrefix+hex.EncodeToString(random), pki.NewGossipKey()
	dropped := []string{registry.ReceiversPrefix, registry.NotifiedPrefix, registry.MembersPrefix,
		registry.BackupScheduleKey, registry.BackupResultKey, registry.IngressChangeKey, registry.UnitKey(unit.IngressAddress)}
	saved.Records = slices.DeleteFunc(slices.Clone(saved.Records), func(rec registry.Record) bool {
		return slices.ContainsFunc(dropped, func(prefix string) bool { return strings.HasPrefix(rec.Key, prefix) })
	})
	edit(saved, registry.ClusterKey, func(_ string, c *registry.Cluster) { c.Id = saved.ID })
	edit(saved, registry.MachinesPrefix, func(_ string, m *registry.Machine) { m.Api, m.Gate, m.Gossip, m.EtcdPeer = "", "", "", "" })
	edit(saved, registry.IngressKey, func(_ string, i *registry.Ingress) {
		i.Addresses, i.AcmeDirectory, i.AcmeEmail, i.AcmeRoots = nil, "", "", ""
		i.AddressLink, i.AddressCommand, i.AddressSecret = "", "", ""
		i.DnsProvider = ""
		i.DnsSecret = ""
		i.DnsDomains = nil
	})
	edit(saved, registry.UnitsPrefix, func(name string, u *registry.Unit) {
		if isToStart(u) && hasFloatingAddress(fileOf(saved, name, u)) {
			u.StoppedFor = ""
			u.Target, u.Rollout = registry.Target_LOADED, nil
		}
	})
	return saved
}

func hasFloatingAddress(file *unit.File) bool {
	value, _ := file.Last("X-Cluster", "Address")
	return value.Text != ""
}
