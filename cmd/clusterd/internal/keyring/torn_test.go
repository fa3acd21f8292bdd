package keyring

import (
	"testing"

	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/pki"
)

// On a disk that fills, SetRing can fail when the ring's file has the new keys already.
func TestKeysThatWereOnlyWrittenArePutIntoUse(t *testing.T) {
	for _, phase := range []string{"first", "second"} {
		b := newBench(t)
		written := pki.Ring{Active: b.ring.Other, Other: b.ring.Active}
		if phase == "first" {
			written = b.ring
			check(t, b.Certificates.SetRing(pki.Ring{Active: b.ring.Active}))
		}
		check(t, b.Certificates.Self.PKI.WriteRing(written))
		b.order = accesscalls.RotationOrder{Rotation: 1, Active: written.Active.Pin(), Other: written.Other.Pin()}
		_, err := b.follow(t.Context())
		check(t, err)
		if b.order.IsMet(b.reported) || !b.order.IsMet(b.used) {
			t.Errorf("%s phase: the machine reports %+v, and has put %+v into use", phase, b.reported, b.used)
		}
		_, err = b.follow(t.Context())
		check(t, err)
		if !b.order.IsMet(b.reported) {
			t.Errorf("%s phase: afterwards the machine reports %+v", phase, b.reported)
		}
	}
}
