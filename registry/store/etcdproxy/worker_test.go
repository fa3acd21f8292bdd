package etcdproxy_test

import (
	"errors"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

// The registry has never seen this worker, as after a restore from an earlier backup.
func TestWorkerRegistersOnlyAsAWorker(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	certificate, key, err := c.authority.NewCertificate(pki.Identity{Cluster: "test", Role: pki.Machine, Name: string(machineA), Worker: true}, []string{"192.0.2.1", "w1"}, time.Now())
	must(t, err)
	credentials, err := pki.NewCredentials(c.authority.CertificatePEM(), certificate, key)
	must(t, err)
	store := etcd.NewStore(dial(t, c.open(t, c.member.Connection(), nil), credentials.ClientTLS()), etcd.DefaultPrefix)
	worker := map[string]string{registry.FactWorker: "yes"}
	for _, row := range []struct {
		name   string
		record []byte
		want   error
	}{
		{"without the fact", registry.Encode(&registry.Machine{Hostname: "w1"}), registry.ErrRefused},
		{"as a candidate", registry.Encode(&registry.Machine{Hostname: "w1", Facts: worker, EtcdPeer: "192.0.2.1:7423"}), registry.ErrRefused},
		{"with a gate", registry.Encode(&registry.Machine{Hostname: "w1", Facts: worker, Gate: "192.0.2.1:7422"}), registry.ErrRefused},
		{"unreadable", []byte("x"), registry.ErrRefused},
		{"under another name", registry.Encode(&registry.Machine{Hostname: "db1", Facts: worker}), registry.ErrRefused},
		{"without a name", registry.Encode(&registry.Machine{Facts: worker}), registry.ErrRefused},
		{"with metadata", registry.Encode(&registry.Machine{Hostname: "w1", Facts: worker, Metadata: map[string]string{"role": "db"}}), registry.ErrRefused},
		{"with another name in its metadata", registry.Encode(&registry.Machine{Hostname: "w1", Facts: worker, Metadata: map[string]string{"hostname": "db1"}}), registry.ErrRefused},
		{"with its name in its metadata", registry.Encode(&registry.Machine{Hostname: "w1", Facts: worker, Metadata: map[string]string{"hostname": "w1"}}), nil},
		{"as a worker", registry.Encode(&registry.Machine{Hostname: "w1", Facts: worker}), nil},
	} {
		if _, err := store.Commit(t.Context(), nil, []registry.Op{{Key: registry.MachineKey(machineA), Value: row.record}}); !errors.Is(err, row.want) {
			t.Errorf("%s: got %v, want %v", row.name, err, row.want)
		}
	}
}
