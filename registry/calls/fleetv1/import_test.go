package fleetv1

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry/api"
)

func fetchFrom(t *testing.T, answer string) ([]Unit, error) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(answer)) }))
	defer server.Close()
	return Fetch(t.Context(), server.URL)
}

// A fleet without units is valid, also after it was written to a file.
func TestFleetWithoutUnits(t *testing.T) {
	units, err := fetchFrom(t, "{}")
	if err != nil || len(units) != 0 {
		t.Fatalf("%v, %v", units, err)
	}
	saved, err := json.Marshal(UnitPage{Units: units})
	if err != nil {
		t.Fatal(err)
	}
	if read, err := ReadUnits(strings.NewReader(string(saved))); err != nil || len(read.Units) != 0 {
		t.Errorf("read from %s: %v, %v", saved, units, err)
	}
	for _, other := range []string{"", "{}", "[]"} {
		if _, err := ReadUnits(strings.NewReader(other)); api.ExitCode(err) != api.ExitUsage {
			t.Errorf("%q: %v", other, err)
		}
	}
}

func TestPagesWithoutEnd(t *testing.T) {
	_, err := fetchFrom(t, `{"units": [{"name": "a.service"}], "nextPageToken": "same"}`)
	if api.ExitCode(err) != api.ExitFailed || !golden.Matches(t, err, "same-page-again") {
		t.Errorf("%v", err)
	}
}
