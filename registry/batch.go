package registry

import "iter"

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
