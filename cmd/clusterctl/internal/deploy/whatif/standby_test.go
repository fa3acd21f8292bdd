package whatif

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

func TestWhatAStandbyWouldLack(t *testing.T) {
	behind := map[string]time.Duration{"rows": 2 * time.Second}
	idle := map[string]time.Duration{"rows": 0}
	for want, prospect := range map[string]api.Prospect{
		"its last writes, and its lag is not known": {},
		"nothing at present":                        {Lags: idle},
		"the writes of the last 2.0 s":              {Lags: behind, Confirmed: []string{"other"}},
		"no confirmed write":                        {Lags: idle, Confirmed: []string{"rows"}},
	} {
		if got := standby(api.Move{Standby: []string{"rows"}}, prospect.Lags, prospect.Confirmed); got != "; volume rows would lose "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
