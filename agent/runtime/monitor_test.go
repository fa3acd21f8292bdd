package runtime

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/thread"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func slackOf(t *testing.T, id string) string {
	t.Helper()
	text, err := os.ReadFile("/proc/" + id + "/timerslack_ns")
	if err != nil {
		t.Error(err)
	}
	return strings.TrimSpace(string(text))
}

func TestSlowMonitorLeavesTheCallerItsSlack(t *testing.T) {
	needs.Root(t)
	_ = thread.Run(func() error { // it reports through t
		id := strconv.Itoa(unix.Gettid())
		before := slackOf(t, id)
		SlowMonitor()
		if got := slackOf(t, id); got != before {
			t.Errorf("the caller has the slack %s, want %s", got, before)
		}
		if got := slackOf(t, secondThread()); got != "1000000" {
			t.Errorf("the monitor has the slack %s, want 1000000", got)
		}
		return nil
	})
}
