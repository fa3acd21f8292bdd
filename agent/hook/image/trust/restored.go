package trust

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/run"
)

// lostRules says that a machine has rules which a restored registry lacks.
type lostRules struct {
	patterns      string                  // with spaces between them
	merged        image.ClusterTrust      // with the registry's other rules
	preconditions []registry.Precondition // that the registry still lacks them
}

func (l *lostRules) Error() string { return "a restore has dropped the rules for " + l.patterns }

// afterRestore returns the rules of a machine that had old before a restore. No pattern is lost,
// and each has the newer signers, so that a removed key does not come back. While the result
// differs from the registry's rules, it stays in the old epoch, and the error is a *lostRules.
func afterRestore(old, restored image.ClusterTrust, fromBackup bool) (image.ClusterTrust, error) {
	isNewer := old.Changed > restored.Changed
	mayBeNewer := old.Changed == restored.Changed && fromBackup // as with rules that are stored without a time
	var lost []run.ImagePattern
	for _, r := range old.Rules {
		signers := signersOf(restored, r.Pattern)
		replaced := isNewer && !slices.Equal(signers, signersOf(old, r.Pattern))
		if replaced || mayBeNewer && len(signers) == 0 {
			lost = append(lost, r.Pattern)
		}
	}
	if len(lost) == 0 {
		return restored, nil
	}
	merged := old
	merged.Rules = slices.DeleteFunc(slices.Clone(restored.Rules), func(r run.TrustRule) bool { return slices.Contains(lost, r.Pattern) })
	for _, r := range old.Rules {
		if slices.Contains(lost, r.Pattern) {
			merged.Rules = append(merged.Rules, r)
		}
	}
	slices.Sort(lost)
	return merged, &lostRules{patterns: phrase.Join(slices.Compact(lost), " "), merged: merged}
}

// signersOf returns the sorted IDs of a pattern's signers.
func signersOf(t image.ClusterTrust, pattern run.ImagePattern) (ids []string) {
	for _, r := range t.Rules {
		if r.Pattern == pattern {
			ids = append(ids, r.Signer.ID())
		}
	}
	slices.Sort(ids)
	return ids
}

// Kept returns the patterns, with spaces between them, whose rules the cluster has lost in a restore.
func (h *Hook) Kept() string {
	if lost := h.lost.Load(); lost != nil {
		return lost.patterns
	}
	return ""
}

// noteLost takes the reason for which the machine does not have the rules of a view.
func (h *Hook) noteLost(reason error, view registry.View) {
	var lost *lostRules
	if errors.As(reason, &lost) {
		lost.preconditions = []registry.Precondition{view.Unchanged(registry.ClusterKey),
			view.Unchanged(registry.ImageTrustKey)}
	}
	before := h.Kept()
	h.lost.Store(lost)
	if h.Kept() != before && h.OnKept != nil {
		h.OnKept()
	}
}

// writeBack gives the cluster the rules that it has lost.
func (h *Hook) writeBack(ctx context.Context, store registry.Records) error {
	lost := h.lost.Load()
	if lost == nil {
		return nil
	}
	record := &registry.ImageTrust{ChangedUnixMs: lost.merged.Changed}
	for _, r := range lost.merged.Rules {
		s := r.Signer
		record.Rules = append(record.Rules, &registry.TrustRule{Pattern: string(r.Pattern), PublicKey: s.PublicKey, Issuer: s.Issuer, TrustedRoot: s.TrustedRoot,
			Identity: cmp.Or(s.IdentityPattern, s.Identity), IdentityIsPattern: s.IdentityPattern != ""})
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	_, err := store.Commit(ctx, lost.preconditions,
		[]registry.Op{{Key: registry.ImageTrustKey, Value: registry.Encode(record)}})
	if err == nil {
		h.log.Warn("rules for signatures written back after a restore", "patterns", lost.patterns)
	}
	return err
}
