package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// ReadSettings reads the settings that operators gave a machine. For a damaged record it
// returns what can be read together with the error: a change that sets both cordon and
// drain may start from that. For a record written by newer software it returns only the
// error, because that record is not damaged.
func ReadSettings(m registry.MachineID, rec registry.Record) (*registry.Settings, error) {
	s, err := registry.Decode[registry.Settings](rec)
	if err == nil {
		return s, nil
	}
	left := &registry.Settings{}
	if broken := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(rec.Value, left); broken == nil && left.Version > registry.RecordVersion {
		return nil, err
	}
	left.Version = registry.RecordVersion
	return left, fmt.Errorf("%w; clusterctl machine restore %s writes it again", err, m.Short())
}

// PlanSettings returns the change of a machine's settings that an operator asks for, and the
// conditions under which it may be written.
func (p *Snapshot) PlanSettings(text string, change api.SettingsChange) (precondition registry.Precondition, op registry.Op, err error) {
	m, err := p.Find(text)
	if err != nil {
		return precondition, op, err
	}
	if err := checkMetadata(p.CalledUniquely(m), change); err != nil {
		return precondition, op, err
	}
	rec, present := p.View.Get(registry.SettingsKey(m))
	next := &registry.Settings{}
	if present {
		if next, err = ReadSettings(m, rec); err != nil && (next == nil || change.Cordon == nil || change.Drain == nil) {
			return precondition, op, api.Conflict("set machine %s: %v", p.CalledUniquely(m), err)
		}
	}
	if change.Cordon != nil {
		next.Cordon = *change.Cordon
	}
	if change.Drain != nil {
		next.Drain = *change.Drain
		next.DrainDeadlineUnixMs = 0
		if next.Drain && change.Deadline > 0 {
			next.DrainDeadlineUnixMs = p.Now.Add(change.Deadline).UnixMilli()
		}
	}
	changeMetadata(next, change)
	if n := len(next.Metadata) + len(next.MetadataRemoved); n > metadataMax && len(change.Metadata)+len(change.Unset) > 0 {
		return precondition, op, api.BadRequest("set machine %s: operators would set %d keys of its metadata; the limit is %d, put the rest into its clusterd.conf", p.CalledUniquely(m), n, metadataMax)
	}
	precondition = registry.Precondition{Key: registry.SettingsKey(m), Modified: rec.Modified}
	return precondition, registry.Op{Key: precondition.Key, Value: registry.Encode(next)}, nil
}

// Limits of the metadata that operators set.
const (
	metadataKeyMax   = 128 // bytes
	metadataValueMax = 256 // bytes
	metadataMax      = 64  // keys per machine
)

// checkMetadata refuses keys that a unit's MachineMetadata= could not name, and
// values that no list could show.
func checkMetadata(machine string, change api.SettingsChange) error {
	said := map[string]bool{}
	check := func(key string) error {
		switch {
		case key == "hostname":
			return api.BadRequest("set machine %s: the metadata hostname is its own, and can't be changed", machine)
		case registry.IsFact(key):
			return api.BadRequest("set machine %s: %s is detected by the machine, and can't be changed", machine, key)
		case key == "" || len(key) > metadataKeyMax || strings.ContainsFunc(key, notInKey):
			return api.BadRequest("set machine %s: %q can't be a key of metadata; give up to %d characters, without spaces and =<>!,", machine, key, metadataKeyMax)
		case said[key]:
			return api.BadRequest("set machine %s: the metadata %q is named twice", machine, key)
		}
		said[key] = true
		return nil
	}
	for key, value := range change.Metadata {
		if err := check(key); err != nil {
			return err
		}
		if value == "" || len(value) > metadataValueMax || strings.ContainsFunc(value, isControl) {
			return api.BadRequest("set machine %s: %s=%q: a value has 1 to %d printable characters; to remove the key: clusterctl machine unset", machine, key, value, metadataValueMax)
		}
	}
	for _, key := range slices.Concat(change.Unset, change.Reset) {
		if err := check(key); err != nil {
			return err
		}
	}
	return nil
}

func notInKey(r rune) bool { return strings.ContainsRune("=<>!,\"'\\ ", r) || isControl(r) }

func isControl(r rune) bool { return r < ' ' || r == 0x7f || r == '\ufffd' }

// changeMetadata applies a change of metadata to what operators set earlier.
func changeMetadata(s *registry.Settings, change api.SettingsChange) {
	if s.Metadata == nil {
		s.Metadata = map[string]string{}
	}
	for _, key := range slices.Concat(change.Unset, change.Reset) {
		delete(s.Metadata, key)
	}
	maps.Copy(s.Metadata, change.Metadata)
	removed := slices.DeleteFunc(slices.Concat(s.MetadataRemoved, change.Unset), func(key string) bool {
		_, set := change.Metadata[key]
		return set || slices.Contains(change.Reset, key)
	})
	slices.Sort(removed)
	s.MetadataRemoved = slices.Compact(removed)
}
