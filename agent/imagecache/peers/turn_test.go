package peers

import (
	"errors"
	"io"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/neighbour"
)

func TestPullsOfOneImageTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, _ := giver(t, nil)
		layer := image.DigestOf([]byte("missing"))
		x.pulls = map[string]*pull{"web": {}, "worker": {}, "db": {}}
		asks := func(id, content string, wantsWait bool) {
			t.Helper()
			err := x.awaitTurn(t.Context(), x.pulls[id], image.DigestOf([]byte(content)), []image.Digest{layer})
			if _, waits := errors.AsType[waiting](err); waits != wantsWait {
				t.Fatalf("%s gets %v", id, err)
			}
		}
		asks("web", "app", false)
		asks("worker", "app", true)
		asks("db", "other", false)
		x.passParcel(t.Context(), httptest.NewRecorder(), neighbour.Request{Pull: "web"}, image.Reference{}) // its parcel was bad
		asks("worker", "app", false)
		asks("web", "app", true)
		delete(x.pulls, "worker")
		asks("web", "app", false)
		layer = image.DigestOf(nil) // it is here
		asks("db", "app", false)
	})
}

func TestSuspendedPullLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, _ := giver(t, nil)
		x.pulls = map[string]*pull{"shell": {}, "web": {}, "worker": {}}
		waits := func(id string) bool {
			return x.awaitTurn(t.Context(), x.pulls[id], image.DigestOf([]byte("app")), []image.Digest{image.DigestOf([]byte("missing"))}) != nil
		}
		waits("shell")
		for began := time.Now(); time.Since(began) < 3*stallMax; {
			_, _ = counter{io.Discard, &x.pulls["shell"].received}.Write([]byte("a"))
			if !waits("web") {
				t.Fatal("a slow pull loses its turn")
			}
		}
		for began := time.Now(); waits("web"); {
			if time.Since(began) > stallMax {
				t.Fatal("a pull that receives nothing keeps its turn")
			}
		}
		if !waits("worker") {
			t.Error("two pulls have taken the turn over")
		}
	})
}
