package volumes

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
)

const machineA, machineB registry.MachineID = "a", "b"

// TestVolumeOffers: a volume is read by the machine that it was offered to, once, and soon.
func TestVolumeOffers(t *testing.T) {
	made := offers{made: map[string]*offer{}}
	now := time.Unix(1000, 0)
	reads := func(name string, m registry.MachineID) bool {
		return made.use(name, control.Caller{ID: pki.Identity{Name: string(m)}}, now, true, func(*offer) {}) == nil
	}
	if reads("pgdata", machineB) {
		t.Error("it was offered to nobody")
	}
	made.extend("pgdata", machineB, now)
	if reads("pgdata", machineA) || reads("wal", machineB) {
		t.Error("another machine may read it, or another volume is read")
	}
	if !reads("pgdata", machineB) || reads("pgdata", machineB) {
		t.Error("it is to be read once")
	}
	made.extend("pgdata", machineB, now)
	now = now.Add(offerLasts + time.Second)
	if reads("pgdata", machineB) {
		t.Error("the offer has ended")
	}
	if made.expire(now); len(made.made) > 0 {
		t.Error("an offer that has ended is kept")
	}
}

// countingStore sends the number of files that the receiver has.
type countingStore struct{ Store }

func (countingStore) Send(_ context.Context, _ string, read api.VolumeRead, w io.Writer) error {
	if read.Format != transferFormat {
		return fmt.Errorf("format %d is asked for", read.Format)
	}
	_, err := fmt.Fprint(w, len(read.Have))
	return err
}

func TestListOfArrivedFilesMayExceedARequest(t *testing.T) {
	const bodyMax = 64 << 10
	mux := http.NewServeMux()
	for _, call := range Routes(nil, &control.Env{Now: time.Now}, nil, &control.Remote{}, countingStore{}, nil, nil, replica.Lister{}) {
		mux.HandleFunc(call.Method+" "+api.PathPrefix+call.Path, func(w http.ResponseWriter, r *http.Request) {
			r.Body = http.MaxBytesReader(w, r.Body, bodyMax)
			if err := call.Handle(&handler.Request{Request: r, Writer: w, Caller: control.Caller{ID: pki.Identity{Name: string(machineA)}}}); err != nil {
				t.Errorf("%s: %v", call.Path, err)
			}
		})
	}
	path := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
	server.Start()
	defer server.Close()
	from, err := api.Dial("unix://"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	have := slices.Repeat([]api.VolumeFile{{Path: strings.Repeat("d", bodyMax/1024)}}, 1100)
	if err := rpc.Send(t.Context(), from, rpc.At(calls.LocalOfferVolumeCall, "mail"),
		api.VolumeOffer{To: machineA}); err != nil {
		t.Fatal(err)
	}
	// Of an earlier attempt.
	if err := rpc.Send(t.Context(), from, rpc.At(calls.LocalHaveVolumeCall, "mail"),
		api.VolumeHave{Have: have[:1]}); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	err = fetchVolume(t.Context(), from, "mail", have, bodyMax, &got)
	if err != nil || got.String() != "1100" {
		t.Errorf("the sender knows of %s files: %v", &got, err)
	}
}
