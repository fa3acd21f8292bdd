package migrate

import (
	"bytes"

	"github.com/clusterd/clusterd/registry"
)

// strictKey is the key of the record by which release 0.5 knew a strict cluster. That release reads it
// until the minimum version has risen, so it is deleted only with the last step.
const strictKey = "cluster/strict"

// copyEarlierAllows keeps the stored allow= rules of a strict cluster as closed as they were. The two
// records have the same encoding.
func copyEarlierAllows(rec registry.Record, b background) (registry.Record, bool) {
	copied, exists := b[registry.EarlierAllowsKey]
	rec.Key = registry.EarlierAllowsKey
	return rec, !exists || !bytes.Equal(copied.Value, rec.Value)
}
