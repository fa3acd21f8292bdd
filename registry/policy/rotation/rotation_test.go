package rotation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
)

// TestRotationUnderFaults switches machines off and on, seals texts and calls rotations off at random.
func TestRotationUnderFaults(t *testing.T) {
	ends := map[string]int{}
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(t, 5, 1+2*random.IntN(2))
		w.begin()
		for range 150 {
			w.stepAtRandom(random)
			w.checkSafety(seed)
		}
		ends[w.checkEnd(seed)]++
	}
	if len(ends) != 2 {
		t.Errorf("the seeds end in %v, and should end both ways", ends)
	}
}

func (w *world) stepAtRandom(random *rand.Rand) {
	m := w.machines()[random.IntN(len(w.holdings))]
	isControl := w.holdings[m].HasKeys
	switch dice := random.IntN(200); {
	case w.isOff[m]:
		w.power(m, dice < 80)
	case dice < 8:
		w.power(m, false)
	case dice == 8:
		if p := w.snapshot(); Current(p.View) != nil {
			step, _ := Undo(p, Current(p.View), "test") // it is refused in the last phase
			w.commit(step)
		}
	case dice < 30 && isControl:
		w.seal(w.sealedTexts[random.IntN(len(w.sealedTexts))], w.authorityOf(w.holdings[m]))
	case dice < 90 && isControl:
		w.lead(m)
	default:
		w.follow(m)
	}
}

// checkSafety looks at the control machines, which no rotation may leave behind.
func (w *world) checkSafety(seed uint64) {
	w.Helper()
	p := w.snapshot()
	var restarting []registry.MachineID
	for m, held := range w.holdings {
		if !held.HasKeys {
			continue
		}
		if opened := w.opened(p.View, w.authorityOf(held)); len(opened) != len(w.sealedTexts) {
			w.Fatalf("seed %d: %s opens only %v", seed, m, opened)
		}
		for other, shown := range w.holdings {
			isRefused := shown.Active != held.Active && shown.Active != held.Other
			if shown.HasKeys && isRefused {
				w.Fatalf("seed %d: %s refuses %s", seed, m, other)
			}
		}
		if r := Current(p.View); r != nil && !w.isOff[m] {
			if order := OrderFor(p, r, m); !order.Wait && !order.Make && !order.IsMet(held) {
				restarting = append(restarting, m)
			}
		}
	}
	if len(restarting) > 1 {
		w.Fatalf("seed %d: %v may restart their members at once", seed, restarting)
	}
}

func (w *world) checkEnd(seed uint64) string {
	w.Helper()
	for m, held := range w.holdings {
		if held.HasKeys {
			w.power(m, true)
		}
	}
	if !w.run(30) {
		w.Fatalf("seed %d: the rotation does not end: %v", seed, Current(w.snapshot().View))
	}
	p := w.snapshot()
	end := "replaced"
	stays := w.next
	goes := w.old
	if lastRotated(p.View) == nil {
		end = "undone"
		stays, goes = goes, stays
	}
	if opened := w.opened(p.View, goes); len(opened) > 0 {
		w.Errorf("seed %d, %s: the keys that went open %v", seed, end, opened)
	}
	for m, held := range w.holdings {
		hasKeys := held.Active == pki.Pin(stays.Certificate) || held.Other == pki.Pin(stays.Certificate)
		if !hasKeys && !HasMissed(p, m) {
			w.Errorf("seed %d, %s: %s lacks the keys, and is not named", seed, end, m)
		}
	}
	return end
}

func (w *world) problems() string {
	var lines []string
	for _, p := range Problems(w.snapshot()) {
		lines = append(lines, string(p.Kind)+" "+p.About)
	}
	return strings.Join(lines, "; ")
}

func (w *world) hasProblems(when, want string) {
	w.Helper()
	if got := w.problems(); got != want {
		w.Errorf("%s: the problems are %q, want %q", when, got, want)
	}
}

func (w *world) remove(m registry.MachineID) {
	ops := append(Expose(w.snapshot(), m),
		registry.Op{Delete: registry.Single(registry.MachineKey(m))},
		registry.Op{Delete: registry.Single(registry.MemberKey(m))})
	w.commit(Step{Ops: ops})
	delete(w.holdings, m)
}

func TestProblemsEndWithTheirCauses(t *testing.T) {
	w := newWorld(t, 5, 3)
	person := func(authority *pki.Authority) *registry.Operator {
		return &registry.Operator{Certificates: []*registry.OperatorCertificate{{
			IssuedUnixMs: 1, ExpiresUnixMs: w.now.Add(time.Hour).UnixMilli(), AuthorityKeyId: authority.ID(),
		}}}
	}
	w.put(registry.OperatorKey("ada"), person(w.old))
	w.remove("m5")
	w.hasProblems("an ordinary machine is removed", "")
	w.remove("m3")
	w.hasProblems("a control machine is removed", "exposed keys")
	w.power("m4", false)
	w.begin()
	w.run(30)
	w.hasProblems("after the rotation", "missed m4; person certificate of ada")
	w.put(registry.OperatorKey("ada"), person(w.next))
	w.put(registry.MachineKey("m4"), &registry.Machine{Hostname: "m4", CertificateSha256: "second"})
	w.hasProblems("with new certificates", "")
}

func TestMachineThatLeavesDuringARotationHasTheNewKeysToo(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.begin()
	w.run(2)
	w.remove("m2")
	if !w.run(30) {
		t.Fatal("the rotation does not end")
	}
	w.hasProblems("after the rotation", "exposed keys")
}

func TestRotationWaitsForAHolder(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.put(registry.DatasetKey("orders"), &registry.Dataset{Primary: "m3"})
	w.begin()
	w.power("m3", false)
	if w.run(30) || Current(w.snapshot().View).Phase != registry.RotationPhase_TRUST_BOTH {
		t.Fatal("the rotation goes on without the holder")
	}
	w.hasProblems("at first", "under-way keys")
	w.now = w.now.Add(GracePeriod / 2)
	w.hasProblems("after half an hour", "stalled keys")
	w.now = w.now.Add(GracePeriod)
	if !w.run(30) {
		t.Fatal("the rotation is not undone")
	}
	w.hasProblems("after its undo", "undone keys")
	if err := MayBegin(w.snapshot()); err == nil {
		t.Error("a rotation begins without the holder")
	}
}

func TestRotationIsUndoneWhenTheNewKeysAreLost(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.begin()
	w.report("m1")
	w.remove("m1")
	for range 10 {
		w.lead("m2")
		w.report("m2")
		w.report("m3")
	}
	w.hasProblems("without the source", "undone keys; exposed keys")
}

func TestTokensEndAndReceiptsStay(t *testing.T) {
	w := newWorld(t, 1, 1)
	stay := []string{registry.CanceledPrefix + "x", registry.ReceiptKey}
	all := []string{registry.WorkerTokenKey("0"), registry.WebLinksPrefix + "0", registry.WebSessionsPrefix + "0"}
	all = append(all, stay...)
	for _, digits := range []string{"00", "ca0", "caf", "cb", "ff"} {
		all = append(all, registry.TokenKey(digits))
	}
	for _, key := range all {
		w.put(key, &registry.Token{})
	}
	w.begin()
	w.run(30)
	var left []string
	for rec := range w.snapshot().View.Range(registry.Prefix(registry.TokensPrefix)) {
		left = append(left, rec.Key)
	}
	if !slices.Equal(left, stay) {
		t.Errorf("the tokens %q are left, want %q", left, stay)
	}
}

func TestBackupDuringARotationNeedsOneKey(t *testing.T) {
	w := newWorld(t, 1, 1)
	w.begin()
	w.seal(w.sealedTexts[0], w.next)
	during := w.authorityOf(pki.Holding{Active: pki.Pin(w.next.Certificate), Other: pki.Pin(w.old.Certificate)})
	records, err := ForBackup(w.snapshot().View, testCluster, during)
	w.check(err)
	restored := newWorld(t, 0, 0)
	for rec := range records {
		restored.commit(Step{Ops: []registry.Op{{Key: rec.Key, Value: rec.Value}}})
	}
	view := restored.snapshot().View
	if opened := w.opened(view, w.next); len(opened) != len(w.sealedTexts) || Current(view) != nil {
		t.Errorf("its key opens %v, and its rotation is %v", opened, Current(view))
	}
}

func TestLargeSecretsAreSealedInTransactionsThatFit(t *testing.T) {
	w := newWorld(t, 1, 1)
	for i := range 5 {
		name := fmt.Sprint("large", i)
		sealed := w.boxOf(w.old).Seal(name, 1, make([]byte, secret.SizeMax-1000*i))
		w.put(registry.SealedKey(name, 1), &registry.Sealed{Text: sealed})
	}
	during := w.authorityOf(pki.Holding{Active: pki.Pin(w.next.Certificate), Other: pki.Pin(w.old.Certificate)})
	resealed := 0
	for range 10 {
		step, err := resealSome(w.snapshot().View, testCluster, during)
		w.check(err)
		w.check(registry.CheckTransaction(step.Preconditions, step.Ops, registry.OpsMin))
		w.commit(step)
		resealed += len(step.Ops)
	}
	if want := 5 + len(w.sealedTexts); resealed != want {
		t.Errorf("%d records are sealed anew, want %d", resealed, want)
	}
}
