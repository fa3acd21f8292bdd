package update

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
)

func TestGuardsAreUnconfirmedIfTheClusterFailsAfterTheChange(t *testing.T) {
	for tightens, want := range map[bool]int{true: api.ExitUnconfirmed, false: 0} {
		var isChanged atomic.Bool
		client := api.Within("control", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", api.MediaJSON)
			switch {
			case isChanged.Load():
				w.WriteHeader(http.StatusInternalServerError)
			default:
				isChanged.Store(true)
				_ = json.NewEncoder(w).Encode(api.Applied{Tightens: tightens})
			}
		}))
		defer client.Close()
		u := Update{Program: cli.NewWithClient(client, nil, io.Discard), Client: client, Verb: "submit"}
		u.Accepted = func(api.Applied) []deploy.Goal { return nil }
		if err := u.Send(t.Context(), api.Apply{Changes: []api.Change{{Name: "web.service"}}}); err != nil {
			t.Fatal(err)
		}
		if got := cli.ExitCode(u.Program.LateFailure); got != want {
			t.Errorf("tightens %v: exit %d, want %d", tightens, got, want)
		}
	}
}

func TestOutcomeIsFailedIfASiteIsOnlyWarnedOf(t *testing.T) {
	site := ingress.Site{Name: "shop.test", Outage: ingress.Outage{Unit: "web.service"}}
	site.Outage.Cause = ingress.CauseRefused
	client := api.Within("control", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", api.MediaJSON)
		_ = json.NewEncoder(w).Encode(ingress.Problems{Sites: []ingress.Site{site}}) // the other calls ignore it
	}))
	defer client.Close()
	var printed strings.Builder
	p := cli.NewWithClient(client, nil, io.Discard)
	p.Stdout = &printed
	p.BeginReport()
	unitreport.PlanOf(p).Units = []unitreport.Step{{Unit: "web.service", Action: unitreport.Change}}
	u := Update{Program: p, Client: client, Verb: "edit", warnsOfSites: true, Routed: []unit.Name{"web.service"}}
	u.Wait = &await.Flags{Timeout: time.Nanosecond}
	u.Accepted = func(api.Applied) []deploy.Goal { return nil }
	err := u.Send(t.Context(), api.Apply{Changes: []api.Change{{Name: "web.service"}}})
	if err := p.EndReport(&cobra.Command{}, err); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"exit": 0`, `"state": "failed"`, `"reason": "edit: the units run, but shop.test`} {
		if !strings.Contains(printed.String(), want) {
			t.Errorf("the report lacks %s:\n%s", want, &printed)
		}
	}
}
