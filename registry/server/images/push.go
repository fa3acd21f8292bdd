package images

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/quota"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/run"
)

const (
	// receiversAsked is how many machines are asked which layers they lack.
	receiversAsked = 16
	lackingWait    = 3 * time.Second
	// A push ends when its receiver is out of reach at lostChecks checks in a row, checkEvery apart.
	lostChecks, checkEvery = 15, time.Second
)

// setOf returns the set in whose name a caller acts.
func setOf(caller control.Caller, asked string) (string, error) {
	switch {
	case asked == "" && caller.IsDeployer() && len(caller.Sets) == 1:
		return caller.Sets[0], nil
	case asked == "" && caller.IsDeployer():
		return "", api.BadRequest("a deployer's image belongs to one of its applications; add --set")
	case !caller.Sees(asked):
		return "", api.Refused("refused to %s: that application is not one of its own", caller)
	case asked == "":
		return "", nil
	}
	if err := pki.CheckSets([]string{asked}); err != nil {
		return "", api.BadRequest("%v", err)
	}
	return asked, nil
}

// readPush returns the record that a push asks for, and the image's name with its digest.
func readPush(caller control.Caller, in api.ImagePush) (*registry.Image, run.Image, error) {
	ref, err := parse(in.Name)
	switch {
	case err != nil:
		return nil, ref, err
	case ref.Registry == bundle.ProgramRegistry && caller.IsDeployer():
		return nil, ref, api.Refused("refused to %s: a deployer's units run in containers; put the program into an image", caller)
	case ref.Digest != "":
		return nil, ref, api.BadRequest("image %s: a pushed image's name has no digest; write NAME:TAG", in.Name)
	case run.CheckDigest(in.Digest) != nil:
		return nil, ref, api.BadRequest("image %s: %v", in.Name, run.CheckDigest(in.Digest))
	case in.Copies < 1 || in.Copies > api.ImageCopiesMax:
		return nil, ref, api.BadRequest("%d copies; give 1 to %d", in.Copies, api.ImageCopiesMax)
	case in.Build != "" && run.CheckDigest("sha256:"+in.Build) != nil:
		return nil, ref, api.BadRequest("image %s: its build is not a SHA-256 hash; give 64 hexadecimal digits", in.Name)
	case in.Keep < 0:
		return nil, ref, api.BadRequest("the time to keep it, %v, is negative", in.Keep)
	}
	set, err := setOf(caller, in.Set)
	record := &registry.Image{Version: registry.RecordVersion, Name: ref.String(), Digest: in.Digest, Set: set, Copies: uint32(in.Copies),
		Architecture: in.Architecture, Build: in.Build, Who: caller.Author(), KeepMs: in.Keep.Milliseconds()}
	if caller.IsDeployer() {
		record.DeployerSets = caller.Sets
	}
	ref.Digest = in.Digest
	return record, ref, err
}

// planPush chooses, of the best image hosts, the one that lacks the fewest layers.
func (h handlers) planPush(r *handler.Request, in api.ImagePush) (*api.ImagePushPlan, error) {
	record, ref, err := readPush(r.Caller, in)
	if err != nil {
		return nil, err
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	if err := spaceFor(p, r.Caller, record).Check(1); err != nil {
		return nil, err
	}
	all, _ := images.WithMachines(p.View)
	fit := images.ImageHosts(p, all, ref, in.Architecture)
	if len(fit) == 0 {
		return nil, api.Conflict("it is made for %s, and no machine with such processors is alive and undrained; build it for the machines' architecture, or see clusterctl list-machines", in.Architecture)
	}
	if ref.Registry == bundle.ProgramRegistry {
		fit = usersFirst(fit, images.MachinesWith(p, ref))
	}
	ctx, cancel := context.WithTimeout(r.Context(), lackingWait)
	defer cancel()
	asked := fit[:min(len(fit), receiversAsked)]
	if roomy := slices.DeleteFunc(slices.Clone(asked), func(m registry.MachineID) bool { return p.Machine(m).Record.DiskPercent > 0 }); len(roomy) > 0 {
		asked = roomy
	}
	answers, failures := make([]api.ImageLayers, len(asked)), make([]error, len(asked))
	var asking sync.WaitGroup
	for i, m := range asked {
		var client *api.Client
		if client, failures[i] = h.Peer(p, m); failures[i] == nil {
			asking.Go(func() {
				answers[i], failures[i] = rpc.Do(ctx, client, calls.LocalLackingLayersCall, api.ImageLayers{Layers: in.Layers})
			})
		}
	}
	asking.Wait()
	var plan *api.ImagePushPlan
	for i, m := range asked {
		if failures[i] == nil && (plan == nil || len(answers[i].Layers) < len(plan.Lacks)) {
			plan = &api.ImagePushPlan{Machine: m, Set: record.Set, Lacks: answers[i].Layers, Copies: min(in.Copies, len(fit))}
		}
	}
	if plan == nil {
		return nil, control.MachineError(p, asked[0], failures[0])
	}
	return plan, nil
}

// usersFirst moves the machines that run an earlier version of a program to the front. An update that
// is uploaded to such a machine need not travel a second time before it starts.
func usersFirst(fit, users []registry.MachineID) []registry.MachineID {
	var first, others []registry.MachineID
	for _, m := range fit {
		if slices.Contains(users, m) {
			first = append(first, m)
		} else {
			others = append(others, m)
		}
	}
	return append(first, others...)
}

// push writes the record only once a machine has the whole image.
func (h handlers) push(r *handler.Request, in api.ImagePush) error {
	record, ref, err := readPush(r.Caller, in)
	if err != nil {
		return err
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	if !images.CanKeep(p, in.Machine, in.Architecture) {
		return api.Conflict("machine %s can't keep the image any more; try again", in.Machine.Short())
	}
	client, err := h.Peer(p, in.Machine)
	if err != nil {
		return err
	}
	r.Audit.Skip = true // ReceiveArchive reports a failure to the client, and returns nil
	return r.ReceiveArchive(func(ctx context.Context, parcel io.Reader) error {
		sending, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		go func() {
			if awaitLoss(sending, checkEvery, func() bool { return h.Cached().Machine(in.Machine).Reachable() }) {
				cancel(api.NoAnswer("it has stopped answering; try again, and another machine is chosen"))
			}
		}()
		upload := &quota.Upload{From: parcel, Room: spaceFor(p, r.Caller, record)}
		delivery := calls.ImageDelivery{Image: ref.String(), Sets: record.DeployerSets}
		if err := api.SendArchive(sending, client, rpc.Public(calls.LocalReceiveImageCall), delivery, upload); err != nil {
			if refused := upload.Room.Check(upload.Sent.Load()); refused != nil {
				return refused
			}
			return fmt.Errorf("machine %s: %w", p.Called(in.Machine), cmp.Or(context.Cause(sending), err))
		}
		record.SentBytes = upload.Sent.Load()
		err := h.add(ctx, r.Caller, record, in.Machine)
		if err == nil {
			r.Audit.Skip = false
			r.Audit.Add("image", ref.Familiar(), "set", cmp.Or(record.Set, "none"))
		}
		return err
	})
}

// awaitLoss returns true when a machine stays out of reach, and false when ctx ends. The connection
// does not show such a loss if the machine hangs while its kernel still answers.
func awaitLoss(ctx context.Context, every time.Duration, reachable func() bool) bool {
	for missed := 0; missed < lostChecks; {
		if !backoff.Sleep(ctx, every) {
			return false
		}
		if missed++; reachable() {
			missed = 0
		}
	}
	return true
}

// add writes a record, and the orders of the machines that already have the image.
func (h handlers) add(ctx context.Context, caller control.Caller, record *registry.Image, has ...registry.MachineID) error {
	id := images.ID(record)
	_, err := h.Update(ctx, func(p *status.Snapshot) (preconditions []registry.Precondition, ops []registry.Op, _ error) {
		if err := checkSpace(p, caller, record); err != nil {
			return nil, nil, err
		}
		record.AddedUnixMs, record.UnusedUnixMs, record.Number = h.Now().UnixMilli(), h.Now().UnixMilli(), 1
		for _, other := range images.Records(p.View) {
			if other.Name == record.Name && other.Set == record.Set {
				record.Number = max(record.Number, other.Number+1)
			}
		}
		// Every record is written with this key, so that two pushes can't get one number.
		preconditions = append(preconditions, p.View.Unchanged(registry.LastImageKey))
		ops = append(ops, registry.Op{Key: registry.ImageKey(id), Value: registry.Encode(record)}, registry.Op{Key: registry.LastImageKey, Value: []byte(id)})
		if _, inUse := p.View.Get(registry.ImagesInUseKey); !inUse {
			ops = append(ops, registry.Op{Key: registry.ImagesInUseKey, Value: []byte("yes")})
		}
		for _, m := range has {
			ops = append(ops, registry.Op{Key: registry.ImageOrdersOf(m) + id, Value: registry.Encode(record.Order())})
		}
		return preconditions, ops, nil
	})
	return err
}

// spaceFor returns the space for a push. Only deployers are limited.
func spaceFor(p *status.Snapshot, caller control.Caller, record *registry.Image) quota.Push {
	if !caller.IsDeployer() || !record.IsPushed() {
		return quota.Push{}
	}
	return quota.PushOf(p.View, record)
}

// checkSpace refuses a new record beyond the set's limits. Another push may have ended since this one began.
func checkSpace(p *status.Snapshot, caller control.Caller, record *registry.Image) error {
	if _, known := p.View.Get(registry.ImageKey(images.ID(record))); known || !caller.IsDeployer() {
		return nil
	}
	return cmp.Or(spaceFor(p, caller, record).Check(record.SentBytes), quota.CheckRecords(p.View, record.Set, uint64(len(registry.Encode(record))), 0))
}
