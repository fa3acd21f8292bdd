package rawcall

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// firstFree is the lowest descriptor that random tables find free, whatever the
// test, or Go's runtime, has open.
const firstFree = 64

// seeds is how many random tables are tried.
const seeds = 80

// shared is the memory that a random table works on. It is a file's, so that we
// see what the child left there.
type shared struct {
	files   [8]int32 // cells for descriptors
	numbers [8]int32 // cells for what read, write and others return
	buffer  [64]byte
}

// TestInterpreter runs random tables by the assembly and by interpret, which must
// agree on the exit code, on what is printed, and on what is in the cells. The
// interpreter has a process of its own to start from: this test, run once more.
func TestInterpreter(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	const interpreterDir = "TABLE_INTERPRETER_DIR"
	if dir := os.Getenv(interpreterDir); dir != "" {
		fmt.Print(strings.Join(outcomes(t, dir, func(b *Builder) (int, error) {
			b.asClone(&Clone{ExitSignal: uint64(unix.SIGCHLD)})
			b.finish()
			pid, errno := spawnInterpreted(b.t)
			runtime.KeepAlive(b)
			if errno != 0 {
				return 0, syscall.Errno(errno)
			}
			return int(pid), nil
		}), "\n"))
		os.Exit(0)
	}

	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "text"), []byte("some text to read, and more of it"), 0o600); err != nil {
		t.Fatal(err)
	}
	again := exec.Command("/proc/self/exe", "-test.run=^TestInterpreter$")
	again.Env = append(os.Environ(), interpreterDir+"="+dir)
	said, err := again.CombinedOutput()
	interpreted := strings.Split(string(said), "\n")
	if err != nil || len(interpreted) != seeds {
		t.Fatalf("the interpreter's process: %v\n%s", err, said)
	}
	for seed, assembly := range outcomes(t, dir, func(b *Builder) (int, error) {
		return b.Start(Clone{Flags: unix.CLONE_VM | unix.CLONE_VFORK, ExitSignal: uint64(unix.SIGCHLD)})
	}) {
		if interpreted[seed] != assembly {
			t.Errorf("seed %d:\nassembly:    %s\ninterpreter: %s", seed, assembly, interpreted[seed])
		}
	}
}

// outcomes has start run the table of each seed, and returns all that each leaves
// behind, in a line.
func outcomes(t *testing.T, dir string, start func(*Builder) (pid int, err error)) []string {
	takeDescriptors(t)
	memory := mapShared(t, filepath.Join(dir, "memory"))
	list := make([]string, seeds)
	for seed := range list {
		b := randomTable(uint64(seed), memory, dir)
		pid, err := start(b)
		if err != nil {
			t.Fatal(err)
		}
		status := Wait(pid)
		said, err := os.ReadFile(filepath.Join(dir, "said"))
		if err != nil {
			t.Fatal(err)
		}
		list[seed] = fmt.Sprintf("exit %d, says %q, files %d, numbers %d, buffer %q",
			status.ExitStatus(), said, memory.files, memory.numbers, memory.buffer)
	}
	return list
}

// takeDescriptors takes all below firstFree, until the test ends.
func takeDescriptors(t *testing.T) {
	r, w, err := os.Pipe() // with the first one, Go's runtime opens what it polls with
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	w.Close()
	for {
		fd, err := unix.FcntlInt(0, unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		if fd >= firstFree {
			unix.Close(fd)
			return
		}
		t.Cleanup(func() { unix.Close(fd) })
	}
}

// mapShared makes the file and returns its content.
func mapShared(t *testing.T, name string) *shared {
	const size = int(unsafe.Sizeof(shared{}))
	file, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := file.Truncate(int64(size)); err != nil {
		t.Fatal(err)
	}
	data, err := unix.Mmap(int(file.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Munmap(data) })
	return (*shared)(unsafe.Pointer(unsafe.SliceData(data)))
}

// randomTable returns the table of a seed. Its calls touch nothing but m, which is
// as new, files in dir, and descriptors from firstFree on.
func randomTable(seed uint64, m *shared, dir string) *Builder {
	*m = shared{}
	for i := range m.files {
		m.files[i], m.numbers[i] = -1, []int32{-1, 0, -1, 3, -1, 16, -1, 60}[i]
	}
	b := New("test: ")
	b.Call("open standard error", unix.SYS_OPENAT, unix.AT_FDCWD, filepath.Join(dir, "said"), unix.O_CREAT|unix.O_TRUNC|unix.O_WRONLY, 0o600)
	b.Call("take standard error", unix.SYS_DUP3, firstFree, 2, 0)
	b.Call("close the other", unix.SYS_CLOSE, firstFree)
	b.CallInto(&m.files[0], "open a file", unix.SYS_OPENAT, unix.AT_FDCWD, filepath.Join(dir, "text"), unix.O_RDONLY, 0)
	b.Call("make a pipe", unix.SYS_PIPE2, Pin(b, &m.files[1]), unix.O_NONBLOCK)
	r := rand.New(rand.NewPCG(seed, 0))
	for i := range 40 {
		addRandomCall(b, r, m, dir, fmt.Sprint("call ", i))
	}
	if r.IntN(2) == 0 {
		b.Call("exit", unix.SYS_EXIT_GROUP, r.IntN(100))
	}
	return b
}

func addRandomCall(b *Builder, r *rand.Rand, m *shared, dir, what string) {
	const noSuchCall = 5000
	file := func() *int32 { return &m.files[r.IntN(len(m.files))] }
	number := func() *int32 { return &m.numbers[r.IntN(len(m.numbers))] }
	path := func() string {
		return filepath.Join(dir, []string{"", "text", "text", "text", "nosuch", "text/below"}[r.IntN(6)])
	}
	result := number()
	var o *Op
	switch r.IntN(14) {
	case 0:
		result = nil // differs from process to process
		o = b.Call(what, unix.SYS_GETPID)
	case 1:
		o = b.Call(what, unix.SYS_CLOSE, file())
	case 2:
		result = file()
		o = b.Call(what, unix.SYS_DUP3, file(), file(), r.IntN(2)*unix.O_CLOEXEC)
	case 3:
		result = file()
		o = b.Call(what, unix.SYS_DUP3, file(), firstFree+r.IntN(20), 0)
	case 4, 5:
		result = file()
		o = b.Call(what, unix.SYS_OPENAT, unix.AT_FDCWD, path(), unix.O_RDONLY, 0)
	case 6:
		o = b.Call(what, unix.SYS_READ, file(), Pin(b, &m.buffer), number())
	case 7:
		o = b.Call(what, unix.SYS_PREAD64, file(), Pin(b, &m.buffer), r.IntN(20), number())
	case 8: // no more than the text has: what comes after it differs from process to process
		o = b.Call(what, unix.SYS_WRITE, file(), "what is written to a pipe, as long as the buffer that it comes to", r.IntN(60))
	case 9:
		o = b.Call(what, unix.SYS_PIPE2, Pin(b, &m.files[r.IntN(len(m.files)-1)]), unix.O_NONBLOCK)
	case 10:
		o = b.Call(what, unix.SYS_PRCTL, unix.PR_CAPBSET_READ, r.IntN(80), 0, 0, 0)
	case 11:
		o = b.Call(what, unix.SYS_PRCTL, unix.PR_GET_NO_NEW_PRIVS, 0, 0, number(), number())
	case 12:
		o = b.Call(what, unix.SYS_FACCESSAT, unix.AT_FDCWD, path(), 0)
	case 13:
		o = b.Call(what, []uintptr{unix.SYS_SPLICE, noSuchCall}[r.IntN(2)], file(), 0, file(), 0, number(), number())
	}
	if result != nil && r.IntN(3) != 0 {
		o.store = Pin(b, result)
	}
	for _, flag := range []struct {
		flag Flags
		of   int
	}{{NonZero, 8}, {Zero, 8}, {Quiet, 4}, {Unknown, 4}, {Fork, 4}} {
		if r.IntN(flag.of) == 0 {
			o.Flags |= flag.flag
		}
	}
	if r.IntN(12) != 0 {
		o.Flags |= Ignore
	}
	if r.IntN(3) == 0 {
		o.Skip = uint64(r.IntN(4))
	}
	o.Exit, o.Missing = uint64(r.IntN(100)), uint64(100+r.IntN(100))
	if r.IntN(40) == 0 {
		// The new process goes first, to its end, through the same calls. It shares our
		// descriptors: the kernel wakes us before it closes those of a process that ends, so
		// a pipe of its own might be open or closed by the time we look.
		fork := b.Fork(nil, "fork", unix.CLONE_VFORK|unix.CLONE_FILES)
		fork.Flags, fork.Skip = Fork, uint64(r.IntN(4))
	}
}
