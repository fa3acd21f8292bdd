package restic

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

// A repository that counts as absent lets a new volume's units start without a warning.
func TestRevokedKeyIsNoAbsentRepository(t *testing.T) {
	needs.Program(t, "restic", "restic")
	for _, row := range []struct {
		status        int
		code, message string
		absent        bool
	}{
		{http.StatusForbidden, "InvalidAccessKeyId", "The AWS Access Key Id you provided does not exist in our records.", false},
		{http.StatusNotFound, "NoSuchBucket", "The specified bucket does not exist", true},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(row.status)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", row.code, row.message)
		}))
		defer server.Close()
		r, err := Parse([]byte("RESTIC_PASSWORD=horse\nAWS_ACCESS_KEY_ID=AKIA1\nAWS_SECRET_ACCESS_KEY=battery\nRESTIC_REPOSITORY=s3:" + server.URL + "/bucket"))
		succeeds(t, err)
		r.CacheDir = t.TempDir()
		if _, err := r.Snapshots(t.Context(), ""); err == nil || IsAbsent(err) != row.absent {
			t.Errorf("%s: absent: %t, with %v", row.code, IsAbsent(err), err)
		}
	}
}

func TestUnmountedRepositoryIsNoEmptyOne(t *testing.T) {
	needs.Program(t, "restic", "restic")
	r, err := Parse([]byte("RESTIC_PASSWORD=horse\nRESTIC_REPOSITORY=" + t.TempDir()))
	succeeds(t, err)
	r.CacheDir = t.TempDir()
	for id, want := range map[string]error{"": nil, "X": repository.ErrUnknown} {
		_, err := r.SnapshotsIfAny(t.Context(), Opening{Ask: func(_ context.Context, s repository.Sighting) (repository.Answer, error) {
			answer, _ := repository.Judge(&registry.Repository{Id: id}, s, time.Now())
			return answer, nil
		}})
		if !errors.Is(err, want) {
			t.Errorf("the cluster knows %q: got %v, want %v", id, err, want)
		}
	}
}
