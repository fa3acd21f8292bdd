package replicator

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
	"github.com/clusterd/clusterd/registry/volume/verification"
)

// serveCalls answers the calls that clusterd passes on, until ctx ends. clusterd has checked the
// caller's role.
func (k *replicator) serveCalls(ctx context.Context, l net.Listener) {
	server := http.Server{Handler: k.callRoutes(), ReadHeaderTimeout: answerMax}
	k.stopping = ctx.Done()
	defer context.AfterFunc(ctx, func() { server.Close() })()
	_ = server.Serve(l) // it ends with ctx
}

func (k *replicator) callRoutes() http.Handler {
	routes := http.NewServeMux()
	handle(k, routes, calls.LocalVolumeLagCall, (*dataset).lag)
	handle(k, routes, calls.LocalSnapshotsCall, (*dataset).listHistory)
	handle(k, routes, calls.LocalSizesCall, (*dataset).sizesForCaller)
	handle(k, routes, calls.LocalTakeSnapshotCall, (*dataset).takeForCaller)
	handle(k, routes, calls.LocalDeleteSnapshotCall, (*dataset).deleteForCaller)
	handle(k, routes, calls.LocalRestoreCall, (*dataset).restoreForCaller)
	handle(k, routes, calls.LocalDeleteKeptCall, (*dataset).deleteKept)
	handle(k, routes, calls.LocalScrubCall, (*dataset).scrubForCaller)
	handle(k, routes, volumecalls.LocalRevertCall, (*dataset).revertForCaller)
	handle(k, routes, volumecalls.LocalDownloadCall, (*dataset).downloadForCaller)
	handle(k, routes, volumecalls.LocalSwapCall, (*dataset).swapForCaller)
	handle(k, routes, calls.LocalBackUpCall, (*dataset).backUpForCaller)
	handle(k, routes, calls.LocalRestoreBackupCall, (*dataset).restoreBackupForCaller)
	handle(k, routes, calls.LocalCheckBackupCall, (*dataset).checkForCaller)
	handle(k, routes, volumecalls.LocalLastBackupCall, (*dataset).backUpLastForCaller)
	handle(k, routes, setbackup.LocalOfferCall, (*dataset).offerForSet)
	handle(k, routes, setbackup.LocalTakeCall, (*dataset).takeForSet)
	handle(k, routes, setbackup.LocalSendCall, (*dataset).sendForSet)
	bind(routes, backupcalls.LocalListCall, func(r *http.Request, in backupcalls.Repository) (backupcalls.List, error) {
		return k.listBackups(r.Context(), in)
	})
	bind(routes, verification.LocalCall, k.verifyForCaller)
	bind(routes, backupcalls.LocalTryRepositoryCall, tryRepository)
	return routes
}

// handle binds a call about a {dataset} to its handler, which is called without the dataset's lock.
func handle[In, Out any](k *replicator, routes *http.ServeMux, call rpc.Call[In, Out], answer func(*dataset, context.Context, In) (Out, error)) {
	bind(routes, call, func(r *http.Request, in In) (out Out, err error) {
		d := k.find(r.PathValue("dataset"))
		if d == nil {
			return out, api.NotFound("this machine has no copy of %s", r.PathValue("dataset"))
		}
		return answer(d, r.Context(), in)
	})
}

// bind serves a call with JSON in both directions.
func bind[In, Out any](routes *http.ServeMux, call rpc.Call[In, Out], answer func(*http.Request, In) (Out, error)) {
	routes.HandleFunc(call.Method+" "+api.PathPrefix+call.Path, func(w http.ResponseWriter, r *http.Request) {
		var in In
		var out Out
		err := json.NewDecoder(r.Body).Decode(&in)
		if err == nil || errors.Is(err, io.EOF) {
			out, err = answer(r, in)
		}
		w.Header().Set("Content-Type", api.MediaJSON)
		if err != nil {
			body := api.ProblemOf(err).Body()
			w.WriteHeader(body.Status)
			_ = json.NewEncoder(w).Encode(api.Error{Error: body}) // an error means that the caller is gone
			return
		}
		_ = json.NewEncoder(w).Encode(out) // an error means that the caller is gone
	})
}

// find returns nil for a dataset that the machine knows nothing of.
func (k *replicator) find(name string) *dataset {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.datasets[name]
}

func (d *dataset) lag(context.Context, api.None) (api.VolumeLag, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	lag := api.VolumeLag{Standbys: map[registry.MachineID]time.Duration{}}
	if d.serves {
		d.needsSnapshot() // an idle dataset has no lag
	}
	for id, s := range d.standbys {
		if !s.currentAt.IsZero() {
			lag.Standbys[registry.MachineID(id)] = time.Since(s.currentAt)
		}
	}
	return lag, nil
}
