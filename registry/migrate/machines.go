package migrate

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/registry/version"
)

// classifyReason sets Observed.ReasonKind in the reports of a machine that has been off since before
// 0.5. A reason without a kind is a failure, so failures stay as they are.
func classifyReason(o *registry.Observed) bool {
	if o.ReasonKind != "" {
		return false
	}
	r := registry.Reason{Text: o.Reason}
	pull, isPull := strings.CutPrefix(r.Text, "pulling ")
	awaited, isDependency := strings.CutPrefix(r.Text, "waits for its dependency ")
	switch {
	case r.Text == "another request took its place":
		r.Kind = registry.KindOvertaken
	case isPull:
		r.Kind = registry.KindPull
		r.Subject, _, _ = strings.Cut(pull, ": ")
	case isDependency:
		r.Kind = registry.KindDependency
		r.Subject = awaited
	case strings.HasPrefix(r.Text, "waits for a restore of volume "):
		r.Kind = registry.KindRestore
	case strings.HasPrefix(r.Text, "waits for "):
		r.Kind = registry.KindWait
	default:
		return false
	}
	o.SetCause(r)
	return true
}

// nameMissingPrograms sets provider.Result.Missing in the record of such a machine.
func nameMissingPrograms(m *registry.Machine) (changed bool) {
	if version.OfMachine(m) != 0 {
		return false
	}
	results := provider.ResultsOf(m)
	for i, r := range results {
		program, _ := strings.CutPrefix(r.Failure, "is not installed: there is no ")
		if program != r.Failure && program != r.Missing {
			results[i].Missing = program
			changed = true
		}
	}
	if changed {
		text, _ := json.Marshal(results) // they were decoded from JSON
		m.Facts[provider.FactResults] = string(text)
	}
	return changed
}

// copyRemoval copies the mark of a removed machine to where ordinary machines can read it. The copy
// has the mark's lease, so both end together.
func copyRemoval(mark registry.Record, b background) (registry.Record, bool) {
	m, _, _ := registry.CutMachineUnit(strings.TrimPrefix(mark.Key, registry.SettingsPrefix))
	if mark.Key != registry.RemovedKey(m) || isDamagedRemoval(mark) {
		return mark, false
	}
	former, exists := b[registry.FormerKey(m)]
	if exists && (bytes.Equal(former.Value, mark.Value) || isDamagedRemoval(former)) {
		return mark, false
	}
	mark.Key = registry.FormerKey(m)
	return mark, true
}

func isDamagedRemoval(rec registry.Record) bool {
	_, err := registry.Decode[registry.Removed](rec)
	return err != nil
}

// KeepSubnetProofs says whether all machines among some records can prove their slices of overlay
// networks. Machines have kept such proofs since 0.4, which reports no number, but is the first to
// report one-off units. No step can stand in for this, because the proofs are on the machines.
func KeepSubnetProofs(records []registry.Record) bool {
	for _, rec := range records {
		if !strings.HasPrefix(rec.Key, registry.MachinesPrefix) {
			continue
		}
		m, _ := registry.Decode[registry.Machine](rec) // a damaged record proves nothing
		// Workers came with 0.4. They are not trusted, so their records must not turn the proofs off.
		if version.OfMachine(m) == 0 && m.GetFacts()[registry.FactOneOffs] == "" && !m.IsWorker() {
			return false
		}
	}
	return true
}
