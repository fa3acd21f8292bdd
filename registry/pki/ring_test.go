package pki

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// twoGenerations returns a machine's directory with the first of two sets of keys.
func twoGenerations(t *testing.T) (dir Dir, old, next KeySet) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, err := NewKey()
	check(err)
	keyPEM, err := EncodeKey(key)
	check(err)
	generation := func() KeySet {
		ca, err := NewAuthority("c1", "cluster", time.Now())
		check(err)
		cert, err := ca.Issue(key.Public(), Identity{Cluster: "c1", Role: Control, Name: "m1"}, nil, time.Now())
		check(err)
		caKey, err := ca.KeyPEM()
		check(err)
		return KeySet{CA: ca.CertificatePEM(), CAKey: caKey, PeerCA: ca.CertificatePEM(), PeerCAKey: caKey,
			GossipKey: NewGossipKey(), Certificate: EncodeCertificate(cert)}
	}
	dir = Dir{Path: t.TempDir()}
	old = generation()
	check(dir.Write(MachineKey, keyPEM))
	check(dir.WriteRing(Ring{Active: old}))
	return dir, old, generation()
}

func TestRingOutlastsAPowerCutBetweenAnyTwoFiles(t *testing.T) {
	names := slices.Sorted(maps.Keys(new(KeySet).files()))
	for written := range 1 << len(names) {
		dir, old, next := twoGenerations(t)
		swapped := Ring{Active: next, Other: old}
		err := dir.writeRingFile(ringFile{Incoming: &next, Other: old, Trust: swapped.TrustPEM()})
		for i, name := range names {
			if written&(1<<i) != 0 {
				err = errors.Join(err, dir.Write(name, *next.files()[name]))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		own, err := dir.Machine()
		if err != nil {
			t.Fatalf("files %06b: another process can't connect: %v", written, err)
		}
		for _, set := range []KeySet{old, next} {
			if cert, _ := ParseCertificate(set.Certificate); !own.Trusts(cert) {
				t.Errorf("files %06b: one generation is not trusted", written)
			}
		}
		if err := dir.Recover(); err != nil {
			t.Fatal(err)
		}
		authority, err := dir.Authority()
		if err != nil || Pin(authority.Certificate) != next.Pin() || Pin(authority.Other.Certificate) != old.Pin() {
			t.Errorf("files %06b: the next start has the wrong authorities: %v", written, err)
		}
	}
}

func TestDroppedKeysAreGone(t *testing.T) {
	dir, old, next := twoGenerations(t)
	for _, ring := range []Ring{{Active: old, Other: next}, {Active: next, Other: old}, {Active: next}} {
		if err := dir.WriteRing(ring); err != nil {
			t.Fatal(err)
		}
		if read, err := dir.Ring(); err != nil || read.Holding() != ring.Holding() {
			t.Errorf("wrote %+v, read %+v: %v", ring.Holding(), read.Holding(), err)
		}
	}
	own, err := dir.Machine()
	if err != nil {
		t.Fatal(err)
	}
	cert, _ := ParseCertificate(old.Certificate)
	if _, err := own.Verify(cert); !errors.Is(err, ErrReplaced) || !errors.Is(err, ErrForeign) {
		t.Errorf("a certificate of the old authority: %v", err)
	}
	if dir.Has(RingFile) {
		t.Errorf("%s stays", RingFile)
	}
}

func TestDemotionDeletesBothGenerations(t *testing.T) {
	dir, old, next := twoGenerations(t)
	if err := errors.Join(dir.WriteRing(Ring{Active: old, Other: next}), dir.DropOtherKeys()); err != nil {
		t.Fatal(err)
	}
	ring, err := dir.Ring()
	hasKeys := ring.Other.HasKeys() || len(ring.Other.PeerCAKey) > 0
	if err != nil || hasKeys || ring.Other.Pin() != next.Pin() {
		t.Errorf("the other set is %+v: %v", ring.Holding(), err)
	}
}

func TestRecoverLeavesNoKeyInATemporaryFile(t *testing.T) {
	dir, old, _ := twoGenerations(t)
	for _, name := range []string{".ca.key.2741903386", ".7.new", "." + RingFile + ".15", ".ca.key.saved"} {
		if err := os.WriteFile(dir.File(name), old.CAKey, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := dir.Recover(); err != nil {
		t.Fatal(err)
	}
	hidden, _ := filepath.Glob(dir.File(".*"))
	if want := []string{dir.File(".ca.key.saved")}; !slices.Equal(hidden, want) {
		t.Errorf("the hidden files are %q, want only the operator's own: %q", hidden, want)
	}
	if _, err := dir.Authority(); err != nil {
		t.Error(err)
	}
}
