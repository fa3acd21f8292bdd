package volumecmd

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// control is a control machine that knows only the calls that a test gives it.
type control struct {
	mux     *http.ServeMux
	client  *api.Client
	program *cli.Program
	printed strings.Builder
}

func newControl(t *testing.T) *control {
	c := &control{mux: http.NewServeMux()}
	c.client = api.Within("control", c.mux)
	c.program = cli.NewWithClient(c.client, nil, &c.printed)
	t.Cleanup(func() { c.client.Close() })
	return c
}

// answer serves a call. It passes on the volume in the call's path.
func answer[In, Out any](c *control, call rpc.Call[In, Out], f func(volume string, in In) Out) {
	c.mux.HandleFunc(call.Method+" /clusterd/v1"+call.Path, func(w http.ResponseWriter, r *http.Request) {
		var in In
		if r.Body != nil {
			_ = json.NewDecoder(r.Body).Decode(&in)
		}
		w.Header().Set("Content-Type", api.MediaJSON)
		_ = json.NewEncoder(w).Encode(f(r.PathValue("volume"), in))
	})
}

// has lists the volumes as they are at each call.
func (c *control) has(volumes []api.Volume) {
	answer(c, rpc.Of(api.VolumesCall), func(string, api.None) api.Volumes { return api.Volumes{Volumes: volumes} })
	answer(c, rpc.Of(api.PlanVolumeRestoreCall), func(string, api.VolumeRestore) api.VolumePlan {
		return api.VolumePlan{}
	})
}
