package replicator

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"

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

	whole := func(d *dataset) *dataset { return d }
	handle(k, routes, calls.LocalSizesCall, whole, (*dataset).sizesForCaller)

	senderOf := func(d *dataset) *sender { return d.sender }
	handle(k, routes, calls.LocalVolumeLagCall, senderOf, (*sender).lag)

	scrubberOf := func(d *dataset) *scrubber { return d.scrubber }
	handle(k, routes, calls.LocalScrubCall, scrubberOf, (*scrubber).scrubForCaller)

	historyOf := func(d *dataset) *snapshotHistory { return d.history }
	handle(k, routes, calls.LocalSnapshotsCall, historyOf, (*snapshotHistory).listHistory)
	handle(k, routes, calls.LocalTakeSnapshotCall, historyOf, (*snapshotHistory).takeForCaller)
	handle(k, routes, calls.LocalDeleteSnapshotCall, historyOf, (*snapshotHistory).deleteForCaller)
	handle(k, routes, calls.LocalDeleteKeptCall, historyOf, (*snapshotHistory).deleteKept)

	restoresOf := func(d *dataset) *restorer { return d.restores }
	handle(k, routes, calls.LocalRestoreCall, restoresOf, (*restorer).restoreForCaller)
	handle(k, routes, volumecalls.LocalRevertCall, restoresOf, (*restorer).revertForCaller)

	downloadsOf := func(d *dataset) *downloader { return d.downloads }
	handle(k, routes, volumecalls.LocalDownloadCall, downloadsOf, (*downloader).downloadForCaller)
	handle(k, routes, volumecalls.LocalSwapCall, downloadsOf, (*downloader).swapForCaller)
	handle(k, routes, calls.LocalRestoreBackupCall, downloadsOf, (*downloader).restoreBackupForCaller)

	backupsOf := func(d *dataset) *backups { return d.backups }
	handle(k, routes, calls.LocalBackUpCall, backupsOf, (*backups).backUpForCaller)

	setBackupsOf := func(d *dataset) *setBackups { return d.setBackups }
	handle(k, routes, setbackup.LocalOfferCall, setBackupsOf, (*setBackups).offerForSet)
	handle(k, routes, setbackup.LocalTakeCall, setBackupsOf, (*setBackups).takeForSet)
	handle(k, routes, setbackup.LocalSendCall, setBackupsOf, (*setBackups).sendForSet)

	lastBackupsOf := func(d *dataset) *lastBackups { return d.lastBackups }
	handle(k, routes, volumecalls.LocalLastBackupCall, lastBackupsOf, (*lastBackups).backUpLastForCaller)

	backupCheckerOf := func(d *dataset) *backupChecker { return d.backupChecker }
	handle(k, routes, calls.LocalCheckBackupCall, backupCheckerOf, (*backupChecker).checkForCaller)

	bind(routes, backupcalls.LocalListCall, func(r *http.Request, in backupcalls.Repository) (backupcalls.List, error) {
		return k.listBackups(r.Context(), in)
	})
	bind(routes, verification.LocalCall, k.verifyForCaller)
	bind(routes, backupcalls.LocalTryRepositoryCall, tryRepository)
	return routes
}

// handle binds a call about a {dataset} to a method of one of its parts, which is called without the
// dataset's lock.
func handle[Part, In, Out any](
	k *replicator, routes *http.ServeMux, call rpc.Call[In, Out],
	partOf func(*dataset) Part, answer func(Part, context.Context, In) (Out, error),
) {
	bind(routes, call, func(r *http.Request, in In) (out Out, err error) {
		d := k.find(r.PathValue("dataset"))
		if d == nil {
			return out, api.NotFound("this machine has no copy of %s", r.PathValue("dataset"))
		}
		return answer(partOf(d), r.Context(), in)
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
