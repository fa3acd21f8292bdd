package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/status/overview"
)

func TestWhatIfCountsAllVolumesWhileTheirPrimaryIsSilent(t *testing.T) {
	volumes := []api.Volume{{Name: "copied", Machine: "m1", Replication: &api.Replication{Standbys: []api.Standby{{InSync: true}}}}}
	for i := range rowsMax + 1 {
		volumes = append(volumes, api.Volume{Name: fmt.Sprint("plain", i), Machine: "m1"})
	}
	client := dialFake(t, func(w http.ResponseWriter, r *http.Request) {
		switch out := json.NewEncoder(w); {
		case strings.HasSuffix(r.URL.Path, "/machines"):
			_ = out.Encode(api.Machines{Machines: []api.Machine{{ID: "m1"}}})
		case strings.HasSuffix(r.URL.Path, "/volumes"):
			_ = out.Encode(api.Volumes{Volumes: volumes})
		case strings.HasSuffix(r.URL.Path, machinecalls.SurvivalCall.Path):
			_ = out.Encode(machinecalls.SurvivalReport{Losses: []machinecalls.Loss{{}}})
		case strings.Contains(r.URL.Path, "/copied/"):
			<-r.Context().Done()
		default:
			_ = out.Encode(api.None{})
		}
	})
	ctx, end := context.WithCancel(t.Context())
	v := &visit{Request: httptest.NewRequestWithContext(ctx, "GET", "/what-if?lose=m1", nil), client: client}
	defer v.tasks.Wait()
	defer end()
	p, err := openWhatIf(v)()
	if err != nil {
		t.Fatal(err)
	}
	if html, want := p.render(overview.Caller{}).HTML, fmt.Sprintf(">%d</b>volumes have no copy", rowsMax+1); !strings.Contains(html, want) {
		t.Errorf("the view lacks %q: %.1200s", want, html)
	}
}
