package volumes

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
)

// recordEvery is how often the progress of a copy or an import is written to the registry.
const recordEvery = 2 * time.Second

// Rollbacks are the releases of rollback --data.
type Rollbacks interface {
	Check(context.Context, *registry.Operation) error
	// Begin also records the result of [operation.BeginRelease].
	Begin(context.Context, *registry.Operation) error
}

// TaskExecutor carries out one task of an operation, until ctx ends. It may report its progress.
type TaskExecutor func(
	ctx context.Context, o *registry.Operation, t operation.Task, progress func(operation.Result),
) operation.Result

// NewTaskExecutor returns the executor that the leader's controller of operations calls.
func NewTaskExecutor(
	e *control.Env, w *control.Writer, remote *control.Remote, rollbacks Rollbacks, backups replica.Lister,
) TaskExecutor {
	return handlers{Env: e, Writer: w, Remote: remote, rollbacks: rollbacks, backups: backups}.do
}

// job is one attempt at a task.
type job struct {
	handlers
	p      *status.Snapshot
	o      *registry.Operation
	task   operation.Task
	part   *registry.OperationPart
	on     registry.MachineID
	client *api.Client
	result operation.Result
}

func (h handlers) do(ctx context.Context, o *registry.Operation, t operation.Task, progress func(operation.Result)) operation.Result {
	if t.Verb == operation.BeginRelease {
		return operation.Result{Err: h.rollbacks.Begin(ctx, o)}
	}
	j := &job{handlers: h, p: h.Cached(), o: o, task: t, part: o.Parts[t.Part], on: registry.MachineID(t.Machine)}
	var err error
	if j.client, err = h.Peer(j.p, j.on); err != nil {
		return operation.Result{Err: err}
	}
	switch t.Verb {
	case operation.LockVolumes:
		err = j.named(j.lock(ctx, false))
	case operation.CheckTarget:
		j.result.Notes, err = j.transfer(o.Parts...).check(ctx)
	case operation.CopyVolume:
		err = j.copy(ctx, progress)
	case operation.DiscardCopy:
		err = j.named(j.discard(ctx))
	case operation.DownloadBackups:
		err = j.named(j.download(ctx, progress))
	case operation.RestoreVolumes:
		err = j.named(j.restore(ctx))
	case operation.RevertVolumes:
		err = j.named(j.replace(ctx, volumecalls.LocalRevertCall, ""))
	}
	j.result.Err = err
	return j.result
}

// named adds the task's machine to an error.
func (j *job) named(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("machine %s: %w", j.p.Called(j.on), err)
}

func (j *job) lock(ctx context.Context, sync bool) error {
	return rpc.Send(ctx, j.client, volumecalls.LocalLockCall,
		volumecalls.Lock{Operation: j.o.Id, Volumes: j.o.Volumes(), Sync: sync})
}

// transfer is the copying of those parts that have not arrived.
func (j *job) transfer(parts ...*registry.OperationPart) *transfer {
	t := &transfer{p: j.p, to: j.on, request: api.VolumeMove{Keep: j.o.Keep, DropAttributes: j.o.DropAttributes},
		peer: func(m registry.MachineID) (*api.Client, error) { return j.Peer(j.p, m) }}
	for _, part := range parts {
		if v, err := volumestatus.VolumesOf(j.p).FindVolume(part.Volumes[0], part.Machine, ""); err == nil && !part.Done {
			t.volumes = append(t.volumes, v)
		}
	}
	return t
}

func (j *job) copy(ctx context.Context, progress func(operation.Result)) error {
	t, name := j.transfer(j.part), j.part.Volumes[0]
	if len(t.volumes) == 0 {
		return api.NotFound("%s no longer has volume %s", j.p.Called(registry.MachineID(j.part.Machine)), name)
	}
	_, err := t.check(ctx) // the volume may have grown
	if err != nil {        // the target may refuse it for the copy of an earlier attempt
		t.resumes = true
		_, err = t.check(ctx)
	}
	j.result.Stamp = t.stamps[name]
	switch recorded := j.Now(); {
	case err != nil:
	case t.arrived[name]: // the attempt that brought it may have ended before its sync
		err = j.named(j.lock(ctx, true))
	default:
		err = t.copy(ctx, t.volumes[0], func(now api.VolumeProgress) {
			if j.result.Bytes = now.Bytes; j.Now().Sub(recorded) >= recordEvery {
				progress(operation.Result{UnderWay: true, Bytes: now.Bytes, Size: now.Of})
				recorded = j.Now()
			}
		})
	}
	if err == nil && !j.Await(ctx, registry.VolumeKey(j.on, name), true, control.WriteWait) { // a unit would start on an empty volume
		err = api.NoAnswer("%s has not reported its copy of %s", t.target(), name)
	}
	return err
}

// discard returns once the machine no longer reports the copy, which would otherwise count again.
func (j *job) discard(ctx context.Context) error {
	volume, in := j.part.Volumes[0], volumecalls.Lock{Operation: j.o.Id, Volumes: j.part.Volumes}
	if j.o.Switched {
		in.Stamp = j.part.Source
	}
	names := []string{".coming." + volume, volume} // in this order, since the first becomes the second
	answer, err := rpc.Do(ctx, j.client, volumecalls.LocalDiscardCall, in)
	if answer.Changed {
		j.result.Notes = []string{fmt.Sprintf("volume %s has changed on %s since it was copied, so that copy stays; see clusterctl volume problems", volume, j.p.Called(j.on))}
	}
	for _, name := range names {
		if answer.Deleted && !j.Await(ctx, registry.VolumeKey(j.on, name), false, control.WriteWait) {
			return api.NoAnswer("it still reports %s", name)
		}
	}
	return err
}

// attempt differs in each term: a primary remembers its last answer, but may have lost the data since.
func (j *job) attempt() string { return fmt.Sprintf("%s/%d/%d", j.o.Id, j.task.Part, j.task.Term) }

func (j *job) restore(ctx context.Context) error {
	if j.o.Kind == operation.Restore {
		return j.replace(ctx, calls.LocalRestoreCall, j.part.Source)
	}
	return j.askForBackups(ctx, volumecalls.LocalSwapCall, func(operation.Result) {})
}

func (j *job) replace(ctx context.Context, call rpc.Call[api.VolumeRestore, api.VolumeRestored],
	snapshot string) error {
	for {
		state, err := rpc.Do(ctx, j.client, rpc.At(call, j.task.Dataset),
			api.VolumeRestore{ID: j.attempt(), Volumes: j.part.Volumes, Snapshot: snapshot})
		if err != nil || state.Done {
			j.result.Kept = state.Kept
			return err
		}
	}
}
