package runtime

import (
	"path"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
	"github.com/clusterd/clusterd/unit/run"
)

// atExecveCheck asks execveat whether it would run a program, since Linux 6.14.
const atExecveCheck = 0x10000

// compile finds the program and runs it. Looking first is what lets a start
// fail: once READY=1 is sent, systemd takes the unit for started. faccessat asks
// for the real ids, which are the effective ones by then.
func (s program) compile(b *builder, in *inputs) {
	words := in.secrets.fillAll(s.Argv)
	argv := b.Vector(words)
	envp := b.environment(in)
	if s.Hold {
		s.run(b, in, "", argv, envp)
		return
	}
	list := candidates(words[0], s.Path)
	if strings.Contains(words[0], "/") {
		found := b.Call("run "+s.Argv[0], unix.SYS_FACCESSAT, unix.AT_FDCWD, words[0], unix.X_OK)
		found.Exit, found.Missing = ExitNotExecutable, ExitNotFound
		s.run(b, in, words[0], argv, envp)
		return
	}
	for _, c := range list {
		b.WhenDone(func() { s.run(b, in, c, argv, envp) },
			"find "+s.shown(c), unix.SYS_FACCESSAT, unix.AT_FDCWD, c, unix.X_OK)
	}
	for _, c := range list {
		b.WhenDone(func() {
			b.Call("run "+s.shown(c), unix.SYS_FACCESSAT, unix.AT_FDCWD, c, unix.X_OK).Exit = ExitNotExecutable
		}, "find "+s.shown(c), unix.SYS_FACCESSAT, unix.AT_FDCWD, c, unix.F_OK)
	}
	nothing := b.Call("find "+s.Argv[0]+" in "+s.Path, unix.SYS_OPENAT, unix.AT_FDCWD, "", unix.O_PATH, 0) // always ENOENT
	nothing.Missing = ExitNotFound
}

// shown is what errors call the program's file. Its name may have come from a secret.
func (s program) shown(file string) string {
	if !s.Hold && run.HasPlaceholder(s.Argv[0]) {
		return s.Argv[0]
	}
	return file
}

// environment lays out the program's environment. HOME is known only after the
// gate, so its slot points into the gate message, unless somebody has set it.
func (b *builder) environment(in *inputs) uint64 {
	list := in.env
	if !HasEnv(list, "HOME") {
		list = append([]string{""}, list...)
	}
	v := make([]uintptr, len(list)+1)
	for i, entry := range list {
		if entry == "" {
			v[i] = uintptr(unsafe.Pointer(&in.message.home[0]))
			continue
		}
		v[i] = uintptr(b.Text(entry))
	}
	b.Keep(in.message)
	return b.Words(v)
}

// candidates returns the files a command name without a slash may stand for.
func candidates(name, list string) []string {
	var files []string
	for _, dir := range strings.Split(list, ":") {
		if path.IsAbs(dir) { // an empty or relative entry would mean the working directory
			files = append(files, path.Join(dir, name))
		}
	}
	return files
}

// run says READY=1 and becomes the program.
func (s program) run(b *builder, in *inputs, file string, argv, envp uint64) {
	// A kernel that can't be asked answers EINVAL; the real call will tell.
	if !s.Hold {
		ask := b.Call("run "+s.shown(file), unix.SYS_EXECVEAT, unix.AT_FDCWD, file, argv, envp, atExecveCheck)
		ask.Flags, ask.Exit, ask.Missing = rawcall.Unknown, ExitNotExecutable, ExitNotFound
	}
	if s.Asked != 0 { // as late as possible; after the filter it might be refused
		s.Asked.compile(b, 0)
	}
	for fd, end := range in.outlets { // this late, so that errors still go to our own standard error
		if end > 0 {
			b.Call("take an output that can be opened by name", unix.SYS_DUP3, end, fd, 0)
		}
	}
	// Last of all: what comes before opens files.
	setLimits{s.Files}.compile(b, in)
	if b.seal != nil {
		b.seal()
	}
	if s.Ready {
		const ready = "READY=1"
		b.Call("tell systemd "+ready, unix.SYS_SENDTO, in.notify, ready, len(ready), unix.MSG_NOSIGNAL, 0, 0)
	}
	b.TakeSignals()
	if s.Init != "" {
		argv := b.Vector(append([]string{s.Init, file}, in.secrets.fillAll(s.Argv)...))
		b.Call("run init", unix.SYS_EXECVEAT, b.Cell("init"), "", argv, envp, unix.AT_EMPTY_PATH)
		return
	}
	exec := b.Call("run "+s.shown(file), unix.SYS_EXECVE, file, argv, envp)
	exec.Exit, exec.Missing = ExitNotExecutable, ExitNotFound
}
