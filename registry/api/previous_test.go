package api

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// unnumberedServer answers like a release that sends no HeaderRelease and has only these paths.
// It counts the requests that could change something.
func unnumberedServer(changes *int, paths ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fail := func(status int, message string) {
			w.WriteHeader(status)
			_ = json.NewEncoder(w).Encode(Error{Error: (&Problem{Exit: ExitFailed, Message: message}).Body()})
		}
		switch {
		case !slices.Contains(paths, strings.TrimPrefix(r.URL.Path, PathPrefix)):
			fail(http.StatusNotFound, r.URL.Path+NoSuchPath)
		case r.Method == http.MethodOptions:
			fail(http.StatusMethodNotAllowed, "this path takes POST")
		case r.Method != http.MethodGet:
			*changes++
			fallthrough
		default:
			_, _ = w.Write([]byte("{}"))
		}
	})
}

func TestClientChangesNothingBeforeThePreviousRelease(t *testing.T) {
	common := []string{VersionCall.Path, CreateTokenCall.Path}
	for _, tt := range []struct {
		release     string
		paths       []string
		wantChanges int
	}{
		{"0.5", append(slices.Clone(common), pathOfPrevious), 1},
		{"0.4", common, 0},
	} {
		changes := 0
		client, err := Dial("unix:///unused", nil)
		if err != nil {
			t.Fatal(err)
		}
		client.endpoints[0].http.Transport = within{unnumberedServer(&changes, tt.paths...)}
		if _, err := client.Version(t.Context()); err != nil {
			t.Errorf("%s: reading: %v", tt.release, err)
		}
		_, err = client.CreateToken(t.Context(), TokenRequest{})
		isRefused := IDOf(err) == OlderClusterd && strings.Contains(err.Error(), WayForward)
		if changes != tt.wantChanges || isRefused != (tt.wantChanges == 0) {
			t.Errorf("%s: %d changes, and the error %v", tt.release, changes, err)
		}
	}
}
