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

// readQuery returns the images of a query, and who needs their room.
func readQuery(in calls.EvictionQuery) (refs []run.Image, asker images.Asker, err error) {
	for _, name := range in.Images {
		ref, err := parse(name)
		if err != nil {
			return nil, asker, err
		}
		refs = append(refs, ref)
	}
	asker.Sets = in.Sets
	if in.For != "" {
		asker.Image, err = parse(in.For)
	}
	return refs, asker, err
}

// rank says which images must stay, and in which order the others may be given up.
func (h handlers) rank(r *handler.Request, in calls.EvictionQuery) (*calls.ImageRanking, error) {
	refs, asker, err := readQuery(in)
	if err != nil {
		return nil, err
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	room := images.EvictionOf(p, callerOf(r))
	ranking := &calls.ImageRanking{}
	verdicts := map[string]images.Verdict{}
	for i, name := range in.Images {
		switch v := room.Judge(refs[i], asker); {
		case v.Stays:
			ranking.Stay = append(ranking.Stay, name)
		case len(v.Records) > 0:
			spare := calls.SpareImage{Image: name, IsTarget: len(v.Mentions) > 0}
			for _, record := range v.Records {
				spare.Records = append(spare.Records, record.ID)
			}
			verdicts[name] = v
			ranking.Spares = append(ranking.Spares, spare)
		}
	}
	slices.SortStableFunc(ranking.Spares, func(a, b calls.SpareImage) int {
		return verdicts[a.Image].Compare(verdicts[b.Image])
	})
	return ranking, nil
}

// giveUp judges each image again, and passes over one that has come into use since it was ranked.
func (h handlers) giveUp(r *handler.Request, in calls.EvictionQuery) error {
	refs, asker, err := readQuery(in)
	if err != nil {
		return err
	}
	for _, ref := range refs {
		for isLeft := true; isLeft; { // each turn removes a record
			if isLeft, err = h.giveUpRecord(r.Context(), callerOf(r), ref, asker); err != nil {
				return err
			}
		}
	}
	return nil
}

// giveUpRecord removes one record of an image, and reports whether there are more.
func (h handlers) giveUpRecord(
	ctx context.Context, m registry.MachineID, ref run.Image, asker images.Asker,
) (isLeft bool, _ error) {
	var v images.Verdict
	_, err := h.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		room := images.EvictionOf(p, m)
		if v = room.Judge(ref, asker); len(v.Records) == 0 {
			return nil, nil, nil
		}
		preconditions, ops := room.GiveUp(v, v.Records[0])
		return preconditions, ops, nil
	})
	if err != nil || len(v.Records) == 0 {
		return false, err
	}
	h.logGivenUp(h.Cached().Called(m), v)
	return len(v.Records) > 1, nil
}

// logGivenUp writes one event for each set that has lost a way back, and for each unit without a set.
func (h handlers) logGivenUp(machine string, v images.Verdict) {
	record := v.Records[0]
	image := record.Ref
	image.Digest = ""
	name := image.Familiar()
	if record.Digest != "" {
		name += fmt.Sprintf(" (%.19s)", record.Digest)
	}
	if len(v.Mentions) == 0 || !record.IsPushed() {
		reason := fmt.Sprintf("the unused image %s was removed for lack of room on %s", name, machine)
		h.Log.Info("image given up", "set", record.Set, "reason", reason, registry.EventKey, registry.EventRelease)
		return
	}
	newestFirst := slices.Clone(v.Mentions)
	slices.SortStableFunc(newestFirst, func(a, b images.Mention) int { return cmp.Compare(b.Release, a.Release) })
	told := map[[2]string]bool{}
	for _, m := range newestFirst {
		about := [2]string{"set", m.Set}
		target := fmt.Sprintf("release %d of %s", m.Release, m.Set)
		if m.Set == "" {
			about = [2]string{"unit", string(m.Unit)}
		}
		if m.Release == 0 {
			target = "an old version of " + string(m.Unit)
		}
		if told[about] {
			continue
		}
		told[about] = true
		reason := fmt.Sprintf("%s is no longer a rollback target: its image %s was given up for lack of room on %s",
			target, name, machine)
		h.Log.Warn("rollback target given up", about[0], about[1], "reason", reason, registry.EventKey, registry.EventRelease)
	}
}
