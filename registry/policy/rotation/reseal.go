package rotation

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
)

// sealedRanges have all records with a sealed text. [resealer.record] knows each kind.
func sealedRanges() []registry.Range {
	return []registry.Range{
		registry.Prefix(registry.CertificatesPrefix), registry.Single(registry.IngressChangeKey),
		registry.Prefix(registry.ReceiversPrefix), registry.Prefix(registry.SecretsPrefix),
	}
}

type resealer struct {
	box     *secret.Box
	cluster string
}

// record returns a record's value with its text sealed anew. It returns nil if the text has the active
// key already, or if no key opens it.
func (s resealer) record(rec registry.Record) []byte {
	rest, isSecret := strings.CutPrefix(rec.Key, registry.SecretsPrefix)
	name, number, isRevision := strings.Cut(rest, "/")
	switch {
	case isSecret && isRevision:
		revision, _ := strconv.ParseUint(number, 10, 64) // no text opens under a wrong revision
		return edit(rec, func(m *registry.Sealed) bool { return s.text(&m.Text, name, revision) })
	case rec.Key == registry.SiteAuthorityKey, strings.HasPrefix(rec.Key, registry.ACMEAccountPrefix):
		return edit(rec, func(m *registry.Sealed) bool { return s.text(&m.Text, rec.Key, 0) })
	case strings.HasPrefix(rec.Key, registry.SiteHostsPrefix):
		return edit(rec, func(m *registry.HostCertificate) bool { return s.text(&m.Sealed, rec.Key, 0) })
	case strings.HasPrefix(rec.Key, registry.ReceiversPrefix):
		return edit(rec, func(m *registry.Receiver) bool { return s.text(&m.SealedUrl, rec.Key, 1) })
	case rec.Key == registry.IngressChangeKey:
		return edit(rec, func(m *registry.IngressChange) bool {
			return s.text(&m.Sealed, m.SealName(s.cluster), uint64(m.Revision))
		})
	}
	return nil
}

// text seals a field anew, and reports whether it has changed.
func (s resealer) text(field *[]byte, name string, revision uint64) bool {
	anew := s.box.Reseal(name, revision, *field)
	if anew != nil {
		*field = anew
	}
	return anew != nil
}

// edit returns a record's value after a change; nil if the record can't be read or stays the same.
func edit[T any, P registry.MessageOf[T]](rec registry.Record, change func(P) bool) []byte {
	m, err := registry.Decode[T, P](rec)
	if err != nil || !change(m) {
		return nil
	}
	return registry.Encode(m)
}

// resealSome returns one transaction that seals records anew; it is empty once none is left.
func resealSome(view registry.View, cluster string, authority *pki.Authority) (step Step, _ error) {
	const opsMax = 100
	box, err := secret.BoxOf(authority)
	if err != nil {
		return step, err
	}
	bytes := 0
	for _, r := range sealedRanges() {
		for rec := range view.Range(r) {
			value := resealer{box, cluster}.record(rec)
			if value == nil {
				continue
			}
			step.Preconditions = append(step.Preconditions, view.Unchanged(rec.Key))
			step.Ops = append(step.Ops, registry.Op{Key: rec.Key, Value: value})
			bytes += len(value)
			if len(step.Ops) == opsMax || bytes >= secret.SizeMax { // two of the largest fit into a request
				return step, nil
			}
		}
	}
	return step, nil
}

// ForBackup yields the records for a backup that has the keys of one authority. A rotation that is under
// way is left out, and all texts are sealed with that authority's key. So such a backup restores like any other.
func ForBackup(view registry.View, cluster string, authority *pki.Authority) (iter.Seq[registry.Record], error) {
	if Current(view) == nil {
		return view.Range(registry.Everything()), nil
	}
	box, err := secret.BoxOf(authority)
	if err != nil {
		return nil, err
	}
	return func(yield func(registry.Record) bool) {
		for rec := range withOutcome(view, authority) {
			if rec.Key == registry.RotationKey || strings.HasPrefix(rec.Key, registry.KeyReportsPrefix) {
				continue
			}
			if value := (resealer{box, cluster}).record(rec); value != nil {
				rec.Value = value
			}
			if !yield(rec) {
				return
			}
		}
	}, nil
}

// withOutcome yields all records. If authority is the rotation's new one, [registry.Rotated] names it, as
// at the rotation's end: that record tells whose certificates count.
func withOutcome(view registry.View, authority *pki.Authority) iter.Seq[registry.Record] {
	r := Current(view)
	all := view.Range(registry.Everything())
	made := r.To
	if r.Undone != "" {
		made = r.From
	}
	if pki.Pin(authority.Certificate) != made {
		return all
	}
	done := cmp.Or(lastRotated(view), &registry.Rotated{})
	done.EndedUnixMs = r.PhaseUnixMs
	done.Who = r.Who
	done.AuthorityKeyId = authority.ID()
	outcome, _ := view.Get(registry.RotationKey) // for its revisions
	outcome.Key = registry.RotatedKey
	outcome.Value = registry.Encode(done)
	isReplaced := func(rec registry.Record) bool { return rec.Key == outcome.Key }
	records := append(slices.DeleteFunc(slices.Collect(all), isReplaced), outcome)
	slices.SortFunc(records, func(a, b registry.Record) int { return strings.Compare(a.Key, b.Key) })
	return slices.Values(records)
}
