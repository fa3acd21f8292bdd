package await

import (
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

func TestEveryRollbackHasAUnitAndACause(t *testing.T) {
	const byHand = "ann applied the value of revision 1 again"
	ofDatabase := api.RolloutFailure{Unit: "db.service", Cause: "it ended"}
	for _, tt := range []struct {
		back api.Rollout
		want api.RolloutFailure
	}{
		{api.Rollout{Failed: "db.service: it ended", Failure: ofDatabase}, ofDatabase},
		{api.Rollout{Failed: byHand}, api.RolloutFailure{Unit: "web.service", Cause: byHand}},
	} {
		if got := failureOf(deploy.Goal{Name: "web.service", Back: &tt.back}); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.back.Failed, got, tt.want)
		}
	}
}
