package migrate

import (
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// SchemaKey holds, in decimal digits, how many steps no record needs any more. It is absent until
// the minimum version has risen.
const SchemaKey = "cluster/schema"

// step converts records whose keys begin with prefix.
type step struct {
	prefix string
	// convert returns the record to store, under the same key or another one, and false if there is
	// nothing to store. It keeps the revisions and the lease of the record that it was given.
	convert func(registry.Record, background) (registry.Record, bool)
}

// steps are numbered by their position, which stores keep. Only append to the list.
var steps = []step{
	{registry.UnitsPrefix, edit(numberVersions)},          // 1
	{registry.UnitsPrefix, edit(markHandlers)},            // 2
	{registry.UnitsPrefix, edit(splitRolloutFailure)},     // 3
	{registry.ObservedPrefix, edit(classifyReason)},       // 4
	{registry.MachinesPrefix, edit(nameMissingPrograms)},  // 5
	{registry.NetworksPrefix, classifyShortageOfNetwork},  // 6
	{registry.NotifiedPrefix, edit(hashVolumesOfNotices)}, // 7
	{registry.OperationsPrefix, edit(markCancellation)},   // 8
	{registry.OperationsPrefix, readNotesOfOperation},     // 9
	{registry.SettingsPrefix, copyRemoval},                // 10
	{strictKey, copyEarlierAllows},                        // 11
}

// background has the records that a step may read besides its own, by key.
type background map[string]registry.Record

// backgroundPrefixes begin the keys of the background. There are few such records.
var backgroundPrefixes = []string{registry.ClusterPrefix, registry.MachinesPrefix}

// dueSteps returns the steps that the records may still need.
func (b background) dueSteps() []step {
	done, _ := strconv.ParseUint(string(b[SchemaKey].Value), 10, 16) // a missing or damaged number gives 0
	return steps[min(int(done), len(steps)):]
}

// edit makes a step's function from one that changes a decoded record, and reports whether it has.
// Decoding and encoding keep the fields that this program does not know.
func edit[T any, P registry.MessageOf[T]](
	change func(P) bool,
) func(registry.Record, background) (registry.Record, bool) {
	return func(rec registry.Record, _ background) (registry.Record, bool) {
		m, err := registry.Decode[T, P](rec)
		if err != nil || !change(m) {
			return rec, false
		}
		rec.Value = registry.Encode(m)
		return rec, true
	}
}

// convert passes a record through the steps, and returns the records to store.
func convert(due []step, rec registry.Record, b background) (results []registry.Record) {
	isChanged := false
	for _, s := range due {
		if !strings.HasPrefix(rec.Key, s.prefix) {
			continue
		}
		switch next, ok := s.convert(rec, b); {
		case !ok:
		case next.Key == rec.Key:
			rec = next
			isChanged = true
		default:
			results = append(results, next)
		}
	}
	if isChanged {
		results = append(results, rec)
	}
	return results
}

// Records returns all records of a cluster in their present form, with the revisions that they
// had. The argument and the result are sorted by key. The argument is not changed.
func Records(records []registry.Record) []registry.Record {
	b := background{}
	for _, rec := range records {
		if slices.ContainsFunc(backgroundPrefixes, func(prefix string) bool { return strings.HasPrefix(rec.Key, prefix) }) {
			b[rec.Key] = rec
		}
	}
	due := b.dueSteps()
	if len(due) == 0 {
		return records
	}
	byKey := func(x, y registry.Record) int { return strings.Compare(x.Key, y.Key) }
	converted := slices.Clone(records)
	for _, rec := range records {
		for _, next := range convert(due, rec, b) {
			if at, exists := slices.BinarySearchFunc(converted, next, byKey); exists {
				converted[at] = next
			} else {
				converted = slices.Insert(converted, at, next)
			}
		}
	}
	return converted
}
