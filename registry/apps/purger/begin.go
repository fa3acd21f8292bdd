package purger

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/purge"
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

func (h Purger) judge(p *status.Snapshot, set string, record *registry.Purge) purge.Judge {
	rec, _ := p.View.Get(registry.PurgeKey(set)) // without it, the purge has not begun
	opensBackups := func(name string) bool { return h.OpensBackups(p, name) }
	return purge.Judge{
		Snapshot: p, Set: set, Contents: record.Contents, ByDeployer: record.ByDeployer,
		Begun: rec.Created, OpensBackups: opensBackups,
	}
}

// proposal is a purge that has passed its checks.
type proposal struct {
	appcalls.PurgePlan
	transaction // has no operations if nothing is to be done
	units       []unit.Name
	volumes     []api.Volume
}

// keptMax bounds the list in a purge's record, which is for its last event.
const keptMax = 20

func (h Purger) propose(
	p *status.Snapshot, caller control.Caller, set string, allowNoBackup bool,
) (out proposal, err error) {
	record := registry.Lookup[registry.Purge](p.View, registry.PurgeKey(set))
	lifetime := registry.Lookup[registry.Lifetime](p.View, registry.LifetimeKey(set))
	_, hasReleases := p.View.Get(registry.SetKey(set))
	out.UnderWay = record != nil
	out.Keeps = []appcalls.PurgeItem{}
	if !out.UnderWay {
		out.units, err = releaser.Destructible(p, caller, set)
		if err != nil {
			return out, err
		}
		record = &registry.Purge{
			Epoch: purge.EpochOf(p.View), Who: caller.Author(), ByDeployer: caller.IsDeployer(), BegunUnixMs: p.Now.UnixMilli(),
			AllowNoBackup: allowNoBackup,
		}
		var foreign []appcalls.PurgeItem
		record.Contents, foreign = purge.Survey(p, set, out.units, lifetime.GetFormer())
		out.Keeps = append(out.Keeps, foreign...)
	}
	j := h.judge(p, set, record)
	doomed, shared := j.Divide()
	hasCertificate := func(host string) bool { return len(h.CertificateKeys(p.View, route.Host(host))) > 0 }
	out.Deletes = j.Items(doomed, hasCertificate)
	out.Keeps = append(out.Keeps, shared...)
	out.noteVolumes(p, doomed)
	if caller.IsDeployer() {
		out.Deletes = j.Visible(out.Deletes)
		out.Keeps = j.Visible(out.Keeps)
	}
	hasWork := hasReleases || lifetime != nil || len(out.Deletes) > 0
	if out.UnderWay || !hasWork && len(out.Keeps) > 0 {
		return out, nil
	}
	if !hasWork {
		return out, api.NotFound("application %s: there is none; see clusterctl list-sets", set)
	}
	record.Contents = doomed
	record.Fetchers = j.Fetchers()
	for _, item := range out.Keeps[:min(len(out.Keeps), keptMax)] {
		record.Kept = append(record.Kept, item.String())
	}
	out.transaction = about(p.View, set, deletion(registry.SetKey(set)), deletion(registry.LifetimeKey(set)),
		registry.Op{Key: registry.PurgeKey(set), Value: registry.Encode(record)})
	return out, nil
}

func (out *proposal) noteVolumes(p *status.Snapshot, doomed *registry.SetContents) {
	for _, v := range volumestatus.VolumesOf(p).List("") {
		if !slices.Contains(doomed.Volumes, v.Name) {
			continue
		}
		out.volumes = append(out.volumes, v)
		if v.Backup != nil {
			backups := appcalls.PurgeItem{Kind: appcalls.PurgeBackups, Name: v.Name, Why: "they stay in their repository"}
			out.Keeps = append(out.Keeps, backups)
		}
	}
}

// losses returns the protections that end with a set's units and volumes; nil if none does.
func (h Purger) losses(p *status.Snapshot, caller control.Caller, out proposal) (*api.Unprotection, error) {
	if len(out.ops) == 0 {
		return nil, nil
	}
	ofUnits, err := h.LossesOf(p, caller, releaser.Destruction(out.units))
	ofVolumes := unprotect.In(unprotect.Change{Deleted: out.volumes})
	if err != nil || ofUnits == nil {
		return ofVolumes, err
	}
	if ofVolumes != nil {
		ofUnits.Losses = append(ofUnits.Losses, ofVolumes.Losses...)
	}
	return ofUnits, nil
}

// DryRun returns what a purge would delete and keep, and the protections that would end.
func (h Purger) DryRun(ctx context.Context, caller control.Caller, set string) (*appcalls.PurgePlan, error) {
	p, err := h.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	out, err := h.propose(p, caller, set, false)
	if err != nil {
		return nil, err
	}
	out.Unprotects, err = h.losses(p, caller, out)
	return &out.PurgePlan, err
}

// Request asks for the purge of an application.
type Request struct {
	Set           string
	Shown         string // the digest of the plan that the caller has confirmed; empty: any plan will do
	AllowNoBackup bool   // volumes are deleted without a last backup
}

// Begin begins a purge, or resumes one whose last backup has failed. It reports whether it has written anything.
func (h Purger) Begin(
	ctx context.Context, caller control.Caller, consent unprotect.Consent, in Request,
) (_ *appcalls.PurgePlan, hasBegun bool, err error) {
	var out proposal
	set := in.Set
	hasBegun, err = h.update(ctx, func(p *status.Snapshot) (_ transaction, err error) {
		if out, err = h.propose(p, caller, set, in.AllowNoBackup); err != nil {
			return transaction{}, err
		}
		if out.UnderWay {
			return resume(p.View, set, in.AllowNoBackup), nil
		}
		if in.Shown != "" && in.Shown != out.Digest() {
			return transaction{}, api.ChangedSince.Errorf(
				"application %s: its data has changed since the plan was made; nothing was changed; run the command again", set)
		}
		losses, err := h.losses(p, caller, out)
		if err != nil {
			return transaction{}, err
		}
		return out.transaction, consent.Check(losses)
	})
	if registry.Unanswered(err) {
		err = fmt.Errorf("application %s: %w; it is not known whether the purge has begun; run the same command again", set, err)
	}
	if err != nil {
		return nil, false, err
	}
	return &out.PurgePlan, hasBegun, nil
}
