package verifier

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/sigstore/sigstore-go/pkg/root"
	"github.com/sigstore/sigstore-go/pkg/testing/ca"
	"github.com/sigstore/sigstore-go/pkg/tlog"
	"github.com/sigstore/sigstore/pkg/cryptoutils"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/signature"
	"github.com/clusterd/clusterd/unit/run"
)

const identity, issuer = "ci@example.org", "https://login.example.org"

// sigstore is an authority, a log and a timestamp server in memory.
type sigstore struct{ *ca.VirtualSigstore }

// root leaves out the log of certificates unless it is asked for: the authority writes to none.
func (s sigstore) root(withLog, withCertificateLog bool) []byte {
	var logs, certificateLogs map[string]*root.TransparencyLog
	if withLog {
		logs = s.RekorLogs()
		for id, l := range logs {
			l.ID = must(hex.DecodeString(id))
		}
	}
	if withCertificateLog {
		certificateLogs = s.CTLogs()
	}
	return must(must(root.NewTrustedRoot(root.TrustedRootMediaType01, s.FulcioCertificateAuthorities(), certificateLogs, s.TimestampingAuthorities(), logs)).MarshalJSON())
}

// layer has an entry of the log, or else a timestamp.
func (s sigstore) layer(d image.Digest, logged bool) image.Signature {
	e := must(s.Sign(identity, issuer, payload(d)))
	a := map[string]string{
		signatureAnnotation:   base64.StdEncoding.EncodeToString(must(e.SignatureContent()).Signature()),
		certificateAnnotation: string(must(cryptoutils.MarshalCertificateToPEM(must(e.VerificationContent()).Certificate()))),
	}
	if entry := must(e.TlogEntries())[0]; logged {
		p := tlog.RekorPayload{Body: entry.Body(), IntegratedTime: entry.IntegratedTime().Unix(), LogIndex: entry.LogIndex(), LogID: must(s.RekorLogID())}
		a[logAnnotation] = string(must(json.Marshal(map[string]any{"SignedEntryTimestamp": must(s.RekorSignPayload(p)), "Payload": p})))
	} else {
		a[timestampAnnotation] = string(must(json.Marshal(map[string]any{"SignedRFC3161Timestamp": must(e.Timestamps())[0]})))
	}
	return image.Signature{Payload: payload(d), Annotations: a}
}

// bundle has a timestamp, and no entry of the log.
func (s sigstore) bundle(d image.Digest) image.Signature {
	e := must(s.AttestAtTime(identity, issuer, statement(d, signature.Predicate), time.Now(), false))
	text := func(v any) []byte { return must(json.Marshal(v)) }
	return image.Signature{Bundle: fmt.Appendf(nil,
		`{"mediaType":%q,"verificationMaterial":{"certificate":{"rawBytes":%s},"timestampVerificationData":{"rfc3161Timestamps":[{"signedTimestamp":%s}]}},"dsseEnvelope":%s}`,
		bundleType, text(must(e.VerificationContent()).Certificate().Raw), text(must(e.Timestamps())[0]), text(must(e.SignatureContent()).EnvelopeContent().RawEnvelope()))}
}

func TestKeyless(t *testing.T) {
	ours, theirs := sigstore{must(ca.NewVirtualSigstore())}, sigstore{must(ca.NewVirtualSigstore())}
	logged := func(d image.Digest) image.Signature { return ours.layer(d, true) }
	stamped := func(d image.Digest) image.Signature { return ours.layer(d, false) }
	timeless := func(d image.Digest) image.Signature {
		sig := stamped(d)
		delete(sig.Annotations, timestampAnnotation)
		return sig
	}
	plain, withLog := ours.root(false, false), ours.root(true, false)
	for _, c := range []struct {
		name             string
		sign             func(image.Digest) image.Signature
		identity, issuer string
		root             []byte
		refusal          string
	}{
		{"a bundle", ours.bundle, identity, issuer, plain, ""},
		{"a layer with a log entry", logged, identity, issuer, withLog, ""},
		{"a layer with a timestamp", stamped, identity, issuer, plain, ""},
		{"another identity", ours.bundle, "boss@example.org", issuer, plain, "expected SAN"},
		{"another issuer", logged, identity, "https://other.example", withLog, "expected issuer"},
		{"another authority", theirs.bundle, identity, issuer, plain, "is not valid"},
		{"no time", timeless, identity, issuer, plain, "timestamps"},
		{"not in the root's log", ours.bundle, identity, issuer, withLog, "log inclusion"},
		{"not in the root's log of certificates", logged, identity, issuer, ours.root(true, true), "certificate timestamp"},
		{"a key's layer", newKey().layer, identity, issuer, plain, "no certificate"},
		{"a key's bundle", newKey().bundle, identity, issuer, plain, "is not valid"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMachine(t, true)
			d, _ := m.push()
			m.attach(d, c.sign(d))
			img := must(m.pull())
			m.trust(run.Signer{Identity: c.identity, Issuer: c.issuer, TrustedRoot: c.root})
			m.expect(img, c.refusal)
			m.trust()
			m.write("policy.conf", fmt.Appendf(nil, "[Trust **]\nIdentity=%s\nIssuer=%s\nTrustedRoot=%s\n", c.identity, c.issuer, m.write("root", c.root)))
			m.expect(img, c.refusal)
		})
	}
}

// FuzzSignatures gives what a neighbour may send to signers who have signed nothing.
func FuzzSignatures(f *testing.F) {
	d, theirs := image.DigestOf(nil), sigstore{must(ca.NewVirtualSigstore())}
	for _, sig := range []image.Signature{newKey().layer(d), newKey().bundle(d), theirs.layer(d, true), theirs.layer(d, false), theirs.bundle(d)} {
		f.Add(sig.Bundle, sig.Payload, sig.Annotations[signatureAnnotation], sig.Annotations[certificateAnnotation], sig.Annotations[logAnnotation], sig.Annotations[timestampAnnotation])
	}
	checkers := []*checker{
		must(newChecker(newKey().signer())),
		must(newChecker(run.Signer{Identity: "boss@example.org", Issuer: issuer, TrustedRoot: theirs.root(true, false)})),
	}
	f.Fuzz(func(t *testing.T, bundle, payload []byte, sig, certificate, entry, stamp string) {
		data, _ := image.EncodeSignatures([]image.Signature{{Bundle: bundle, Payload: payload, Annotations: map[string]string{
			signatureAnnotation: sig, certificateAnnotation: certificate, logAnnotation: entry, timestampAnnotation: stamp,
		}}})
		all, _ := image.DecodeSignatures(data)
		for _, sig := range all {
			for _, c := range checkers {
				if _, err := c.check(sig, []image.Digest{d}); err == nil {
					t.Fatalf("accepted: %s", data)
				}
			}
		}
	})
}
