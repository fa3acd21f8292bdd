package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
	"github.com/clusterd/clusterd/unit/run"
)

// Where clusterd keeps the cluster's rules for signatures, as [ClusterTrust] in JSON.
const (
	ClusterTrustFile = "/var/lib/clusterd/image-trust.json"
	// PublicClusterTrustFile is a copy for users other than root.
	PublicClusterTrustFile = "/run/clusterd/image-trust.json"
)

// ClusterTrust is the rules of a cluster at one epoch of its registry.
type ClusterTrust struct {
	Cluster string          `json:"cluster"`
	Epoch   uint64          `json:"epoch"`
	Rules   []run.TrustRule `json:"rules"`
	Changed int64           `json:"changed,omitempty"` // as in the registry's record
}

// ReadClusterTrust reads a file of the cluster's rules. One that isn't there has none.
func ReadClusterTrust(path string) (t ClusterTrust, err error) {
	data, err := kvfile.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	}
	if err != nil {
		return t, fmt.Errorf("read the cluster's rules for signatures: %w", err)
	}
	if err := json.Unmarshal(data, &t); err != nil {
		return ClusterTrust{}, fmt.Errorf("read the cluster's rules for signatures: %s: %w; restart clusterd, which writes it again", path, err)
	}
	return t, nil
}

func loadClusterTrust() (ClusterTrust, error) {
	if os.Geteuid() == 0 {
		// The root of a user namespace may not read it.
		if t, err := ReadClusterTrust(SettingsFile(ClusterTrustFile)); !errors.Is(err, fs.ErrPermission) {
			return t, err
		}
	}
	return ReadClusterTrust(SettingsFile(PublicClusterTrustFile))
}

// WithClusterRules returns p with other rules of the cluster.
func (p Policy) WithClusterRules(rules []run.TrustRule) *Policy {
	p.cluster = rules
	return &p
}

// trustSection is a [Trust PATTERN] of policy.conf. Its files are read only for an image that matches.
type trustSection struct {
	pattern run.ImagePattern
	line    int
	keys    []string // files
	keyless run.Signer
	root    string // a file
}

func (p *Policy) beginTrust(text string, line int) error {
	pattern, err := run.ParseImagePattern(text)
	if err != nil {
		return fmt.Errorf("[Trust %s]: %w", text, err)
	}
	p.trust = append(p.trust, trustSection{pattern: pattern, line: line})
	return nil
}

func (t *trustSection) set(key, value string) error {
	var once *string
	switch key {
	case "PublicKey":
		t.keys = append(t.keys, value)
	case "Identity":
		once = &t.keyless.Identity
	case "IdentityPattern":
		once = &t.keyless.IdentityPattern
	case "Issuer":
		once = &t.keyless.Issuer
	case "TrustedRoot":
		once = &t.root
	default:
		return fmt.Errorf("unknown key %s=; the keys are PublicKey=, Identity=, IdentityPattern=, Issuer=, TrustedRoot=", key)
	}
	switch {
	case (key == "PublicKey" || key == "TrustedRoot") && !filepath.IsAbs(value):
		return fmt.Errorf("%s=%s: write the absolute path of a file", key, value)
	case once != nil && *once != "":
		return fmt.Errorf("%s= appears twice; for another identity, repeat the section", key)
	case once != nil:
		*once = value
	}
	return nil
}

func (t *trustSection) check() error {
	none := !t.keyless.Keyless() && t.keyless.Issuer == "" && t.root == ""
	all := t.keyless.Keyless() && t.keyless.Issuer != "" && t.root != ""
	if all || none && len(t.keys) > 0 {
		return t.keyless.CheckIdentity()
	}
	return fmt.Errorf("[Trust %s] needs PublicKey=, or all of Identity=, Issuer= and TrustedRoot=", t.pattern)
}

func (t *trustSection) signers() (all []run.Signer, err error) {
	for _, file := range t.keys {
		key, err := kvfile.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("PublicKey=: %w", err)
		}
		all = append(all, run.Signer{PublicKey: key})
	}
	if t.root != "" {
		signer := t.keyless
		if signer.TrustedRoot, err = kvfile.ReadFile(t.root); err != nil {
			return nil, fmt.Errorf("TrustedRoot=: %w", err)
		}
		all = append(all, signer)
	}
	return all, nil
}

// Requirement is the rules of one source for one pattern. A signature by any of Signers meets it.
type Requirement struct {
	Pattern run.ImagePattern
	Source  string // FILE:LINE of its first section; empty: the cluster
	Signers []run.Signer
}

func (r Requirement) String() string {
	if r.Source == "" {
		return "the cluster's rule for " + string(r.Pattern)
	}
	return r.Source + ": [Trust " + string(r.Pattern) + "]"
}

// Requirements returns what an image called ref must meet, all of it.
func (p *Policy) Requirements(ref string) ([]Requirement, error) {
	if len(p.trust)+len(p.cluster) == 0 {
		return nil, nil
	}
	parsed, err := ParseReference(ref)
	if err != nil {
		return nil, err
	}
	var own, cluster []Requirement
	for _, t := range p.trust {
		if !t.pattern.Matches(parsed.name()) {
			continue
		}
		source := fmt.Sprintf("%s:%d", p.file, t.line)
		signers, err := t.signers()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", source, err)
		}
		own = addSigners(own, Requirement{t.pattern, source, signers})
	}
	for _, r := range p.cluster {
		if r.Pattern.Matches(parsed.name()) {
			cluster = addSigners(cluster, Requirement{r.Pattern, "", []run.Signer{r.Signer}})
		}
	}
	return append(own, cluster...), nil
}

func addSigners(all []Requirement, r Requirement) []Requirement {
	i := slices.IndexFunc(all, func(other Requirement) bool { return other.Pattern == r.Pattern })
	if i < 0 {
		return append(all, r)
	}
	all[i].Signers = append(all[i].Signers, r.Signers...)
	return all
}

// Unmet returns the requirements for img.Ref for which s has no verdict.
func (p *Policy) Unmet(s *Store, img *Image) ([]Requirement, error) {
	all, err := p.Requirements(img.Ref)
	return slices.DeleteFunc(all, func(r Requirement) bool {
		return slices.ContainsFunc(r.Signers, func(by run.Signer) bool { return s.hasVerdict(img, by) })
	}), err
}

// Unverified returns img, which was found by name, if it has unmet requirements. An id stands
// for all names of its image, so the image is then returned once for each such name.
func (p *Policy) Unverified(s *Store, name string, img *Image) (unverified []*Image, err error) {
	if len(p.trust)+len(p.cluster) == 0 {
		return nil, nil
	}
	all := []*Image{img}
	if ref, err := ParseReference(name); err != nil || ref.String() != img.Ref {
		refs, err := s.byID(name)
		if err != nil {
			return nil, err
		}
		for _, ref := range slices.DeleteFunc(refs, func(r Reference) bool { return r.String() == img.Ref }) {
			other, err := s.load(ref)
			if err != nil {
				return nil, err
			}
			all = append(all, other)
		}
	}
	for _, img := range all {
		unmet, err := p.Unmet(s, img)
		if err != nil {
			return nil, err
		}
		if len(unmet) > 0 {
			unverified = append(unverified, img)
		}
	}
	return unverified, nil
}

// NeedsVerdict says whether the image called ref can't run before nsrun-image has verified a
// signature. It also does so if the image or the rules can't be read: nsrun-image then says why.
func (s *Store) NeedsVerdict(ref string) bool {
	policy, err := PolicyInForce(SettingsFile(PolicyFile), s.Dir())
	if err != nil {
		return true
	}
	img, err := s.Resolve(ref)
	if err != nil {
		return true
	}
	unmet, err := policy.Unmet(s, img)
	return err != nil || len(unmet) > 0
}
