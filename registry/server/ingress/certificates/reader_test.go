package certificates

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/mem"
)

const day = 24 * time.Hour

func epoch() time.Time { return time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newAuthority(t testing.TB) *pki.Authority {
	a, err := pki.NewAuthority("c1", "test", epoch())
	must(t, err)
	return a
}

// site makes a certificate that is valid for 90 days from some days after the epoch.
func site(t testing.TB, a *pki.Authority, host string, days time.Duration) (cert, key []byte) {
	cert, key, err := a.NewSiteCertificate(host, epoch().Add(days*day), epoch().Add((days+90)*day))
	must(t, err)
	return cert, key
}

func viewOf(t *testing.T, ops []registry.Op) registry.View {
	store := mem.New(mem.Options{})
	for part := range slices.Chunk(ops, registry.OpsMin) {
		_, err := store.Commit(t.Context(), nil, part)
		must(t, err)
	}
	mirror := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = mirror.Run(ctx) })
	defer running.Wait()
	defer cancel()
	must(t, mirror.Fresh(ctx))
	return mirror.View()
}

func TestSecretIsCheckedAndTheLastGoodValueStays(t *testing.T) {
	a := newAuthority(t)
	box, err := boxOf(a)
	must(t, err)
	const host = "shop.example.org"
	whole := func(host string, days time.Duration) []byte {
		cert, key := site(t, a, host, days)
		return append(cert, key...)
	}
	cert, key := site(t, a, host, -1)
	_, otherKey := site(t, a, host, 0)
	authorityKey, err := a.KeyPEM()
	must(t, err)
	const old, new = "2030-03-22", "2030-03-31"
	for _, c := range []struct {
		name            string
		value           []byte
		expires, reason string
	}{
		{"any order, with other text", slices.Concat(key, []byte("a note\n"), a.CertificatePEM(), cert), new, ""},
		{"files without a last newline", slices.Concat(bytes.TrimSpace(cert), key), new, ""},
		{"files from Windows", slices.Concat([]byte("\ufeff"), bytes.ReplaceAll(slices.Concat(cert, key), []byte("\n"), []byte("\r\n"))), new, ""},
		{"an intermediate that is cut short", slices.Concat(cert, key, a.CertificatePEM()[:200]), old, "cut short"},
		{"only a common name", slices.Concat(a.CertificatePEM(), authorityKey), old, "lacks the subjectAltName"},
		{"a wildcard", whole("*.example.org", -1), new, ""},
		{"about to expire", whole(host, -85), "2030-01-06", "expires soon"},
		{"no key", cert, old, "1 certificates and 0 private keys"},
		{"a password", []byte("hunter2"), old, "0 certificates"},
		{"another key", slices.Concat(cert, otherKey), old, "belongs to none"},
		{"an encrypted key", slices.Concat(cert, bytes.ReplaceAll(key, []byte("PRIVATE"), []byte("ENCRYPTED PRIVATE"))), old, "passphrase"},
		{"another host", whole("*.shop.example.org", -1), old, "and not for shop.example.org"},
		{"expired", whole(host, -91), old, "expired at 2029-12-31"},
		{"not yet valid", whole(host, 2), old, "not valid before"},
	} {
		ops := []registry.Op{{Key: registry.SecretKey("tls"), Value: registry.Encode(&registry.Secret{Revision: 2, Kept: []uint64{2, 1}})}}
		for revision, value := range map[uint64][]byte{1: whole(host, -10), 2: c.value} {
			ops = append(ops, registry.Op{Key: registry.SealedKey("tls", revision), Value: registry.Encode(&registry.Sealed{Text: box.Seal("tls", revision, value)})})
		}
		s := NewReader(viewOf(t, ops), a, &ingress.Table{}, epoch()).state(ingress.Host{Name: host, Certificate: ingress.Secret{Name: "tls", Revision: 2}})
		leaf, err := pki.ParseCertificate([]byte(s.PEM))
		must(t, err)
		if leaf.IsCA || leaf.NotAfter.Format(time.DateOnly) != c.expires || !leaf.NotAfter.Equal(s.Expires) || !strings.Contains(s.Problem, c.reason) || c.reason == "" && s.Problem != "" {
			t.Errorf("%s: %+v", c.name, s.Certificate)
		}
		if s.Next != ingress.StepFetch || s.In <= 0 || c.reason == "" && s.In != 75*day {
			t.Errorf("%s: a proxy would %q after %v, and so miss the warning", c.name, s.Next, s.In)
		}
		if shown := fmt.Sprint(s); strings.Contains(shown, "a note") || strings.Contains(shown, "hunter2") {
			t.Errorf("%s: other parts of the secret are handed out", c.name)
		}
	}
}

func TestPausesGrowAndRespectARateLimit(t *testing.T) {
	c := &registry.HostCertificate{}
	var got []time.Duration
	for _, o := range append(slices.Repeat([]ingress.Outcome{{Refused: true}}, 7), ingress.Outcome{}, ingress.Outcome{NotBefore: epoch().Add(2 * day)}, ingress.Outcome{NotBefore: epoch().Add(99 * day)}) {
		noteFailure(c, o, epoch())
		got = append(got, time.UnixMilli(c.RetryUnixMs).Sub(epoch()))
	}
	if want := "[2m0s 15m0s 30m0s 1h0m0s 2h0m0s 4h0m0s 4h0m0s 15m0s 48h0m0s 168h0m0s]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestCorrectedClockDelaysNoOrder(t *testing.T) {
	for ahead, want := range map[time.Duration]bool{0: false, 400 * day: true} {
		c := &registry.HostCertificate{}
		noteFailure(c, ingress.Outcome{Problem: "no", NotBefore: epoch().Add(99 * day)}, epoch().Add(ahead))
		table := &ingress.Table{ACME: ingress.ACME{Directory: "https://acme.test/"}, Hosts: []ingress.Host{{Name: "a.example.org"}}}
		view := viewOf(t, []registry.Op{{Key: hostKey("a.example.org", table.ACME.Directory), Value: registry.Encode(c)}})
		if got := NewReader(view, newAuthority(t), table, epoch()).due("a.example.org", ingress.StepOrder); got != want {
			t.Errorf("after a failure with the clock %v ahead: due is %t", ahead, got)
		}
	}
}

func TestRenewalFollowsLifetimeAndWindow(t *testing.T) {
	b, err := parseBundle(slices.Concat(func() [][]byte { cert, key := site(t, newAuthority(t), "a.example.org", 0); return [][]byte{cert, key} }()...))
	must(t, err)
	for _, c := range []struct {
		name                 string
		start, end, from, to time.Duration
	}{
		{"no window", 0, 0, 60 * day, 60 * day},
		{"a window", 20 * day, 22 * day, 20 * day, 22 * day},
		{"a window that has passed", -2 * day, -day, time.Hour, time.Hour},
		{"a window after the expiry", 95 * day, 96 * day, 81 * day, 81 * day},
	} {
		record := &registry.HostCertificate{}
		noteIssued(record, b, b.pem, epoch())
		w := ingress.Window{Expires: b.leaf.NotAfter, Start: epoch().Add(c.start), End: epoch().Add(c.end)}
		noteWindow(record, w)
		if at := time.UnixMilli(record.RenewUnixMs).Sub(epoch()); at < c.from || at > c.to || noteWindow(record, w) {
			t.Errorf("%s: it is renewed after %v, or the same window is written again", c.name, at)
		}
	}
}

func TestSweepKeepsWhatIsRoutedOrStillValid(t *testing.T) {
	record := func(key string, ends time.Duration) registry.Op {
		return registry.Op{Key: hostsPrefix + key, Value: registry.Encode(&registry.HostCertificate{ExpiresUnixMs: epoch().Add(ends).UnixMilli()})}
	}
	records := []registry.Op{record("routed/cluster", -9*day), record("routed/0123", -2*day), record("gone/cluster", -day), record("recent/cluster", day)}
	swept := func() (keys []string) {
		_, ops, _ := planSweep(NewReader(viewOf(t, records), nil, &ingress.Table{Hosts: []ingress.Host{{Name: "routed"}}}, epoch()))
		for _, op := range ops {
			keys = append(keys, strings.TrimPrefix(op.Delete.From, hostsPrefix))
		}
		return keys
	}
	if got, want := fmt.Sprint(swept()), "[routed/0123 gone/cluster]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for i := range UnusedMax {
		records = append(records, record(fmt.Sprint(i, "/cluster"), 2*day))
	}
	if got, want := fmt.Sprint(swept()), "[routed/0123 gone/cluster recent/cluster]"; got != want {
		t.Errorf("with too many: got %s, want %s", got, want)
	}
}

func FuzzParseBundle(f *testing.F) {
	a := newAuthority(f)
	cert, key := site(f, a, "a.example.org", 0)
	f.Add(slices.Concat(key, a.CertificatePEM(), cert, cert))
	f.Fuzz(func(t *testing.T, text []byte) {
		first, err := parseBundle(text)
		if err != nil {
			return
		}
		if again, err := parseBundle(first.pem); err != nil || !bytes.Equal(again.pem, first.pem) {
			t.Fatalf("not the same after a round trip: %v", err)
		}
	})
}
