package runtime

import (
	"github.com/clusterd/clusterd/agent/runtime/rawcall"
)

// builder collects the system calls of a container's process, and what its steps
// have to tell each other.
type builder struct {
	*rawcall.Builder
	masking bool   // an empty directory is mounted already
	seal    func() // compiles what must come right before the program
}

func newBuilder(prefix string) *builder { return builderOf(rawcall.New(prefix)) }

func builderOf(t *rawcall.Builder) *builder {
	t.TooOld = tooOld
	return &builder{Builder: t}
}

// pin keeps p for the process and returns its address there.
func pin[T any](b *builder, p *T) uint64 { return rawcall.Pin(b.Builder, p) }
