package appcalls

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func FuzzParsePort(f *testing.F) {
	for _, text := range []string{"80", "9000-9010/udp", "65535/tcp", "0", "2-1", "80/", "-", "65536"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := ParsePort(text)
		if err != nil {
			return
		}
		if again, err := ParsePort(p.String()); err != nil || again != p || p.Number == 0 || p.Last < p.Number {
			t.Fatalf("%q is %v, and then %v, %v", text, p, again, err)
		}
	})
}

// The ranges lie at the end of the numbers, where an overflow would show.
func TestPortsAreSetsOfNumbers(t *testing.T) {
	const first = 65520
	protocols := []string{"tcp", "udp"}
	has := func(ps Ports, p unit.Port) bool { return (&registry.Grant{Ports: ps.Records()}).Covers(p) }
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		some := func() (ps Ports) {
			for range r.IntN(5) {
				a, b := uint16(first+r.IntN(16)), uint16(first+r.IntN(16))
				ps = append(ps, unit.Port{Protocol: protocols[r.IntN(2)], Number: min(a, b), Last: max(a, b)})
			}
			return ps
		}
		a, b := some(), some()
		for i := range 32 {
			p := unit.Port{Protocol: protocols[i/16], Number: uint16(first + i%16)}
			inA, inB := has(a, p), has(b, p)
			if has(a.With(b), p) != (inA || inB) || has(a.Without(b), p) != (inA && !inB) || has(a.Shared(b), p) != (inA && inB) {
				t.Fatalf("seed %d: %v and %v, at %v: with %v, without %v, shared %v", seed, a, b, p, a.With(b), a.Without(b), a.Shared(b))
			}
		}
		if !slices.Equal(a.With(b), b.Without(a).With(a)) {
			t.Fatalf("seed %d: the same ports are written in two ways: %v, %v", seed, a.With(b), b.Without(a).With(a))
		}
	}
}
