package meter

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOldRequestsLeaveTheCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		m.Add(time.Second, true)
		time.Sleep(4 * time.Minute)
		m.Add(Untimed, false)
		if got := m.Read(); got.Requests != 2 || got.Errors != 1 {
			t.Errorf("after 4 minutes: %+v", got)
		}
		time.Sleep(2 * time.Minute)
		if got := m.Read(); got.Requests != 1 || got.Errors != 0 || got.Latencies != nil {
			t.Errorf("after 6 minutes: %+v", got)
		}
	})
}
