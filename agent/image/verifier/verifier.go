package verifier

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/pull"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
	"github.com/clusterd/clusterd/unit/run"
)

// askMax is how long an image's mirrors and registry have to send its signatures.
const askMax = 2 * time.Minute

// Verifier verifies the images of a store.
type Verifier struct {
	Store          *image.Store
	PolicyFile     string
	RegistriesFile string
	Offline        bool // use only the signatures in the store
}

// Require returns nil if img, which was found by name, meets all requirements. The error wraps
// [image.ErrRefused] if a valid signature is missing. Without a matching rule nothing is asked.
func (v Verifier) Require(ctx context.Context, name string, img *image.Image) error {
	policy, err := image.PolicyInForce(v.PolicyFile, v.Store.Dir())
	if err != nil {
		return err
	}
	unverified, err := policy.Unverified(v.Store, name, img)
	if err != nil {
		return err
	}
	for _, img := range unverified {
		if err := v.require(ctx, policy, img); err != nil {
			return err
		}
	}
	return nil
}

// Describe is Require that also says which rules the image meets.
func (v Verifier) Describe(ctx context.Context, img *image.Image) (string, error) {
	policy, err := image.PolicyInForce(v.PolicyFile, v.Store.Dir())
	if err != nil {
		return "", err
	}
	all, err := policy.Requirements(img.Ref)
	if len(all) == 0 {
		return "no rule requires a signature", err
	}
	return "signed as required by " + join(all, " and "), v.require(ctx, policy, img)
}

// Try reads rules in JSON, and verifies the images of all containers as if those were the cluster's
// rules. It writes why they are refused, as a JSON object with a key for each holder of such an image.
func (v Verifier) Try(ctx context.Context, rules io.Reader, result io.Writer) error {
	const (
		tryMax = 20 * time.Second // the API's caller waits
		atOnce = 8
	)
	var tried []run.TrustRule
	if err := json.NewDecoder(rules).Decode(&tried); err != nil {
		return fmt.Errorf("read rules: %w", err)
	}
	for _, r := range tried {
		if _, err := newChecker(r.Signer); err != nil {
			return fmt.Errorf("rule for %s: %w", r.Pattern, err)
		}
	}
	policy, err := image.PolicyInForce(v.PolicyFile, v.Store.Dir())
	if err != nil {
		return err
	}
	policy = policy.WithClusterRules(tried)
	held, err := v.Store.Held()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, tryMax, fmt.Errorf("no answer in %v", tryMax))
	defer cancel()
	holders := map[[3]string][]string{}
	for holder, img := range held {
		key := [3]string{img.Ref, string(img.Digest), string(img.Manifest)}
		holders[key] = append(holders[key], holder)
	}
	var running sync.WaitGroup
	var mu sync.Mutex // guards refused
	refused, slots := map[string]string{}, make(chan struct{}, atOnce)
	for _, same := range holders {
		running.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			if err := v.require(ctx, policy, held[same[0]]); err != nil {
				mu.Lock()
				defer mu.Unlock()
				for _, holder := range same {
					refused[holder] = fmt.Sprintf("image %s: %v", held[holder].Ref, err)
				}
			}
		})
	}
	running.Wait()
	return json.NewEncoder(result).Encode(refused)
}

// search is the search for one image's signatures.
type search struct {
	session  *image.Session
	img      *image.Image
	unmet    []image.Requirement
	problems []string        // why signatures don't count, or were not received
	cause    exitcause.Cause // of the refusal, if requirements stay unmet
}

func (v Verifier) require(ctx context.Context, policy *image.Policy, img *image.Image) error {
	unmet, err := policy.Unmet(v.Store, img)
	if err != nil || len(unmet) == 0 {
		return err
	}
	session, err := v.Store.Begin(ctx)
	if err != nil {
		return err
	}
	defer session.Close()
	s := &search{session: session, img: img, unmet: unmet, cause: exitcause.Unsigned}
	for _, d := range img.Signable() {
		stored, err := image.DecodeSignatures(v.Store.Signatures(d))
		s.note(err)
		if err := s.try(stored); err != nil {
			return err
		}
	}
	if len(s.unmet) > 0 && !v.Offline {
		if err := v.ask(ctx, s); err != nil {
			return err
		}
	}
	if len(s.unmet) == 0 {
		return nil
	}
	if len(s.problems) == 0 {
		s.problems = []string{"it has no signature; sign it: cosign sign"}
	}
	// One line, because clusterd reports the last line of a pull.
	why := strings.ReplaceAll(strings.Join(s.problems[:min(3, len(s.problems))], "; "), "\n", "; ")
	return s.cause.Mark(fmt.Errorf("%w: %s needs a signature of %s by %s: %.500s",
		image.ErrRefused, s.unmet[0], img.Digest, join(s.unmet[0].Signers, " or "), image.Printable(why)))
}

func (v Verifier) ask(ctx context.Context, s *search) error {
	ref, err := image.ParseReference(s.img.Ref)
	if err != nil {
		return err
	}
	registries, err := image.LoadRegistries(v.RegistriesFile)
	if err != nil {
		return err
	}
	puller := pull.New(pull.Config{Store: v.Store, Registries: registries})
	defer puller.Close()
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	for found, err := range puller.Signatures(ctx, ref, s.img.Signable()) {
		if err != nil {
			s.cause = exitcause.SignaturesUnreachable
			s.note(fmt.Errorf("ask for signatures: %w", err))
		}
		if err := s.try(found); err != nil || len(s.unmet) == 0 {
			return err
		}
	}
	return nil
}

func (s *search) note(err error) {
	if err != nil && !slices.Contains(s.problems, err.Error()) {
		s.problems = append(s.problems, err.Error())
	}
}

// try stores a verdict for each requirement that one of the signatures meets.
func (s *search) try(signatures []image.Signature) error {
	var unmet []image.Requirement
	for _, r := range s.unmet {
		met, err := s.meet(r, signatures)
		if err != nil {
			return fmt.Errorf("%s: %w", r, err)
		}
		if !met {
			unmet = append(unmet, r)
		}
	}
	s.unmet = unmet
	return nil
}

// meet tries all signers, so that the image keeps a signature by each when one is removed.
func (s *search) meet(r image.Requirement, signatures []image.Signature) (met bool, _ error) {
	var rejected []error
	for _, signer := range r.Signers {
		c, err := newChecker(signer)
		if err != nil {
			return false, err
		}
		for _, sig := range signatures {
			signed, err := c.check(sig, s.img.Signable())
			if err != nil {
				rejected = append(rejected, err)
				continue
			}
			if err := s.session.PutVerdict(s.img, signed, signer, sig); err != nil {
				return false, err
			}
			met = true
			break
		}
	}
	for _, err := range rejected {
		if !met && !errors.Is(err, errAttestation) {
			s.note(err)
		}
	}
	return met, nil
}

func join[T fmt.Stringer](all []T, separator string) string {
	words := make([]string, len(all))
	for i, one := range all {
		words[i] = one.String()
	}
	return strings.Join(words, separator)
}
