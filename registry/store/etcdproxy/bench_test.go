package etcdproxy_test

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

// BenchmarkInProcess compares calls of a member in this process with the same calls over
// gRPC and TLS on the loopback, as a member in a process of its own would take them.
func BenchmarkInProcess(b *testing.B) {
	c := newCluster(b)
	conn := dial(b, c.open(b, c.member.Connection(), nil), c.credentials(b, pki.Machine, machineA).ClientTLS(pki.Control))
	stores := []*etcd.Store{c.inside, etcd.NewStore(conn, etcd.DefaultPrefix)}
	key := registry.MachineKey(machineA)
	for name, call := range map[string]func(*etcd.Store) error{
		"write": func(s *etcd.Store) error {
			_, err := s.Commit(b.Context(), nil, []registry.Op{{Key: key, Value: make([]byte, 200)}})
			return err
		},
		"read": func(s *etcd.Store) error {
			_, err := s.Range(b.Context(), registry.Single(key))
			return err
		},
	} {
		b.Run(name, func(b *testing.B) {
			var took [2]time.Duration
			for b.Loop() {
				for i, store := range stores {
					began := time.Now()
					must(b, call(store))
					took[i] += time.Since(began)
				}
			}
			b.ReportMetric(float64(took[0].Microseconds())/float64(b.N), "µs-inside")
			b.ReportMetric(float64(took[1])/float64(took[0]), "×-by-gRPC")
		})
	}
}
