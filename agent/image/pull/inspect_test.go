package pull

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/clusterd/clusterd/agent/image"
)

func TestInspectNamesArchitecturesAndFetchesManifestsOnce(t *testing.T) {
	f := newFixture(t)
	f.push("library/app:single", makeImage(t, "arm64", "single"))
	var index v1.ImageIndex = empty.Index
	for _, added := range []string{"arm64", "amd64"} {
		listed := v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: added}}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: makeImage(t, added, "x"), Descriptor: listed})
		ref, err := name.ParseReference(f.host() + "/library/app:with-" + added)
		must(t, err)
		must(t, remote.WriteIndex(ref, index, f.options()...))
	}
	for _, row := range []struct {
		tag, want string
		manifests int
	}{
		{"single", "[arm64] false", 1},
		{"single", "[arm64] false", 0},
		{"with-arm64", "[arm64] true", 2},
		{"with-amd64", "[amd64 arm64] false", 2},
		{"with-amd64", "[amd64 arm64] false", 0},
	} {
		p := f.puller(image.Platform{OS: "linux", Architecture: "amd64"})
		found, err := p.Inspect(t.Context(), "app:"+row.tag, "")
		must(t, err)
		manifests := strings.Count(f.requests(), "GET /v2/library/app/manifests/")
		if got := fmt.Sprint(found.Architectures, found.Foreign); got != row.want || manifests != row.manifests {
			t.Errorf("%+v: got %s with %d manifests", row, got, manifests)
		}
	}
}

func TestTimeoutHasTheLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		err := withRetries(ctx, func() error { return &transport.Error{StatusCode: http.StatusBadGateway} })
		if got := whyEnded(ctx, err).Error(); !strings.Contains(got, "Bad Gateway") {
			t.Error(got)
		}
	})
}
