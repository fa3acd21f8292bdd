// This file handles image eviction. A machine that runs out of disk space asks in which order its
// images may be deleted (rank), and then has the cluster forget the ones that it has chosen (evict).
// The cluster has a record of each image that a machine must store, so that record must go before the
// machine deletes the image. Package registry/images decides which images may be evicted.

package images

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/run"
)

// readQuery parses the images that a machine asks about, and who needs the disk space.
func readQuery(in calls.EvictionQuery) (refs []run.Image, requester images.Requester, err error) {
	for _, name := range in.Images {
		ref, err := parse(name)
		if err != nil {
			return nil, requester, err
		}
		refs = append(refs, ref)
	}
	requester.Sets = in.Sets
	if in.For != "" {
		requester.Image, err = parse(in.For)
	}
	return refs, requester, err
}

// rank returns the images that the calling machine must keep, and the others in the order of eviction.
// It leaves out images that the cluster has no record of: those are only cached.
func (h handlers) rank(r *handler.Request, in calls.EvictionQuery) (*calls.ImageRanking, error) {
	refs, requester, err := readQuery(in)
	if err != nil {
		return nil, err
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	policy := images.EvictionOf(p, callerOf(r))
	ranking := &calls.ImageRanking{}
	decisions := map[string]images.Decision{}
	for i, name := range in.Images {
		switch decision := policy.Decide(refs[i], requester); {
		case decision.MustKeep:
			ranking.Keep = append(ranking.Keep, name)
		case len(decision.Records) > 0:
			candidate := calls.EvictionCandidate{Image: name, IsRollbackTarget: len(decision.References) > 0}
			for _, record := range decision.Records {
				candidate.Records = append(candidate.Records, record.ID)
			}
			decisions[name] = decision
			ranking.Candidates = append(ranking.Candidates, candidate)
		}
	}
	slices.SortStableFunc(ranking.Candidates, func(a, b calls.EvictionCandidate) int {
		return decisions[a.Image].Compare(decisions[b.Image])
	})
	return ranking, nil
}

// evict deletes the records that make the calling machine store some images. It decides again, and
// skips an image that has come into use since it was ranked.
func (h handlers) evict(r *handler.Request, in calls.EvictionQuery) error {
	refs, requester, err := readQuery(in)
	if err != nil {
		return err
	}
	for _, ref := range refs {
		for hasMore := true; hasMore; {
			hasMore, err = h.evictRecord(r.Context(), callerOf(r), ref, requester)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// evictRecord deletes one record of an image in one transaction, and reports whether the image has more.
func (h handlers) evictRecord(
	ctx context.Context, m registry.MachineID, ref run.Image, requester images.Requester,
) (hasMore bool, _ error) {
	var decision images.Decision
	_, err := h.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		policy := images.EvictionOf(p, m)
		decision = policy.Decide(ref, requester)
		if len(decision.Records) == 0 {
			return nil, nil, nil
		}
		preconditions, ops := policy.Evict(decision, decision.Records[0])
		return preconditions, ops, nil
	})
	if err != nil || len(decision.Records) == 0 {
		return false, err
	}
	h.logEviction(h.Cached().Called(m), decision)
	return len(decision.Records) > 1, nil
}

// logEviction tells users about an evicted image. If old versions refer to it, they can no longer be
// rolled back to, and each application or single unit gets one event about its newest such version.
func (h handlers) logEviction(machine string, decision images.Decision) {
	record := decision.Records[0]
	image := record.Ref
	image.Digest = ""
	name := image.Familiar()
	if record.Digest != "" {
		name += fmt.Sprintf(" (%.19s)", record.Digest)
	}
	if len(decision.References) == 0 || !record.IsPushed() {
		reason := fmt.Sprintf("the unused image %s was removed for lack of space on %s", name, machine)
		h.Log.Info("image given up", "set", record.Set, "reason", reason, registry.EventKey, registry.EventRelease)
		return
	}
	newestFirst := slices.Clone(decision.References)
	slices.SortStableFunc(newestFirst, func(a, b images.Reference) int { return cmp.Compare(b.Release, a.Release) })
	logged := map[[2]string]bool{}
	for _, m := range newestFirst {
		subject := [2]string{"set", m.Set}
		target := fmt.Sprintf("release %d of %s", m.Release, m.Set)
		if m.Set == "" {
			subject = [2]string{"unit", string(m.Unit)}
		}
		if m.Release == 0 {
			target = "an old version of " + string(m.Unit)
		}
		if logged[subject] {
			continue
		}
		logged[subject] = true
		reason := fmt.Sprintf("%s is no longer a rollback target: its image %s was given up for lack of space on %s",
			target, name, machine)
		h.Log.Warn("rollback target given up", subject[0], subject[1], "reason", reason, registry.EventKey, registry.EventRelease)
	}
}
