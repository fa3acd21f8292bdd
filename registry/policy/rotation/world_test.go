package rotation

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
)

const testCluster = "c1"

// world is a registry in memory, with machines that only hold pins.
type world struct {
	*testing.T
	store       *mem.Store
	copied      *registry.Cache
	now         time.Time
	old, next   *pki.Authority
	holdings    map[registry.MachineID]pki.Holding
	isOff       map[registry.MachineID]bool
	sealedTexts []sealedText
}

// sealedText is a record with a text that is sealed under a name and a revision.
type sealedText struct {
	key, name string
	revision  uint64
	wrap      func(sealed []byte) registry.Message
	unwrap    func(registry.View, string) []byte
}

// newWorld has machines m1, m2 and so on, of which the first are control machines.
func newWorld(t *testing.T, machines, controls int) *world {
	w := &world{T: t, store: mem.New(mem.Options{}), now: time.Now()}
	w.holdings = map[registry.MachineID]pki.Holding{}
	w.isOff = map[registry.MachineID]bool{}
	w.copied = registry.NewCache(w.store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	go func() { _ = w.copied.Run(ctx) }()
	var err error
	w.old, err = pki.NewAuthority(testCluster, "cluster", w.now)
	w.check(err)
	w.next, err = pki.NewAuthority(testCluster, "cluster", w.now)
	w.check(err)
	w.put(registry.ClusterKey, &registry.Cluster{Id: testCluster})
	for i := range machines {
		m := registry.MachineID(fmt.Sprint("m", i+1))
		record := &registry.Machine{Hostname: string(m), KeySha256: "key of " + string(m), CertificateSha256: "first"}
		record.Facts = map[string]string{}
		w.put(registry.MachineKey(m), version.Current.MarkMachine(record))
		w.power(m, true)
		w.holdings[m] = pki.Holding{Active: pki.Pin(w.old.Certificate), HasKeys: i < controls}
		if i < controls {
			w.put(registry.MemberKey(m), &registry.Member{Promoted: true, EtcdId: uint64(i + 1)})
		}
	}
	w.sealAllKinds()
	return w
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) commit(step Step) {
	w.Helper()
	if len(step.Ops) == 0 {
		return
	}
	_, err := w.store.Commit(w.Context(), step.Preconditions, step.Ops)
	w.check(err)
}

func (w *world) put(key string, m registry.Message) {
	w.commit(Step{Ops: []registry.Op{{Key: key, Value: registry.Encode(m)}}})
}

func (w *world) power(m registry.MachineID, isOn bool) {
	w.isOff[m] = !isOn
	if isOn {
		w.put(registry.AliveKey(m), &registry.Alive{})
	} else {
		w.commit(Step{Ops: []registry.Op{{Delete: registry.Single(registry.AliveKey(m))}}})
	}
}

// snapshot calls each machine dead that is off.
func (w *world) snapshot() *status.Snapshot {
	w.Helper()
	w.check(w.copied.Fresh(w.Context()))
	health := status.Health{
		Timeouts: status.Timeouts{Grace: time.Second},
		Seen: func(_ registry.MachineID, living bool, _ registry.Revision) status.Presence {
			return status.Presence{Living: living, Missing: w.now.Add(-time.Hour)}
		},
	}
	return status.New(w.copied.View(), status.NewFiles(), health, w.now)
}

func (w *world) machines() []registry.MachineID { return slices.Sorted(maps.Keys(w.holdings)) }

// authorityOf returns the authority with which a control machine works.
func (w *world) authorityOf(h pki.Holding) *pki.Authority {
	byPin := map[string]*pki.Authority{pki.Pin(w.old.Certificate): w.old, pki.Pin(w.next.Certificate): w.next}
	active := *byPin[h.Active]
	active.Other = byPin[h.Other]
	return &active
}

func (w *world) boxOf(authority *pki.Authority) *secret.Box {
	box, err := secret.BoxOf(authority)
	w.check(err)
	return box
}

func (w *world) sealAllKinds() {
	plain := func(key, name string, revision uint64) sealedText {
		return sealedText{key, name, revision,
			func(b []byte) registry.Message { return &registry.Sealed{Text: b} },
			func(v registry.View, key string) []byte { return registry.Lookup[registry.Sealed](v, key).GetText() }}
	}
	host := registry.SiteHostsPrefix + "shop.example.org/cluster"
	receiver := registry.ReceiverKey("chat")
	account := registry.ACMEAccountPrefix + "key"
	w.put(registry.SecretKey("password"), &registry.Secret{Revision: 2})
	w.sealedTexts = []sealedText{
		plain(registry.SealedKey("password", 1), "password", 1),
		plain(registry.SealedKey("password", 2), "password", 2),
		plain(registry.SiteAuthorityKey, registry.SiteAuthorityKey, 0),
		plain(account, account, 0),
		{host, host, 0,
			func(b []byte) registry.Message { return &registry.HostCertificate{Sealed: b} },
			func(v registry.View, key string) []byte {
				return registry.Lookup[registry.HostCertificate](v, key).GetSealed()
			}},
		{receiver, receiver, 1,
			func(b []byte) registry.Message { return &registry.Receiver{SealedUrl: b} },
			func(v registry.View, key string) []byte {
				return registry.Lookup[registry.Receiver](v, key).GetSealedUrl()
			}},
		{registry.IngressChangeKey, "cluster/last-ingress-change/c1/1", 7,
			func(b []byte) registry.Message { return &registry.IngressChange{Epoch: 1, Revision: 7, Sealed: b} },
			func(v registry.View, key string) []byte {
				return registry.Lookup[registry.IngressChange](v, key).GetSealed()
			}},
	}
	for _, text := range w.sealedTexts {
		w.seal(text, w.old)
	}
}

func (w *world) seal(text sealedText, with *pki.Authority) {
	w.put(text.key, text.wrap(w.boxOf(with).Seal(text.name, text.revision, []byte("value"))))
}

// opened returns the keys of the records that an authority opens.
func (w *world) opened(view registry.View, with *pki.Authority) (keys []string) {
	box := w.boxOf(with)
	for _, text := range w.sealedTexts {
		if _, err := box.Open(text.name, text.revision, text.unwrap(view, text.key)); err == nil {
			keys = append(keys, text.key)
		}
	}
	return keys
}

func (w *world) begin() {
	w.Helper()
	p := w.snapshot()
	w.check(MayBegin(p))
	w.commit(Step{Ops: PinKeys(p)})
	r := &registry.Rotation{BegunUnixMs: w.now.UnixMilli(), From: pki.Pin(w.old.Certificate), Source: "m1"}
	w.commit(Begin(r, nil))
}

// report is one report of a machine. It returns the order.
func (w *world) report(m registry.MachineID) accesscalls.RotationOrder {
	p := w.snapshot()
	r := Current(p.View)
	if r == nil {
		return accesscalls.RotationOrder{Wait: true}
	}
	in := accesscalls.RotationReport{InForce: w.holdings[m], Made: pki.Pin(w.next.Certificate),
		MadeFor: accesscalls.RotationID(r.BegunUnixMs)}
	w.commit(Note(p.View, r, registry.KeyReportKey(m), m, in))
	return OrderFor(p, r, m)
}

func (w *world) follow(m registry.MachineID) {
	if order := w.report(m); !order.Wait && !order.Make {
		w.holdings[m] = pki.Holding{Active: order.Active, Other: order.Other, HasKeys: w.holdings[m].HasKeys}
	}
}

// lead takes the step of a leader, and reports whether a rotation is under way.
func (w *world) lead(leader registry.MachineID) bool {
	w.Helper()
	p := w.snapshot()
	r := Current(p.View)
	if r == nil {
		return false
	}
	step, err := Next(p, r, testCluster, w.authorityOf(w.holdings[leader]))
	w.check(err)
	w.commit(step)
	return true
}

// run lets all machines that are on take some rounds, and reports whether the rotation has ended.
func (w *world) run(rounds int) (hasEnded bool) {
	w.Helper()
	for range rounds {
		for _, m := range w.machines() {
			if !w.isOff[m] {
				w.follow(m)
			}
		}
		if !w.lead("m1") {
			return true
		}
	}
	return false
}
