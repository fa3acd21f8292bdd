package volumes

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/volumes/operations"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
)

// The calls in this file move, import or restore a volume in a single request. Each begins an operation
// that may stop no unit, and answers with that operation's result.

const (
	// singleTimeout is the timeout of these operations, since their requests have none.
	singleTimeout = 5 * time.Minute
	// restoreWait is how long a restore's call waits before it answers that the restore is under way.
	restoreWait = 15 * time.Second
)

// beginSingle begins an operation under a new ID, which has a prefix.
func (h handlers) beginSingle(
	r *handler.Request, prefix string, in volumecalls.OperationRequest,
) (*volumecalls.Operation, error) {
	in.Timeout = singleTimeout
	return h.beginAs(r, prefix+strings.ToLower(rand.Text()[:10]), in)
}

// awaitEnd returns an operation once it has ended, or the error with which it has failed. It shows each
// state to progress.
func (h handlers) awaitEnd(ctx context.Context, id string,
	progress func(volumecalls.Operation)) (volumecalls.Operation, error) {
	o, err := operations.Await(ctx, h.Env, id, func(o volumecalls.Operation) bool {
		progress(o)
		return o.Ended()
	})
	if err == nil && o.Failure != "" {
		err = failureOf(o)
	}
	return o, err
}

// failureOf is the error of an operation that has failed, with its exit code.
func failureOf(o volumecalls.Operation) error {
	if o.Exit == api.ExitFailed { // its default status is that of an internal error
		return api.Conflict("%s", o.Failure)
	}
	kind := api.IDOf(&api.Problem{Exit: o.Exit})
	return kind.Errorf("%s", o.Failure)
}

func noProgress(volumecalls.Operation) {}

func (h handlers) moveVolume(r *handler.Request, in api.VolumeMove) error {
	request := volumecalls.OperationRequest{Volumes: []string{r.PathValue("volume")}, Move: &in}
	begun, err := h.beginSingle(r, registry.OperationIDPrefix, request)
	if err != nil {
		return err
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		o, err := h.awaitEnd(ctx, begun.ID, func(o volumecalls.Operation) {
			now := api.VolumeProgress{Bytes: o.Parts[0].Bytes, Of: o.Parts[0].Of, Alive: true}
			_ = json.NewEncoder(out).Encode(now) // without a reader, ctx ends
		})
		if err == nil && o.Waits != "" {
			err = api.Conflict("the old copy is still there, and the cluster keeps trying to delete it: %s", o.Waits)
		}
		return 0, err
	})
}

func (h handlers) importVolume(r *handler.Request, in api.VolumeImport) error {
	if err := r.CheckArchive(); err != nil { // the operation would wait for its archive in vain
		return err
	}
	request := volumecalls.OperationRequest{Volumes: []string{r.PathValue("volume")}, Import: &in}
	begun, err := h.beginSingle(r, registry.OperationIDPrefix, request)
	if err != nil {
		return err
	}
	return r.ReceiveArchive(func(ctx context.Context, archive io.Reader) error {
		r.Audit.Changes = nil // the next entry also names the operation
		r.Audit.AddNow("operation", begun.ID, "volume", r.PathValue("volume"),
			"machine", begun.Parts[0].Machine, "replace", in.Replace)
		if err := h.feedWhenReady(ctx, begun.ID, archive); err != nil {
			return err
		}
		_, err := h.awaitEnd(ctx, begun.ID, noProgress)
		return err
	})
}

// feedWhenReady passes on an import's archive, unless the operation fails before that. The operation's
// record has the result.
func (h handlers) feedWhenReady(ctx context.Context, id string, archive io.Reader) error {
	ready, err := operations.Await(ctx, h.Env, id, func(o volumecalls.Operation) bool {
		return o.Phase != volumecalls.PhasePrepare && o.Phase != volumecalls.PhaseStop
	})
	if err != nil || ready.Phase != volumecalls.PhaseAct {
		return err
	}
	o, err := h.claimFeed(ctx, id)
	if err != nil {
		return err
	}
	_ = h.passArchive(ctx, o, archive) // without a recorded success, the operation fails
	return nil
}

func (h handlers) restoreSnapshot(r *handler.Request, in api.VolumeRestore) (*api.VolumeRestored, error) {
	if volume := r.PathValue("volume"); !slices.Contains(in.Volumes, volume) {
		return nil, api.BadRequest("the volumes to restore must include %s", volume)
	}
	o, err := h.restore(r, operation.Restore, in.ID, volumecalls.OperationRequest{Restores: []api.VolumeRestore{in}})
	if err != nil || !o.Ended() {
		return &api.VolumeRestored{}, err
	}
	return &api.VolumeRestored{Done: true, Kept: o.Parts[0].Kept}, nil
}

func (h handlers) restoreBackup(r *handler.Request, in api.BackupRestore) (*api.VolumeBackup, error) {
	request := volumecalls.OperationRequest{Volumes: []string{r.PathValue("volume")}, Backup: &in}
	o, err := h.restore(r, operation.RestoreBackup, in.Attempt, request)
	if err != nil || !o.Ended() {
		return &api.VolumeBackup{UnderWay: true}, err
	}
	from := o.Parts[0].Backups[0]
	return &api.VolumeBackup{Volume: from.Volume, ID: from.ID, Time: from.Time}, nil
}

// restore begins a restore, and waits a while for its end. The caller repeats its call with the same
// attempt. If that attempt has begun the volume's last restore of this kind, the call only waits.
func (h handlers) restore(
	r *handler.Request, kind registry.OperationKind, attempt string, in volumecalls.OperationRequest,
) (volumecalls.Operation, error) {
	if attempt == "" {
		return volumecalls.Operation{}, api.BadRequest("a restore needs an ID, with which its call is repeated")
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return volumecalls.Operation{}, err
	}
	id := ""
	for _, o := range volumestatus.Operations(p.View) {
		if o.Kind == kind && slices.Contains(o.Volumes(), r.PathValue("volume")) {
			id = o.Id
		}
	}
	sum := sha256.Sum256([]byte(attempt))
	prefix := fmt.Sprintf("%s%x", registry.OperationIDPrefix, sum[:8])
	r.Audit.Skip = strings.HasPrefix(id, prefix)
	if !strings.HasPrefix(id, prefix) {
		begun, err := h.beginSingle(r, prefix, in)
		if err != nil {
			return volumecalls.Operation{}, err
		}
		id = begun.ID
	}
	waiting, cancel := context.WithTimeout(r.Context(), restoreWait)
	defer cancel()
	o, err := h.awaitEnd(waiting, id, noProgress)
	if errors.Is(waiting.Err(), context.DeadlineExceeded) {
		return volumecalls.Operation{}, nil
	}
	return o, err
}
