package volumes

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/backoff"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/volumes/operations"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/operation"
)

func awaitsArchive(_ *status.Snapshot, o *registry.Operation) bool {
	return o.Kind == operation.Import && o.Phase == operation.Act && !o.Parts[0].Done
}

// feed passes an import's archive to the volume's machine. Its heartbeats tell the leader that the
// client and this machine are still there.
func (h handlers) feed(r *handler.Request, _ api.None) error {
	id, task := r.PathValue("operation"), operation.Task{Verb: operation.FeedArchive}
	var o *registry.Operation
	err := operations.Record(r.Context(), h.Writer, id, task, operation.Result{UnderWay: true}, func(p *status.Snapshot, now *registry.Operation) bool {
		o = now
		return awaitsArchive(p, o) && o.Heartbeats == 0
	})
	if errors.Is(err, operations.ErrOutdated) {
		return api.Conflict("operation %s does not wait for an archive; see clusterctl volume operations", id)
	} else if err != nil {
		return err
	}
	p, m := h.Cached(), registry.MachineID(o.Parts[0].Machine)
	v := api.Volume{Name: o.Volumes()[0], Machine: m, Hostname: p.Machine(m).Record.GetHostname()}
	client, err := h.Peer(p, m)
	if err != nil {
		return err
	}
	return r.ReceiveArchive(func(ctx context.Context, archive io.Reader) error {
		r.Audit.AddNow("volume", v.Name, "machine", m, "replace", o.Replace)
		sending, stop := context.WithCancel(ctx)
		var beating sync.WaitGroup
		beating.Go(func() {
			for backoff.Sleep(sending, recordEvery) {
				if errors.Is(operations.Record(sending, h.Writer, id, task, operation.Result{UnderWay: true}, awaitsArchive), operations.ErrOutdated) {
					stop()
				}
			}
		})
		_, pooled := p.Datasets()[v.Name]
		err := h.sendArchive(sending, client, v, api.VolumeImport{Replace: o.Replace, DropAttributes: o.DropAttributes}, archive, pooled)
		stop()
		beating.Wait()
		return errors.Join(err, operations.Record(context.WithoutCancel(ctx), h.Writer, id, task, operation.Result{Err: err}, awaitsArchive))
	})
}
