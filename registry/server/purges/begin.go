package purges

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/purge"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/server/apply"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/ingress/certificates"
	"github.com/clusterd/clusterd/registry/server/releases"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// Purger answers the calls about purges and lifetimes, and carries them out.
type Purger struct {
	apply.Applier
	Authority *pki.Authority // opens secrets
}

// Routes are the calls of package setpurge.
func (h Purger) Routes() []handler.Route {
	return []handler.Route{
		handler.JSON(appcalls.PurgeCall, releases.InSet(h.begin)),
		handler.JSON(appcalls.DryRunPurgeCall, releases.InSet(h.dryRun)),
		handler.Action(appcalls.LifetimeCall, inSet(h.changeLifetime)),
		handler.Action(appcalls.DryRunLifetimeCall, inSet(h.dryRunLifetime)),
		handler.Action(appcalls.DeclareCall, inSet(h.declare)),
	}
}

var errNothingToWrite = errors.New("nothing is to be written")

// update is Update for a plan that may have no operations. It reports whether it has written.
func (h Purger) update(r *handler.Request, plan func(*status.Snapshot) (transaction, error)) (bool, error) {
	_, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		t, err := plan(p)
		if err == nil && len(t.ops) == 0 {
			err = errNothingToWrite
		}
		return t.preconditions, t.ops, err
	})
	if errors.Is(err, errNothingToWrite) {
		return false, nil
	}
	return err == nil, err
}

type transaction struct {
	preconditions []registry.Precondition
	ops           []registry.Op
}

// about returns a transaction that fails if a set's record, lifetime or purge has changed.
func about(view registry.View, set string, ops ...registry.Op) transaction {
	t := transaction{ops: ops}
	for _, key := range []string{registry.SetKey(set), registry.LifetimeKey(set), registry.PurgeKey(set)} {
		t.preconditions = append(t.preconditions, view.Unchanged(key))
	}
	return t
}

func deletion(key string) registry.Op { return registry.Op{Delete: registry.Single(key)} }

func (h Purger) judge(p *status.Snapshot, set string, record *registry.Purge) purge.Judge {
	rec, _ := p.View.Get(registry.PurgeKey(set)) // without it, the purge has not begun
	// The value tells, because the unit with Backup= may be gone. A value that can't be read might be one.
	opensBackups := func(name string) bool {
		value, err := secrets.Current(p, h.Authority, name)
		namesRepository := bytes.Contains(textfile.Decode(value), []byte("RESTIC_REPOSITORY")) // as backups read it
		return err != nil || namesRepository || secrets.IsForClusterBackup(p.View, name)
	}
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
		out.units, err = releases.Destructible(p, caller, set)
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
	hasCertificate := func(host string) bool { return len(certificates.KeysOf(p.View, route.Host(host))) > 0 }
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
	ofUnits, err := h.LossesOf(p, caller, releases.Destruction(out.units))
	ofVolumes := unprotect.In(unprotect.Change{Deleted: out.volumes})
	if err != nil || ofUnits == nil {
		return ofVolumes, err
	}
	if ofVolumes != nil {
		ofUnits.Losses = append(ofUnits.Losses, ofVolumes.Losses...)
	}
	return ofUnits, nil
}

func (h Purger) dryRun(r *handler.Request, set string, _ api.None) (*appcalls.PurgePlan, error) {
	if err := r.AwaitListTurn(); err != nil {
		return nil, err
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	out, err := h.propose(p, r.Caller, set, false)
	if err != nil {
		return nil, err
	}
	out.Unprotects, err = h.losses(p, r.Caller, out)
	return &out.PurgePlan, err
}

func (h Purger) begin(r *handler.Request, set string, _ api.None) (*appcalls.PurgePlan, error) {
	var out proposal
	allowNoBackup := replica.WaivesLastBackup(r) && !r.Caller.IsDeployer() // whose purges keep such volumes
	hasBegun, err := h.update(r, func(p *status.Snapshot) (_ transaction, err error) {
		if out, err = h.propose(p, r.Caller, set, allowNoBackup); err != nil {
			return transaction{}, err
		}
		if out.UnderWay {
			return resume(p.View, set, allowNoBackup), nil
		}
		if shown := r.URL.Query().Get("shown"); shown != "" && shown != out.Digest() {
			return transaction{}, api.ChangedSince.Errorf(
				"application %s: its data has changed since the plan was made; nothing was changed; run the command again", set)
		}
		losses, err := h.losses(p, r.Caller, out)
		if err != nil {
			return transaction{}, err
		}
		return out.transaction, unprotect.Check(r.Header, losses)
	})
	if registry.Unanswered(err) {
		err = fmt.Errorf("application %s: %w; it is not known whether the purge has begun; run the same command again", set, err)
	}
	if err != nil {
		return nil, err
	}
	r.Audit.Skip = !hasBegun
	r.Audit.Add("set", set, "deletes", summary(out.Deletes))
	if allowNoBackup {
		r.Audit.Add(volumecalls.AllowNoBackup, true)
	}
	return &out.PurgePlan, nil
}

// summary counts items by their kinds.
func summary(items []appcalls.PurgeItem) string {
	var text bytes.Buffer
	for len(items) > 0 {
		kind := items[0].Kind
		rest := slices.DeleteFunc(slices.Clone(items), func(item appcalls.PurgeItem) bool { return item.Kind == kind })
		fmt.Fprintf(&text, ", %s: %d", kind, len(items)-len(rest))
		items = rest
	}
	return string(bytes.TrimPrefix(text.Bytes(), []byte(", ")))
}
