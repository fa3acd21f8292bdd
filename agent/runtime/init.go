package runtime

import (
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
)

// makeInit makes the first process's program, a file in memory that nobody can change
// from then on.
type makeInit struct{ Hold bool }

func (s makeInit) String() string {
	if s.Hold {
		return "make a program of our own, that waits, in sealed memory"
	}
	return "make init, a program of our own, in sealed memory"
}

func (s makeInit) compile(b *builder, in *inputs) {
	const (
		sealable = unix.MFD_CLOEXEC | unix.MFD_ALLOW_SEALING
		seals    = unix.F_SEAL_SEAL | unix.F_SEAL_SHRINK | unix.F_SEAL_GROW | unix.F_SEAL_WRITE
	)
	file, c := rawcall.InitFile(), b.Cell("init")
	if s.Hold {
		file = rawcall.HoldFile()
	}
	ask := b.CallInto(c, "make init", unix.SYS_MEMFD_CREATE, "init", sealable|unix.MFD_EXEC)
	ask.Flags, ask.Skip = rawcall.Ignore, 1 // before Linux 6.3 there is no such flag, and no need for it
	b.CallInto(c, "make init", unix.SYS_MEMFD_CREATE, "init", sealable)
	b.Call("write init", unix.SYS_WRITE, c, b.Bytes(file), len(file))
	b.Call("seal init", unix.SYS_FCNTL, c, unix.F_ADD_SEALS, seals)
}

// initName is what the first process is called, when it is init.
func (p *Plan) initName() string {
	switch {
	case p.Spec.Hold:
		return podArg
	case !p.Spec.Init:
		return ""
	case p.HandOver:
		return rawcall.UnitInit
	}
	return rawcall.Init
}
