package restic

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/clusterd/clusterd/functional/needs"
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
