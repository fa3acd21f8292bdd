package verifier

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/sigstore/sigstore/pkg/cryptoutils"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/archive"
	"github.com/clusterd/clusterd/agent/image/pull"
	"github.com/clusterd/clusterd/agent/image/signature"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
	"github.com/clusterd/clusterd/unit/run"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// machine is a store with its settings, and an image registry.
type machine struct {
	*testing.T
	Verifier
	dir, host string
	requests  atomic.Int32
	down      atomic.Bool
	// referrers answers the referrers API in the registry's place, if it returns true.
	referrers atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
}

func newMachine(t *testing.T, referrersAPI bool) *machine {
	m := &machine{T: t, dir: t.TempDir()}
	t.Setenv("NSRUN_CONF", m.dir)
	t.Setenv("DOCKER_CONFIG", m.dir)
	serve := registry.New(registry.Logger(log.New(io.Discard, "", 0)), registry.WithReferrersSupport(referrersAPI))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m.requests.Add(1); m.down.Load() {
			http.Error(w, "closed", http.StatusForbidden)
			return
		}
		if f := m.referrers.Load(); f != nil && strings.Contains(r.URL.Path, "/referrers/") && (*f)(w, r) {
			return
		}
		serve.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	m.host = server.Listener.Addr().String()
	m.Verifier = Verifier{
		Store: must(image.Open(filepath.Join(m.dir, "store"))), PolicyFile: m.write("policy.conf", nil),
		RegistriesFile: m.write("registries.conf", []byte("[Registry "+m.host+"]\nInsecure=plaintext\n")),
	}
	return m
}

func (m *machine) write(file string, data []byte) string {
	check(os.WriteFile(filepath.Join(m.dir, file), data, 0o600))
	return filepath.Join(m.dir, file)
}

// trust makes the cluster require a signature by one of the signers of all images.
func (m *machine) trust(signers ...run.Signer) {
	var t image.ClusterTrust
	for _, s := range signers {
		t.Rules = append(t.Rules, run.TrustRule{Pattern: "**/**", Signer: s})
	}
	m.write(filepath.Base(image.ClusterTrustFile), must(json.Marshal(t))) // the public copy has the same name
}

func (m *machine) name(suffix string) name.Reference {
	return must(name.ParseReference(m.host + "/app" + suffix))
}

// push gives app:1 a new index with one image.
func (m *machine) push() (index, manifest image.Digest) {
	img := must(random.Image(16, 1))
	here := image.Here()
	list := mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: here.OS, Architecture: here.Architecture}}})
	check(remote.WriteIndex(m.name(":1"), list))
	return image.Digest(must(list.Digest()).String()), image.Digest(must(img.Digest()).String())
}

// attach puts a signature where cosign puts those of d.
func (m *machine) attach(d image.Digest, sig image.Signature) {
	base := mutate.MediaType(empty.Image, types.OCIManifestSchema1)
	if sig.Bundle == nil {
		layer := static.NewLayer(sig.Payload, "application/vnd.dev.cosign.simplesigning.v1+json")
		check(remote.Write(m.name(":sha256-"+d.Hex()+".sig"), must(mutate.Append(base, mutate.Addendum{Layer: layer, Annotations: sig.Annotations}))))
		return
	}
	img := must(mutate.AppendLayers(mutate.ConfigMediaType(base, bundleType), static.NewLayer(sig.Bundle, bundleType)))
	img = mutate.Subject(img, *must(remote.Head(m.name("@" + d.String())))).(v1.Image)
	check(remote.Write(m.name("@"+must(img.Digest()).String()), img))
}

func (m *machine) pull() (*image.Image, error) {
	cfg := pull.Config{Store: m.Store, Registries: must(image.LoadRegistries(m.RegistriesFile))}
	cfg.Admit = func(ctx context.Context, img *image.Image) error { return m.Require(ctx, img.Ref, img) }
	puller := pull.New(cfg)
	defer puller.Close()
	img, _, err := puller.Pull(m.Context(), m.host+"/app:1")
	return img, err
}

// expect wants img to be accepted if refusal is empty, and else to be refused with these words.
func (m *machine) expect(img *image.Image, refusal string) {
	m.Helper()
	err := m.Require(m.Context(), img.Ref, img)
	if refusal == "" && err != nil || refusal != "" && (!errors.Is(err, image.ErrRefused) || !strings.Contains(err.Error(), refusal)) {
		m.Fatalf("got %v, want the refusal %q", err, refusal)
	}
	if needs := m.Store.NeedsVerdict(img.Ref); needs != (refusal != "") {
		m.Fatalf("needs a verdict: %v, after %v", needs, err)
	}
}

func (m *machine) put(d image.Digest, all ...image.Signature) error {
	session := must(m.Store.Begin(m.Context()))
	defer session.Close()
	data, _ := image.EncodeSignatures(all)
	return session.PutSignatures(d, data)
}

const bundleType = "application/vnd.dev.sigstore.bundle.v0.3+json"

type key struct{ *ecdsa.PrivateKey }

func newKey() key { return key{must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))} }

func (k key) signer() run.Signer {
	return run.Signer{PublicKey: must(cryptoutils.MarshalPublicKeyToPEM(k.Public()))}
}

func (k key) sign(data []byte) string {
	sum := sha256.Sum256(data)
	return base64.StdEncoding.EncodeToString(must(ecdsa.SignASN1(rand.Reader, k.PrivateKey, sum[:])))
}

func payload(d image.Digest) []byte {
	return fmt.Appendf(nil, `{"critical":{"image":{"docker-manifest-digest":%q},"type":"cosign container image signature"}}`, d)
}

func statement(d image.Digest, predicate string) []byte {
	return fmt.Appendf(nil, `{"_type":"https://in-toto.io/Statement/v1","subject":[{"digest":{"sha256":%q}}],"predicateType":%q,"predicate":{}}`, d.Hex(), predicate)
}

func (k key) layer(d image.Digest) image.Signature {
	return image.Signature{Payload: payload(d), Annotations: map[string]string{signatureAnnotation: k.sign(payload(d))}}
}

func (k key) bundle(d image.Digest) image.Signature { return k.attest(d, signature.Predicate) }

func (k key) attest(d image.Digest, predicate string) image.Signature {
	const kind = "application/vnd.in-toto+json"
	body := statement(d, predicate)
	sig := k.sign(fmt.Appendf(nil, "DSSEv1 %d %s %d %s", len(kind), kind, len(body), body))
	return image.Signature{Bundle: fmt.Appendf(nil, `{"mediaType":%q,"verificationMaterial":{"publicKey":{}},"dsseEnvelope":{"payload":%q,"payloadType":%q,"signatures":[{"sig":%q}]}}`,
		bundleType, base64.StdEncoding.EncodeToString(body), kind, sig)}
}

func TestWhatCosignSavedIsLoadedAndVerified(t *testing.T) {
	for _, form := range []string{"tag", "bundle"} {
		t.Run(form, func(t *testing.T) {
			m := newMachine(t, false)
			m.Offline = true
			loaded := must(archive.New(archive.Config{Store: m.Store}).LoadFile(t.Context(), must(os.Open("testdata/"+form+".tar.gz"))))
			if len(loaded) != 1 {
				t.Fatalf("%d images are loaded, want 1", len(loaded))
			}
			img := loaded[0].Image
			m.trust(newKey().signer())
			m.expect(img, "by another key")
			m.trust(run.Signer{PublicKey: must(os.ReadFile("testdata/cosign.pub"))})
			m.expect(img, "")
			must(m.Store.Remove(t.Context(), img.Ref, false))
			if left := must(os.ReadDir(filepath.Join(m.Store.Dir(), "signatures"))); len(left) > 0 {
				t.Errorf("the image is gone, but not %v", left)
			}
		})
	}
}

func TestSignaturesAtARegistry(t *testing.T) {
	ours, theirs, other := newKey(), newKey(), image.DigestOf([]byte("other"))
	forms := []struct {
		name string
		api  bool
		sign func(key, image.Digest) image.Signature
	}{{".sig tag", false, key.layer}, {"referrers API", true, key.bundle}, {"referrers tag", false, key.bundle}}
	for _, form := range forms {
		for what, c := range map[string]struct {
			attach  func(m *machine, index, manifest image.Digest)
			refusal string
		}{
			"none":            {func(*machine, image.Digest, image.Digest) {}, "it has no signature"},
			"of the index":    {func(m *machine, d, _ image.Digest) { m.attach(d, form.sign(ours, d)) }, ""},
			"of the manifest": {func(m *machine, _, d image.Digest) { m.attach(d, form.sign(ours, d)) }, ""},
			"by another key":  {func(m *machine, d, _ image.Digest) { m.attach(d, form.sign(theirs, d)) }, "by another key"},
			"of other digest": {func(m *machine, d, _ image.Digest) { m.attach(d, form.sign(ours, other)) }, "of another digest"},
			"an attestation":  {func(m *machine, d, _ image.Digest) { m.attach(d, ours.attest(d, "https://spdx.dev/Document")) }, "it has no signature"},
			"among garbage": {func(m *machine, d, _ image.Digest) {
				m.attach(d, image.Signature{Bundle: []byte("{")})
				m.attach(d, form.sign(ours, d))
			}, ""},
		} {
			t.Run(form.name+", "+what, func(t *testing.T) {
				m := newMachine(t, form.api)
				index, manifest := m.push()
				c.attach(m, index, manifest)
				img := must(m.pull())
				m.trust(ours.signer())
				m.expect(img, c.refusal)
			})
		}
	}
}

func TestNothingIsAskedWithoutARuleOrWithAVerdict(t *testing.T) {
	m, k := newMachine(t, true), newKey()
	d, _ := m.push()
	m.attach(d, k.bundle(d))
	img := must(m.pull())
	asks := func() int32 {
		before := m.requests.Load()
		m.expect(img, "")
		return m.requests.Load() - before
	}
	m.write("policy.conf", []byte("[Trust other.example]\nPublicKey=/missing\n"))
	unmatched := asks()
	m.trust(k.signer())
	if first, second := asks(), asks(); unmatched != 0 || first == 0 || second != 0 {
		t.Errorf("%d requests without a rule, %d with one, then %d; want 0, some, 0", unmatched, first, second)
	}
}

func TestAnUnsignedImageDoesNotTakeTheName(t *testing.T) {
	m, k := newMachine(t, true), newKey()
	m.trust(k.signer())
	d, _ := m.push()
	m.attach(d, k.layer(d))
	must(m.pull())
	m.push()
	if _, err := m.pull(); !errors.Is(err, image.ErrRefused) || exitcause.Of(err) != exitcause.Unsigned {
		t.Fatalf("got %v, want a refusal", err)
	}
	if img := must(m.Store.Resolve(m.host + "/app:1")); img.Digest != d {
		t.Errorf("the name stands for %s, want %s", img.Digest, d)
	}
}

func TestEachPatternOfEachSourceMustBeMet(t *testing.T) {
	m, old, next, own, wide := newMachine(t, true), newKey(), newKey(), newKey(), newKey()
	d, _ := m.push()
	img := must(m.pull())
	m.attach(d, old.bundle(d))
	m.trust(next.signer(), old.signer())
	m.expect(img, "")
	m.trust(next.signer())
	m.expect(img, "the cluster's rule for **/**") // the old key's verdict no longer counts
	m.attach(d, next.bundle(d))
	m.expect(img, "")

	section := func(pattern, file string, k key) string {
		return fmt.Sprintf("[Trust %s]\nPublicKey=%s\n", pattern, m.write(file, k.signer().PublicKey))
	}
	m.write("policy.conf", []byte(section("**", "a", newKey())+section("**", "b", own)+section(m.host, "c", wide)))
	m.expect(img, "policy.conf:1: [Trust **/**]")
	m.attach(d, own.bundle(d))
	m.expect(img, "policy.conf:5")
	m.attach(d, wide.bundle(d))
	m.expect(img, "")
	m.write("c", newKey().signer().PublicKey)
	m.expect(img, "policy.conf:5") // a verdict is for the key, not for its file
}

func TestSignaturesFromANeighbour(t *testing.T) {
	m, k := newMachine(t, true), newKey()
	d, manifest := m.push()
	m.attach(manifest, k.bundle(manifest))
	img := must(m.pull())
	var junk []image.Signature
	for range image.SignaturesMax {
		junk = append(junk, newKey().layer(d))
	}
	check(m.put(d, junk...))
	m.trust(k.signer())
	m.expect(img, "") // junk that fills the store gives way
	if err := m.put(d, newKey().layer(d)); err == nil {
		t.Error("a signature that doesn't fit is dropped in silence")
	}

	n := newMachine(t, true)
	n.Offline, n.host, n.RegistriesFile = true, m.host, m.RegistriesFile
	must(n.pull())
	n.trust(k.signer())
	session := must(n.Store.Begin(t.Context()))
	defer session.Close()
	check(session.PutSignatures(d, m.Store.Signatures(d)))
	for _, bad := range [][]byte{[]byte("garbage"), []byte("{}\n"), bytes.Repeat([]byte(" "), image.SignaturesBytesMax+1)} {
		if session.PutSignatures(d, bad) == nil {
			t.Errorf("%.20q is taken for signatures", bad)
		}
	}
	if session.PutSignatures("sha256:../x", m.Store.Signatures(d)) == nil {
		t.Error("a path is taken for a digest")
	}
	if !n.Store.NeedsVerdict(img.Ref) {
		t.Error("stored signatures count before they are verified")
	}
	n.expect(img, "")
}

func TestARegistryThatRefusesIsNamed(t *testing.T) {
	m := newMachine(t, true)
	m.push()
	img := must(m.pull())
	m.trust(newKey().signer())
	m.down.Store(true)
	m.expect(img, "ask for signatures: ")
	if err := m.Require(t.Context(), img.Ref, img); exitcause.Of(err) != exitcause.SignaturesUnreachable {
		t.Errorf("got the cause %d for %v", exitcause.Of(err), err)
	}
}

func TestAnIDStandsForAllNames(t *testing.T) {
	m := newMachine(t, true)
	m.Offline = true
	m.push()
	img := must(m.pull())
	session := must(m.Store.Begin(t.Context()))
	defer session.Close()
	check(session.Retag(img, must(image.ParseReference("z.example/app"))))
	m.write("policy.conf", []byte("[Trust z.example]\nPublicKey="+m.write("key", newKey().signer().PublicKey)))
	m.expect(img, "")
	id := img.ConfigID.Short()
	if err := m.Require(t.Context(), id, must(m.Store.Find(id))); !errors.Is(err, image.ErrRefused) {
		t.Errorf("got %v, want a refusal", err)
	}
}
