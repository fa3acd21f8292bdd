package operations

import (
	"context"
	"strconv"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/operationstore"
)

// changeWait is how long a call waits for an operation's next revision.
const changeWait = 2 * time.Second

type handlers struct {
	*control.Env
	*control.Writer
}

// Routes are the calls about operations that have begun.
func Routes(e *control.Env, w *control.Writer) []handler.Route {
	h := handlers{e, w}
	return []handler.Route{
		handler.JSON(volumecalls.ListOperationsCall, h.list),
		handler.JSON(volumecalls.GetOperationCall, h.get),
		handler.Action(volumecalls.CancelOperationCall, h.cancel),
	}
}

// Find returns the operation with an ID.
func Find(p *status.Snapshot, id string) (*registry.Operation, error) {
	if o := volumestatus.Operation(p.View, id); o != nil {
		return o, nil
	}
	return nil, api.NotFound("there is no operation %s; see clusterctl volume operations", id)
}

// Describe returns an operation as it is now.
func Describe(ctx context.Context, e *control.Env, id string) (*volumecalls.Operation, error) {
	p, err := e.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	o, err := Find(p, id)
	if err != nil {
		return nil, err
	}
	return new(volumestatus.DescribeOperation(p, o)), nil
}

func (h handlers) list(r *handler.Request, _ api.None) (*volumecalls.OperationList, error) {
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	list := &volumecalls.OperationList{Operations: []volumecalls.Operation{}, Stale: p.Stale}
	for _, o := range volumestatus.Operations(p.View) {
		list.Operations = append(list.Operations, volumestatus.DescribeOperation(p, o))
	}
	return list, nil
}

func (h handlers) get(r *handler.Request, _ api.None) (*volumecalls.Operation, error) {
	return describeNext(r.Context(), h.Env, r.PathValue("operation"), r.URL.Query().Get("revision"))
}

// describeNext is [Describe], but first waits a while if the operation still has a revision.
func describeNext(ctx context.Context, e *control.Env, id, revision string) (*volumecalls.Operation, error) {
	waiting, cancel := context.WithTimeout(ctx, changeWait)
	defer cancel()
	for waiting.Err() == nil {
		changed := e.Cache.Changed()
		if rec, _ := e.Cache.Get(registry.OperationKey(id)); strconv.FormatInt(int64(rec.Modified), 10) != revision {
			break
		}
		select {
		case <-changed:
		case <-waiting.Done():
		}
	}
	return Describe(ctx, e, id)
}

// Await returns an operation once it has reached a state. It calls reached at each change, and every
// few seconds.
func Await(ctx context.Context, e *control.Env, id string,
	reached func(volumecalls.Operation) bool) (volumecalls.Operation, error) {
	for revision := ""; ctx.Err() == nil; {
		o, err := describeNext(ctx, e, id, revision)
		if err != nil {
			return volumecalls.Operation{}, err
		}
		if reached(*o) {
			return *o, nil
		}
		revision = strconv.FormatInt(o.Revision, 10)
	}
	return volumecalls.Operation{}, handler.CutShort(ctx)
}

func (h handlers) cancel(r *handler.Request, in volumecalls.Cancellation) error {
	id := r.PathValue("operation")
	err := operationstore.Update(r.Context(), h.Writer, func(p *status.Snapshot) (operation.Step, error) {
		o, err := Find(p, id)
		if err != nil {
			return operation.Step{}, err
		}
		return operation.Cancel(p, o, r.Caller.Author(), in.Force)
	})
	if err == nil {
		r.Audit.Add("operation", id, "force", in.Force)
	}
	return err
}
