package reclaim

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/retention"
	"github.com/clusterd/clusterd/agent/image/unpack"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/registry/calls"
)

// rankWait is how long a need waits for a control machine before it goes on alone.
const rankWait = 5 * time.Second

// survey finds what could give way to a need. unranked is why the cluster has not said which images
// must stay: then the stock has no rollback targets. The lock is held.
func (r *Reclaimer) survey(ctx context.Context, need diskspace.Need) (s stock, unranked, err error) {
	found, err := r.Store.Inventory()
	if err != nil {
		return s, nil, err
	}
	s.layers = r.measureLayers(found.Loose)
	for _, bytes := range retention.Caches(r.Store, time.Now()) {
		s.caches = s.caches.Plus(diskspace.Amount{Bytes: bytes, Inodes: 1})
	}
	units := r.unitFiles()
	inUse := map[string]bool{}
	query := calls.EvictionQuery{For: need.Image, Sets: need.Sets}
	for _, img := range found.Images {
		c := candidate{ref: img.Ref, name: nameOf(img), layers: img.DiffIDs, used: img.Pulled}
		for _, holder := range found.Holders[img.ConfigID] {
			id, isCluster := strings.CutPrefix(holder, retention.HolderPrefix)
			c.records = append(c.records, id)
			inUse[c.ref] = inUse[c.ref] || !isCluster
		}
		inUse[c.ref] = inUse[c.ref] || !retention.CanReturn(r.Store, img) || retention.IsNamed(img, units)
		if !inUse[c.ref] {
			query.Images = append(query.Images, c.name)
		}
		s.candidates = append(s.candidates, c)
	}
	slices.SortStableFunc(s.candidates, func(a, b candidate) int { return a.used.Compare(b.used) })
	var ranking calls.ImageRanking
	if len(query.Images) > 0 {
		asking, cancel := context.WithTimeout(ctx, rankWait)
		defer cancel()
		if ranking, unranked = r.Rank(asking, query); unranked != nil {
			ranking = guessRanking(s.candidates, inUse)
		}
	}
	leaving := leavingHolders(s.candidates, ranking, inUse)
	s = s.ranked(ranking, inUse)
	if unranked == nil {
		s.leaving = leaving
	}
	return s, unranked, nil
}

// leavingHolders returns the cluster's holders for which none of their images gives a reason.
func leavingHolders(all []candidate, ranking calls.ImageRanking, inUse map[string]bool) (holders []string) {
	hasReason := map[string]bool{}
	for _, c := range all {
		isSpare := slices.ContainsFunc(ranking.Candidates, func(s calls.EvictionCandidate) bool { return s.Image == c.name })
		isWanted := isSpare || inUse[c.ref] || slices.Contains(ranking.Keep, c.name)
		for _, id := range c.records {
			hasReason[id] = hasReason[id] || isWanted
		}
	}
	for id, has := range hasReason {
		if !has {
			holders = append(holders, retention.HolderPrefix+id)
		}
	}
	return holders
}

// ranked orders a stock of all images, and leaves out those that stay. Until then, the records of a
// candidate are those for which it is held.
func (s stock) ranked(ranking calls.ImageRanking, inUse map[string]bool) stock {
	spares := map[string]calls.EvictionCandidate{}
	place := map[string]int{}
	for i, spare := range ranking.Candidates {
		spares[spare.Image] = spare
		place[spare.Image] = i + 1
	}
	s = s.without(func(c candidate) bool {
		isHeld := slices.ContainsFunc(c.records, func(id string) bool { return !slices.Contains(spares[c.name].Records, id) })
		return inUse[c.ref] || isHeld || slices.Contains(ranking.Keep, c.name)
	})
	for i, c := range s.candidates {
		s.candidates[i].records = spares[c.name].Records
		s.candidates[i].isTarget = spares[c.name].IsRollbackTarget
	}
	slices.SortStableFunc(s.candidates, func(a, b candidate) int { return cmp.Compare(place[a.name], place[b.name]) })
	return s
}

// guessRanking stands in for a cluster that doesn't answer. Beside each image in use, it keeps the
// one of that repository which was used last: that is likely to be the release before.
func guessRanking(oldestFirst []candidate, inUse map[string]bool) (ranking calls.ImageRanking) {
	repositoryOf := func(c candidate) string {
		ref, _ := image.ParseReference(c.ref) // it is the store's
		return ref.FamiliarName()
	}
	newest := map[string]string{}
	for _, c := range oldestFirst {
		if !inUse[c.ref] {
			newest[repositoryOf(c)] = c.name
		}
	}
	for _, c := range oldestFirst {
		if name := newest[repositoryOf(c)]; inUse[c.ref] && name != "" {
			ranking.Keep = append(ranking.Keep, name)
		}
	}
	return ranking
}

func nameOf(img *image.Image) string {
	if strings.Contains(img.Ref, "@") {
		return img.Ref
	}
	return img.Ref + "@" + img.Digest.String()
}

// measureLayers reads the list of each layer only once: a layer never changes.
func (r *Reclaimer) measureLayers(ids []image.Digest) map[image.Digest]diskspace.Amount {
	sizes := map[image.Digest]diskspace.Amount{}
	for _, id := range ids {
		size, known := r.sizes[id]
		if !known {
			var err error
			if size, err = unpack.DiskUsage(r.Store, id); err != nil { // it is no layer, or is being removed
				continue
			}
		}
		sizes[id] = size
	}
	r.sizes = maps.Clone(sizes)
	return sizes
}
