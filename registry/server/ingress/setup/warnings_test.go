package setup

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
)

// warningsOf describes an ingress in a cluster that has only these records.
func warningsOf(t *testing.T, r *registry.Ingress, records ...registry.Op) string {
	store := mem.New(mem.Options{})
	records = append(records, registry.Op{Key: registry.IngressKey, Value: registry.Encode(r)})
	_, err := store.Commit(t.Context(), nil, records)
	mirror := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	go mirror.Run(t.Context())
	if err := errors.Join(err, mirror.Fresh(t.Context())); err != nil {
		t.Fatal(err)
	}
	p := status.New(mirror.View(), nil, status.Health{}, time.Now())
	return strings.Join(describe(p, r).Warnings, "\n")
}

func TestLocalPortsWarnOfAnUntrustedWebServer(t *testing.T) {
	r := &registry.Ingress{LocalPorts: []uint32{7080, 7443}}
	if got := warningsOf(t, r); !strings.Contains(got, "not trusted") {
		t.Errorf("without a trusted proxy: got %q", got)
	}
	r.TrustedProxies = []string{"127.0.0.1/32"}
	if got := warningsOf(t, r); got != "" {
		t.Errorf("with 127.0.0.1: got %q", got)
	}
}

func TestTrustedProxyWarnsOfNetworksOutsideTheDefaultRange(t *testing.T) {
	r := &registry.Ingress{TrustedProxies: []string{"172.16.0.0/12"}}
	if got := warningsOf(t, r); got != "" {
		t.Errorf("without a network: got %q", got)
	}
	network := &registry.Network{Range: "172.24.0.0/14", Blocks: []string{"172.25.8.0/21"}}
	record := registry.Op{Key: registry.NetworkKey("shop.network"), Value: registry.Encode(network)}
	if got := warningsOf(t, r, record); !strings.Contains(got, "172.24.0.0/14") {
		t.Errorf("with one: got %q", got)
	}
}
