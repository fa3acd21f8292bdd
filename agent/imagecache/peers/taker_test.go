package peers

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/neighbour"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func TestAPullWithoutAnotherWayAsksAgainForSources(t *testing.T) {
	for timeouts, want := range map[int]string{2: "machine m2", 1000: "no control machine names sources"} {
		synctest.Test(t, func(t *testing.T) {
			x := &Exchange{pulls: map[string]*pull{"p": {}}}
			x.Sources = func(ctx context.Context, _ api.ImageName) (api.ImageSources, error) {
				if timeouts--; timeouts >= 0 {
					<-ctx.Done()
					return api.ImageSources{}, ctx.Err()
				}
				return api.ImageSources{Others: []api.ImageSource{{Hostname: "m2"}}}, nil
			}
			x.Peer = func(registry.MachineID, string) (*api.Client, error) { return nil, io.ErrClosedPipe }
			x.askForSources(t.Context(), x.pulls["p"])
			response := &httptest.ResponseRecorder{Code: http.StatusAccepted}
			for began := time.Now(); response.Code == http.StatusAccepted && time.Since(began) < 2*sourcesMax; {
				response = httptest.NewRecorder()
				x.passParcel(t.Context(), response, neighbour.Request{Pull: "p", Others: true}, image.Reference{})
			}
			if got := response.Body.String(); !strings.HasPrefix(got, want) {
				t.Errorf("the pull ends with %q, want %q", got, want)
			}
		})
	}
}

func TestASourceThatTricklesIsGivenUp(t *testing.T) {
	for bytesPerSecond, wantWhole := range map[int]bool{100: false, stallBytes / 10: true} {
		synctest.Test(t, func(t *testing.T) {
			const seconds = 60
			from, source := io.Pipe()
			var got bytes.Buffer
			go copyWatched(&got, from, time.AfterFunc(answerMax, func() { from.Close() }))
			for range seconds {
				time.Sleep(time.Second)
				_, _ = source.Write(make([]byte, bytesPerSecond))
			}
			source.Close()
			synctest.Wait()
			if whole := got.Len() == seconds*bytesPerSecond; whole != wantWhole {
				t.Errorf("at %d bytes a second, %d bytes were taken", bytesPerSecond, got.Len())
			}
		})
	}
}
