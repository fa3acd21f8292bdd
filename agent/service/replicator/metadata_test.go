package replicator

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

type spoiler func(m *rigMachine, name string)

// withSpoiled runs a test for each kind of damage to one of the replicator's own files.
func withSpoiled(t *testing.T, test func(*rig, spoiler)) {
	for kind, change := range map[string]func([]byte) []byte{
		"missing":  func([]byte) []byte { return nil },
		"empty":    func([]byte) []byte { return []byte{} },
		"zeroed":   func(b []byte) []byte { return make([]byte, len(b)) },
		"cut":      func(b []byte) []byte { return b[:len(b)-1] },
		"with BOM": func(b []byte) []byte { return append([]byte("\ufeff"), b...) },
	} {
		spoil := func(m *rigMachine, name string) {
			path := m.Store.Path("pool", "data", name)
			text, err := os.ReadFile(path)
			must(m.rig.T, err)
			must(m.rig.T, os.Remove(path))
			if text = change(text); text != nil {
				must(m.rig.T, m.Write(path, string(text), true))
			}
			m.Sync()
		}
		t.Run(kind, func(t *testing.T) { withRig(t, func(r *rig) { test(r, spoil) }) })
	}
}

func (m *rigMachine) keepsAside(text string) bool {
	return slices.ContainsFunc(m.report("data").Kept, func(path string) bool {
		got, _ := os.ReadFile(filepath.Join(path, "data", "file"))
		return string(got) == text
	})
}

func TestPrimaryServesWithSpoiledMetadata(t *testing.T) {
	for _, name := range []string{stateFile, "ledger", "live/" + lineFile} {
		t.Run(name, func(t *testing.T) {
			withSpoiled(t, func(r *rig, spoil spoiler) {
				r.replicate("zero")
				r.elect(r.b)
				r.b.takeManual("one")
				r.a.getsSnapshots("one")
				r.b.write("data", "two")
				r.b.PowerCut()
				spoil(r.b, name)
				r.b.start()
				r.until("its last write is replicated", func() bool { return r.b.serves("data") && r.a.newest("data", "data") == "two" })
				r.a.keepsSnapshots("one")
				r.b.keepsSnapshots("one")
			})
		})
	}
}

func TestFormerPrimaryKeepsItsWritesWithSpoiledMetadata(t *testing.T) {
	for _, name := range []string{stateFile, "live/" + lineFile} {
		t.Run(name, func(t *testing.T) {
			withSpoiled(t, func(r *rig, spoil spoiler) {
				r.replicate("one")
				r.a.write("data", "only on a")
				r.a.PowerCut()
				spoil(r.a, name)
				r.elect(r.b)
				r.a.start()
				r.replicate("two")
				r.until("it keeps its writes", func() bool { return r.a.keepsAside("only on a") })
			})
		})
	}
}

func TestLastCopyTakesOverWithASpoiledState(t *testing.T) {
	withSpoiled(t, func(r *rig, spoil spoiler) {
		r.replicate("one")
		r.a.PowerCut()
		r.b.PowerCut()
		spoil(r.b, stateFile)
		r.b.start()
		if r.elect(r.b); r.b.read("data") != "one" {
			r.Errorf("it has %q", r.b.read("data"))
		}
	})
}

func TestStateOfALaterReleaseIsLeftAlone(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.PowerCut()
		const version99 = "\x08\x63"
		must(t, r.a.Write(r.a.Store.Path("pool", "data", stateFile), version99, true))
		r.a.start()
		if r.pass(time.Minute); r.a.serves("data") || r.a.report("data").Broken == "" {
			r.Errorf("it reports %v", r.a.report("data"))
		}
	})
}

func TestSpoiledLedgerHidesNoDamage(t *testing.T) {
	withSpoiled(t, func(r *rig, spoil spoiler) {
		r.replicate("one")
		r.b.damageData()
		r.a.PowerCut()
		r.b.scrubNow()
		r.b.PowerCut()
		if spoil(r.b, "ledger"); !exists(r.b.Store.Path("pool", "data", "ledger")) {
			return // as after an upgrade: the weekly scrub finds it
		}
		r.b.start()
		r.await(r.b, "the damage is found again", func(c *registry.DatasetReplica) bool { return c.Damage != "" })
	})
}

func TestSpoiledReceiptBlocksNoRestore(t *testing.T) {
	withSpoiled(t, func(r *rig, spoil spoiler) {
		in := beforeRestore(r)
		_, err := r.a.restore(in)
		must(r.T, err)
		r.replicate("three")
		spoil(r.a, "live/"+receiptName("data"))
		if exists(r.a.Store.Path("pool", "data", "live", receiptName("data"))) {
			if _, err := r.a.data().restores.revert("op-0", in.Volumes); err == nil {
				r.Error("it claims to know that nothing was restored")
			}
		}
		in.ID = "op-1/0/2"
		_, err = r.a.restore(in)
		must(r.T, err)
		r.a.bothHave("one")
	})
}
