package offsite

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/unit"
)

// The files in snapshots, and their tags.
const (
	registryFile = "registry.age"
	imageFile    = "image.age"

	registryTag = "kind=registry"
	keysTag     = "keys="   // a hash of the public keys
	imageTag    = "image="  // of the registry: NAME=ARCHITECTURE=PARCEL
	parcelTag   = "parcel=" // of an image: a random name, which unlike an ID outlasts restic copy
)

// Image is a pushed image.
type Image struct {
	Name         string // with its digest, and without a tag
	Architecture string
	parcel       string // empty: the backup lacks it
}

func (i Image) tag() string { return imageTag + i.Name + "=" + i.Architecture + "=" + i.parcel }

func imagesOf(s restic.Snapshot) (all []Image) {
	for _, tag := range s.Tags {
		if f := strings.Split(tag, "="); len(f) == 4 && strings.HasPrefix(tag, imageTag) {
			all = append(all, Image{f[1], f[2], f[3]})
		}
	}
	return all
}

func tagOfKeys(keys []string) string {
	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(keys)), "\n")))
	return fmt.Sprintf("%s%x", keysTag, sum[:8])
}

func writerOf(s restic.Snapshot) (cluster string, epoch uint64) {
	cluster, number, _ := strings.Cut(s.Cluster(), ".")
	epoch, _ = strconv.ParseUint(number, 10, 64) // without one, it is the oldest
	return cluster, epoch
}

// catalog is snapshots of registries and images, the oldest first.
type catalog []restic.Snapshot

func (c catalog) where(wanted func(restic.Snapshot) bool) catalog {
	return slices.DeleteFunc(slices.Clone(c), func(s restic.Snapshot) bool { return !wanted(s) })
}

func (c catalog) tagged(tag string) catalog {
	return c.where(func(s restic.Snapshot) bool { return slices.Contains(s.Tags, tag) })
}

// of leaves out other clusters, and a cluster that was restored from this one.
func (c catalog) of(cluster string, epoch uint64) catalog {
	return c.where(func(s restic.Snapshot) bool {
		itsCluster, itsEpoch := writerOf(s)
		return itsCluster == cluster && itsEpoch <= epoch
	})
}

// parcelOf returns the parcel of an earlier backup that has an image for the same keys, or "".
// A parcel that no backup names may be cut short.
func (c catalog) parcelOf(want Image, keys []string) string {
	for _, s := range slices.Backward(c.tagged(tagOfKeys(keys))) {
		for _, i := range imagesOf(s) {
			same := i.Name == want.Name && i.Architecture == want.Architecture
			if same && len(c.tagged(parcelTag+i.parcel)) > 0 {
				return i.parcel
			}
		}
	}
	return ""
}

// expired returns the IDs of a cluster's backups that are not kept, and of its images that no
// remaining backup names. latest always stays.
func (c catalog) expired(cluster string, epoch uint64, latest string, keep unit.BackupKeep, now time.Time) []string {
	own := c.of(cluster, epoch)
	ids := slices.DeleteFunc(restic.Expired(own.tagged(registryTag), keep, now), func(id string) bool { return strings.HasPrefix(id, latest) })
	needed := map[string]bool{registryTag: true}
	for _, s := range c.where(func(s restic.Snapshot) bool { return !slices.Contains(ids, s.ID) }) {
		for _, i := range imagesOf(s) {
			needed[parcelTag+i.parcel] = true
		}
	}
	for _, s := range own {
		if !slices.ContainsFunc(s.Tags, func(tag string) bool { return needed[tag] }) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// choose returns the latest backup whose ID begins with id. It doesn't guess between clusters,
// or between a cluster and a restored one that ran beside it.
func (c catalog) choose(id string) (restic.Snapshot, error) {
	all := c.tagged(registryTag).where(func(s restic.Snapshot) bool { return strings.HasPrefix(s.ID, id) })
	if id != "" && len(all) != 1 {
		return restic.Snapshot{}, fmt.Errorf("%d backups of a cluster have the ID %s; list them: restic snapshots --compact --tag %s", len(all), id, registryTag)
	}
	if len(all) == 0 {
		return restic.Snapshot{}, errors.New("the repository has no backup of a cluster, which clusterctl backup --schedule makes; for volumes alone, see clusterctl help snapshots")
	}
	latest := all[len(all)-1]
	inTurn := slices.IsSortedFunc(all, func(a, b restic.Snapshot) int {
		_, first := writerOf(a)
		_, second := writerOf(b)
		return cmp.Compare(first, second)
	})
	if inTurn && len(all.of(writerOf(latest))) == len(all) {
		return latest, nil
	}
	lines := map[string]string{}
	for _, s := range all {
		cluster, epoch := writerOf(s)
		lines[s.Cluster()] = fmt.Sprintf("\n  %s, cluster %s, epoch %d: --backup-id %.8s", s.Time.Local().Format(time.DateTime), cluster, epoch, s.ID)
	}
	return restic.Snapshot{}, fmt.Errorf("several clusters have written to the repository; choose the latest backup of one:%s", strings.Join(slices.Sorted(maps.Values(lines)), ""))
}
