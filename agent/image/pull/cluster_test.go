package pull

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/neighbour"
)

func TestRefusalNamesTheClustersLogin(t *testing.T) {
	f := newFixture(t)
	f.answer = func(w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
		return true
	}
	for _, help := range []neighbour.Help{{}, {Pull: "1"}, {Login: "ci:wrong"}, {Login: "ci:wrong", Neighbours: true}} {
		p := f.puller(image.Platform{})
		p.cfg.Socket = filepath.Join(t.TempDir(), "s")
		l, err := net.Listen("unix", p.cfg.Socket)
		must(t, err)
		go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(help) }))
		_, _, err = p.Pull(t.Context(), f.host()+"/app:1")
		l.Close()
		want := "log in: clusterctl image login "
		if help == (neighbour.Help{}) {
			want = "log in: nsrun login "
		}
		if !errors.Is(err, ErrUnauthorized) || !strings.Contains(err.Error(), want+f.host()) {
			t.Errorf("with %+v: %v", help, err)
		}
	}
}
