package sessions

import (
	"bytes"
	"encoding/json"
	"io"
	"reflect"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// Permit refuses a session what the page doesn't do, whatever its role. It may read as a viewer does,
// and take the page's actions. It can't give a unit a new file, which would be root access.
func Permit(call api.Spec, r *handler.Request) error {
	switch call.Method + call.Path {
	case api.ApplyCall.Method + api.ApplyCall.Path, api.ApplySinceCall.Method + api.ApplySinceCall.Path:
		return permitBody(r, func(a api.Apply) bool {
			return len(a.Files) == 0 && !slices.ContainsFunc(a.Changes, func(c api.Change) bool { return !isAction(c) })
		})
	case api.ReleaseCall.Method + api.ReleaseCall.Path:
		return permitBody(r, func(q api.ReleaseRequest) bool { return q.BackTo != 0 && len(q.Units)+len(q.Files) == 0 })
	case api.SetMachineCall.Method + api.SetMachineCall.Path:
		return permitBody(r, func(c api.SettingsChange) bool { return len(c.Metadata)+len(c.Unset)+len(c.Reset) == 0 })
	case monitorcalls.RepairCall.Method + monitorcalls.RepairCall.Path, ingress.ConfirmCall.Method +
		ingress.ConfirmCall.Path:
		return nil // steps of a rollback
	case api.SnapshotCall.Method + api.SnapshotCall.Path:
		return refusal(r)
	}
	if !call.Allow.Has(pki.Viewer) || call.Audit != "" || call.Scope == api.EachMachine {
		return refusal(r)
	}
	return nil
}

// isAction says whether a change only starts, stops, restarts or rolls back a unit.
func isAction(c api.Change) bool {
	if c.Version != 0 { // the server takes the version's own file
		c.File, c.Replace = "", false
	}
	return c.Target != api.TargetGone && reflect.DeepEqual(c, api.Change{Name: c.Name, Target: c.Target, Restart: c.Restart,
		Existing: c.Existing, Version: c.Version, NewSecrets: c.NewSecrets, NewImages: c.NewImages})
}

// permitBody judges the body of a call, and leaves what it has judged for the handler.
func permitBody[In any](r *handler.Request, allowed func(In) bool) error {
	var in In
	if err := r.Decode(&in); err != nil {
		return err
	}
	if !allowed(in) {
		return refusal(r)
	}
	body, err := json.Marshal(in)
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return err
}

func refusal(r *handler.Request) error {
	return api.Refused("%s %s: refused to a session of the web page; use clusterctl", r.Method, r.URL.Path)
}
