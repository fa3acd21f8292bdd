package state

import (
	"bytes"

	"github.com/clusterd/clusterd/registry"
)

// decoder decodes records of one kind. Instances of a template that were started
// together are neighbours with equal records, so they get the same message: clone
// it before changing it.
type decoder[T any, P registry.MessageOf[T]] struct {
	value []byte
	last  P // what value says; nil when it isn't readable
}

type (
	UnitDecoder       = decoder[registry.Unit, *registry.Unit]
	assignmentDecoder = decoder[registry.Assignment, *registry.Assignment]
)

// Decode returns what registry.Decode does. It keeps rec.Value, which must not change.
func (d *decoder[T, P]) Decode(rec registry.Record) (m P, err error) {
	if d.last == nil || !bytes.Equal(d.value, rec.Value) {
		d.value = rec.Value
		d.last, err = registry.Decode[T, P](rec)
	}
	return d.last, err
}
