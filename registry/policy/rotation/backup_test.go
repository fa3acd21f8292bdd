package rotation

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestBackupWithTheNewKeysKnowsWhoseCertificatesHaveEnded(t *testing.T) {
	for _, c := range []struct {
		wasRotated, hasNewKeys bool
		want                   string
	}{
		{false, false, ""},
		{true, false, ""},
		{false, true, "person certificate of ada"},
		{true, true, "person certificate of ada"},
	} {
		w := newWorld(t, 1, 1)
		person := func(authority *pki.Authority) *registry.Operator {
			return &registry.Operator{Certificates: []*registry.OperatorCertificate{{
				IssuedUnixMs: 1, ExpiresUnixMs: w.now.Add(time.Hour).UnixMilli(), AuthorityKeyId: authority.ID(),
			}}}
		}
		if c.wasRotated {
			w.put(registry.RotatedKey, &registry.Rotated{AuthorityKeyId: w.old.ID()})
		}
		w.put(registry.OperatorKey("ada"), person(w.old))
		w.begin()
		w.report("m1")
		held := pki.Holding{Active: pki.Pin(w.old.Certificate), Other: pki.Pin(w.next.Certificate)}
		if c.hasNewKeys {
			held = pki.Holding{Active: held.Other, Other: held.Active}
		}
		records, err := ForBackup(w.snapshot().View, testCluster, w.authorityOf(held))
		w.check(err)
		restored := newWorld(t, 0, 0)
		var keys []string
		for rec := range records {
			keys = append(keys, rec.Key)
			restored.commit(Step{Ops: []registry.Op{{Key: rec.Key, Value: rec.Value}}})
		}
		if !slices.IsSorted(keys) {
			t.Errorf("%+v: the records are not in order: %q", c, keys)
		}
		restored.put(registry.OperatorKey("bob"), person(w.authorityOf(held)))
		if got := restored.problems(); got != c.want {
			t.Errorf("%+v: the problems are %q", c, got)
		}
	}
}
