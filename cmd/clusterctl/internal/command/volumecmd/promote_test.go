package volumecmd

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

func TestPromotionWaitsForTheNewPrimary(t *testing.T) {
	onGrant := api.Volume{Name: "rows", Machine: "m1", Hostname: "m1", Replication: &api.Replication{OnGrant: true}}
	electing := api.Volume{Name: "rows", Machine: "m1", Hostname: "m1", Replication: &api.Replication{Waits: "its copies are being compared"}}
	promoted := api.Volume{Name: "rows", Machine: "m2", Hostname: "m2", Replication: &api.Replication{}}
	stalled := api.Volume{Name: "rows", Machine: "m1", Hostname: "m1", Replication: &api.Replication{}}
	if question := promoteQuestion(onGrant); !strings.HasPrefix(question, "Stop the units of rows on m1") {
		t.Errorf("it asks %q", question)
	}
	for _, tt := range []struct {
		states []api.Volume
		want   string
	}{
		{[]api.Volume{onGrant, onGrant, electing, promoted}, "Volume rows is held by m2"},
		{[]api.Volume{onGrant}, "m1 still serves rows"},
		{[]api.Volume{stalled, stalled, electing, promoted}, "Volume rows is held by m2"},
		{[]api.Volume{stalled}, "m1 still serves rows"},
	} {
		synctest.Test(t, func(t *testing.T) {
			states := tt.states
			c := newControl(t)
			answer(c, rpc.Of(api.VolumesCall), func(string, api.None) api.Volumes {
				now := states[:1]
				if len(states) > 1 {
					states = states[1:]
				}
				return api.Volumes{Volumes: now}
			})
			if err := awaitPromotion(t.Context(), c.program, c.client, tt.states[0]); err != nil {
				c.printed.WriteString(err.Error())
			}
			if got := c.printed.String(); !strings.Contains(got, tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestPromotionAsksAboutAllVolumesAndConfirmedWrites(t *testing.T) {
	for _, inSync := range []bool{false, true} {
		for _, onGrant := range []bool{false, true} {
			question := promoteQuestion(api.Volume{Name: "rows", Hostname: "m1", Replication: &api.Replication{
				Volumes: []string{"rows", "wal"}, Waits: "behind", OnGrant: onGrant, Confirms: true, Standbys: []api.Standby{{InSync: inSync}}}})
			if !strings.Contains(question, "rows, wal") || strings.Contains(question, "saw confirmed") == inSync {
				t.Errorf("with a standby in sync: %v, it asks %q", inSync, question)
			}
		}
	}
}
