package replicator

import (
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
)

func (s *setRig) backUpLast(volume string, secret []byte, ifChanged bool) error {
	order := volumecalls.LastBackupOrder{
		Attempt: rand.Text(), IfChanged: ifChanged, Mark: setbackup.Mark{Instant: time.Now(), Volumes: []string{volume}},
		Repositories: map[string]volumecalls.LastBackupRepository{volume: {Secret: "far", Value: secret}},
	}
	primary := api.Within("holder", s.primary(volume).replicator.callRoutes())
	_, err := rpc.Do(s.Context(), primary, rpc.At(volumecalls.LocalLastBackupCall, volume), order)
	return err
}

func TestLastBackupNeedsNoUnit(t *testing.T) {
	withSet(t, func(s *setRig) {
		s.begin()
		secret, err := os.ReadFile(s.dir + "/backup")
		must(s.T, err)
		must(s.T, os.Remove(s.dir+"/backup"))
		s.c.inUse = false
		s.orders["html"].Backup = nil
		s.tell()
		fails := func(err error, words string) {
			s.Helper()
			if !strings.Contains(fmt.Sprint(err), words) {
				s.Errorf("got %v, want %q", err, words)
			}
		}

		s.c.write("html", "last")
		fails(s.backUpLast("html", nil, true), "the secret far is not set")
		must(s.T, os.WriteFile(s.dir+"/refuse-html", nil, 0o600))
		fails(s.backUpLast("html", secret, true), "refused")
		must(s.T, os.Remove(s.dir+"/refuse-html"))
		must(s.T, s.backUpLast("html", secret, true))
		s.wantAfter(time.Second, "[html=last] of 1")

		must(s.T, s.backUpLast("html", secret, true))
		s.wantAfter(time.Second)
		s.c.write("html", "very-last")
		must(s.T, s.backUpLast("html", secret, true))
		s.wantAfter(time.Second, "[html=very-last] of 1")
	})
}
