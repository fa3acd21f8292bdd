package overlayd

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/network/overlay"
	views "github.com/clusterd/clusterd/registry/network/overlay"
)

func TestAPeerIsStartingOnlyWhileItIsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s starts
		for i, step := range []struct{ peers, want string }{
			{"a", "a"}, {"a", "a"}, {"a", ""}, {"ab", "b"}, {"b", "b"}, {"ab", "a"},
		} {
			var state overlay.State
			for _, key := range step.peers {
				state.Peers = append(state.Peers, views.Peer{Key: string(key)})
			}
			s.note([]overlay.State{state, state})
			if got := strings.Join(s.recent(), ""); got != step.want {
				t.Errorf("step %d: got %q, want %q", i, got, step.want)
			}
			time.Sleep(startMax)
		}
	})
}
