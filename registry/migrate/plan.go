package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
)

// write is one record to store, if the records that it was made from are unchanged.
type write struct {
	op            registry.Op
	preconditions []registry.Precondition
}

// plan is what a store needs, as it was read.
type plan struct {
	background background
	due        []step
	writes     []write
	held       int  // records that need a step, but must not be written
	isFinal    bool // the previous release writes no more records
}

// readPlan reads only the kinds of records that have steps, and keeps only those that change.
func readPlan(ctx context.Context, store registry.Records, cluster string) (*plan, error) {
	p := &plan{background: background{}}
	keep := func(rec registry.Record) { p.background[rec.Key] = rec }
	if err := list(ctx, store, backgroundPrefixes, keep); err != nil {
		return nil, err
	}
	p.due = p.background.dueSteps()
	var prefixes []string
	for _, s := range p.due {
		prefixes = append(prefixes, s.prefix)
	}
	slices.Sort(prefixes)

	minVersion := version.ParseMinVersion(p.background[registry.MinVersionKey].Value)
	own := p.background[registry.ClusterKey]
	identity, err := registry.Identity{ID: cluster}.Check(registry.Event{Record: own})
	mayWrite := err == nil && version.Check(version.Current, minVersion) == nil
	p.isFinal = mayWrite && minVersion >= version.Current
	var restoredAt registry.Revision
	if identity.Epoch > 1 {
		restoredAt = own.Modified
	}
	return p, list(ctx, store, slices.Compact(prefixes), func(rec registry.Record) {
		for _, next := range convert(p.due, rec, p.background) {
			if mayWrite && !showsRestore(rec, restoredAt) {
				p.add(rec, next)
			} else {
				p.held++
			}
		}
	})
}

// showsRestore reports whether a record's revision says that nobody has changed it since a restore or
// a recovery. The engine would take a write for an operator's order, or for a sign of life, and might
// stop a unit that has been started since the backup.
func showsRestore(rec registry.Record, restoredAt registry.Revision) bool {
	isCompared := strings.HasPrefix(rec.Key, registry.UnitsPrefix) || strings.HasPrefix(rec.Key, registry.MachinesPrefix)
	return isCompared && rec.Modified <= restoredAt
}

func list(ctx context.Context, store registry.Records, prefixes []string, each func(registry.Record)) error {
	for _, prefix := range prefixes {
		err := store.List(ctx, registry.Prefix(prefix), registry.Listing{}, func(part registry.Part) {
			for _, rec := range part.Records {
				each(rec)
			}
		})
		if err != nil {
			return fmt.Errorf("migrate records: %w", err)
		}
	}
	return nil
}

func (p *plan) add(source, next registry.Record) {
	w := write{op: registry.Op{Key: next.Key, Value: next.Value, Lease: next.Lease}}
	w.preconditions = append(w.preconditions, registry.Precondition{Key: source.Key, Modified: source.Modified})
	if next.Key != source.Key {
		w.preconditions = append(w.preconditions, p.unchanged(next.Key))
	}
	p.writes = append(p.writes, w)
}

// unchanged is the condition that a record of the background is as it was read, or still absent.
func (p *plan) unchanged(key string) registry.Precondition {
	return registry.Precondition{Key: key, Modified: p.background[key].Modified}
}

// commit returns how many records it has written. The schema's number comes last, so that it is
// never stored ahead of a record.
func (p *plan) commit(ctx context.Context, store registry.Records) (written int, err error) {
	sameCluster := []registry.Precondition{p.unchanged(registry.ClusterKey), p.unchanged(registry.MinVersionKey)}
	var conflict error
	for rest := p.writes; len(rest) > 0; {
		preconditions, ops := nextBatch(rest, sameCluster)
		rest = rest[len(ops):]
		switch _, err := store.Commit(ctx, preconditions, ops); {
		case err == nil:
			written += len(ops)
		case errors.Is(err, registry.ErrPrecondition): // one busy record must not hold up the other batches
			conflict = err
		default:
			return written, fmt.Errorf("migrate records: %w", err)
		}
	}
	isComplete := p.isFinal && p.held == 0 && conflict == nil
	if !isComplete || len(p.due) == 0 {
		return written, conflict
	}
	schema := registry.Op{Key: SchemaKey, Value: []byte(strconv.Itoa(len(steps)))}
	obsolete := registry.Op{Delete: registry.Single(strictKey)}
	preconditions := append(sameCluster, p.unchanged(SchemaKey))
	if _, err := store.Commit(ctx, preconditions, []registry.Op{schema, obsolete}); err != nil {
		return written, fmt.Errorf("store the number of the schema: %w", err)
	}
	return written, nil
}

// nextBatch returns a transaction that every store takes, with the first write and those that fit.
func nextBatch(
	writes []write, always []registry.Precondition,
) (preconditions []registry.Precondition, ops []registry.Op) {
	preconditions = slices.Clone(always)
	size := 0
	for _, w := range writes {
		size += registry.SizeOf(w.op)
		isTooLarge := len(preconditions)+len(w.preconditions) > registry.OpsMin || size > registry.BatchBytes
		if isTooLarge && len(ops) > 0 {
			break
		}
		preconditions = append(preconditions, w.preconditions...)
		ops = append(ops, w.op)
	}
	return preconditions, ops
}
