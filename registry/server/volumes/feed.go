package volumes

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/operationstore"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

func awaitsArchive(_ *status.Snapshot, o *registry.Operation) bool {
	return o.Kind == operation.Import && o.Phase == operation.Act && !o.Parts[0].Done
}

func (h handlers) feed(r *handler.Request, _ api.None) error {
	o, err := h.claimFeed(r.Context(), r.PathValue("operation"))
	if err != nil {
		return err
	}
	return r.ReceiveArchive(func(ctx context.Context, archive io.Reader) error {
		r.Audit.AddNow("volume", o.Volumes()[0], "machine", o.Parts[0].Machine, "replace", o.Replace)
		return h.passArchive(ctx, o, archive)
	})
}

// claimFeed records the first heartbeat of an import, so that no other call can send its archive.
func (h handlers) claimFeed(ctx context.Context, id string) (o *registry.Operation, err error) {
	isUnclaimed := func(p *status.Snapshot, now *registry.Operation) bool {
		o = now
		return awaitsArchive(p, o) && o.Heartbeats == 0
	}
	task := operation.Task{Verb: operation.FeedArchive}
	err = operationstore.Record(ctx, h.Writer, id, task, operation.Result{UnderWay: true}, isUnclaimed)
	if errors.Is(err, operationstore.ErrOutdated) {
		return nil, api.Conflict("operation %s does not wait for an archive; see clusterctl volume operations", id)
	}
	return o, err
}

// passArchive passes an import's archive to the volume's machine. Its heartbeats tell the leader that the
// client and this machine are still there.
func (h handlers) passArchive(ctx context.Context, o *registry.Operation, archive io.Reader) error {
	p, m := h.Cached(), registry.MachineID(o.Parts[0].Machine)
	v := api.Volume{Name: o.Volumes()[0], Machine: m, Hostname: p.Machine(m).Record.GetHostname()}
	record := func(ctx context.Context, result operation.Result) error {
		return operationstore.Record(ctx, h.Writer, o.Id, operation.Task{Verb: operation.FeedArchive}, result, awaitsArchive)
	}
	client, err := h.Peer(p, m)
	if err != nil {
		return err
	}
	sending, stop := context.WithCancel(ctx)
	var beating sync.WaitGroup
	beating.Go(func() {
		for backoff.Sleep(sending, recordEvery) {
			if errors.Is(record(sending, operation.Result{UnderWay: true}), operationstore.ErrOutdated) {
				stop()
			}
		}
	})
	_, pooled := status.Datasets(p.View)[v.Name]
	in := api.VolumeImport{Replace: o.Replace, DropAttributes: o.DropAttributes}
	err = h.sendArchive(sending, client, v, in, archive, pooled)
	stop()
	beating.Wait()
	return errors.Join(err, record(context.WithoutCancel(ctx), operation.Result{Err: err}))
}
