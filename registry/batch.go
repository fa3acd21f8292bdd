package registry

import (
	"fmt"
	"iter"
)

// BatchBytes is how many bytes of keys and values a writer puts into one transaction,
// unless a single record is larger. etcd refuses a request above 1.5 MiB.
const BatchBytes = 1 << 20

// SizeOf is how many bytes the keys and values of ops have.
func SizeOf(ops ...Op) int {
	size := 0
	for _, op := range ops {
		size += len(op.Key) + len(op.Value) + len(op.Delete.From) + len(op.Delete.To)
	}
	return size
}

// Batches cuts ops, in their order, into transactions that every Store takes: at most
// OpsMin operations and BatchBytes bytes each. A larger operation goes alone.
func Batches(ops []Op) iter.Seq[[]Op] {
	return func(yield func([]Op) bool) {
		first, size := 0, 0
		for i, op := range ops {
			if i > first && (i-first == OpsMin || size+SizeOf(op) > BatchBytes) {
				if !yield(ops[first:i:i]) {
					return
				}
				first, size = i, 0
			}
			size += SizeOf(op)
		}
		if first < len(ops) {
			yield(ops[first:])
		}
	}
}

// CheckTransaction returns ErrInvalid for what no Store takes: more than
// most operations or guards, an empty key, a key put twice, or put and deleted
// at once.
func CheckTransaction(preconditions []Precondition, ops []Op, most int) error {
	if len(preconditions) > most || len(ops) > most {
		return fmt.Errorf("%d preconditions and %d operations, at most %d of each: %w", len(preconditions), len(ops), most, ErrInvalid)
	}
	for _, g := range preconditions {
		if g.Key == "" {
			return fmt.Errorf("precondition without a key: %w", ErrInvalid)
		}
	}
	put := make(map[string]bool, len(ops))
	for _, op := range ops {
		switch {
		case op.Delete != (Range{}):
			if op.Delete.From == "" {
				return fmt.Errorf("deletion without a first key: %w", ErrInvalid)
			}
		case op.Key == "":
			return fmt.Errorf("operation without a key: %w", ErrInvalid)
		case put[op.Key]:
			return fmt.Errorf("%s put twice: %w", op.Key, ErrInvalid)
		default:
			put[op.Key] = true
		}
	}
	for _, op := range ops {
		if op.Delete == (Range{}) {
			continue
		}
		for key := range put {
			if op.Delete.Contains(key) {
				return fmt.Errorf("%s both put and deleted: %w", key, ErrInvalid)
			}
		}
	}
	return nil
}
