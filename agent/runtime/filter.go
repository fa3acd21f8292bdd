package runtime

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/seccomp"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// lockDown are the steps, the last before a program is looked for, by which a
// process gives up what the program must not have. The caller is root of the
// namespace it is in.
func lockDown(s Security, caps capSet, user becomeUser) []Step {
	drop := []Step{dropBounding{caps}, user, keepCaps{caps}}
	filter := []Step{filterCalls{Caps: caps, Profile: s.Seccomp, First: s.NewPrivileges}}
	if s.Seccomp == store.SeccompUnconfined {
		filter = nil
	}
	if s.NewPrivileges {
		// The kernel accepts a filter only from a process that can't gain privileges or
		// has them all. So the filter comes first, and must allow what follows.
		return append(filter, drop...)
	}
	return append(append(drop, noNewPrivileges{}), filter...)
}

func (s filterCalls) String() string {
	if s.Profile != "" {
		return "system call filter: profile " + s.Profile
	}
	text := "system call filter: " + seccomp.BuiltinName
	if open := capSet(seccomp.Concerns(uint64(s.Caps))); open != 0 {
		text += ", with what " + open.String() + " opens"
	}
	return text + "; other calls answer EPERM, newer ones ENOSYS, those of foreign architectures kill"
}

func (s filterCalls) compile(b *builder, in *inputs) {
	f := in.filter
	if f == nil {
		f = seccomp.Builtin(uint64(s.Caps))
	}
	prog := make([]byte, unsafe.Sizeof(unix.SockFprog{}))
	binary.NativeEndian.PutUint16(prog, uint16(len(f.Code)))
	*(*uintptr)(unsafe.Pointer(&prog[unsafe.Offsetof(unix.SockFprog{}.Filter)])) = uintptr(b.Bytes(filterBytes(f.Code)))
	at := b.Bytes(prog)
	set := func() {
		b.Call("set the system call filter", unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, uint64(f.Flags), at)
	}
	if s.First {
		set()
		return
	}
	// When the program is found: a filter somebody wrote years ago may not allow the
	// calls needed to find it.
	b.seal = set
}

// filterBytes are a filter's instructions as the kernel reads them.
func filterBytes(code []unix.SockFilter) []byte {
	raw := make([]byte, 0, len(code)*unix.SizeofSockFilter)
	for _, ins := range code {
		raw = binary.NativeEndian.AppendUint16(raw, ins.Code)
		raw = append(raw, ins.Jt, ins.Jf)
		raw = binary.NativeEndian.AppendUint32(raw, ins.K)
	}
	return raw
}

// profileMax bounds a profile's file, in bytes; moby's has 18,000.
const profileMax = 1 << 20

// profileFilter returns the filter of a profile in a file, and its name for a
// record.
func (d *Dir) profileFilter(file string, caps capSet) (f *seccomp.Filter, name string, err error) {
	if name, err = d.compileProfile(file, uint64(caps)); err == nil {
		f, err = d.savedFilter(name)
	}
	return f, name, err
}

// compileProfile compiles the profile in a file, once, and keeps the filter,
// under a name that identifies its source. So a file that changes is a new filter,
// and a container that runs keeps its own.
func (d *Dir) compileProfile(file string, caps uint64) (name string, err error) {
	text, err := readProfile(file)
	if err != nil {
		return "", fmt.Errorf("--security-opt=seccomp=%s: %w", file, err)
	}
	var uname unix.Utsname
	if err := unix.Uname(&uname); err != nil {
		return "", fmt.Errorf("uname: %w", err)
	}
	release := unix.ByteSliceToString(uname.Release[:])
	sum := sha256.New()
	fmt.Fprintf(sum, "%d %s %x\n", seccomp.Revision, release, caps)
	sum.Write(text)
	name = hex.EncodeToString(sum.Sum(nil))
	if _, err = d.savedFilter(name); err == nil {
		return name, nil
	}
	profile, err := seccomp.Parse(text)
	var f *seccomp.Filter
	if err == nil {
		f, err = profile.Compile(seccomp.Target{Kernel: release, Has: func(c string) bool {
			n, ok := capNumber(c)
			return ok && capSet(caps).has(n)
		}})
	}
	if err != nil {
		return "", fmt.Errorf("--security-opt=seccomp=%s: %w", file, err)
	}
	return name, d.saveFilter(name, f)
}

func readProfile(file string) ([]byte, error) {
	info, err := os.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errors.New("no such file; name a file with a docker seccomp profile, or write unconfined or builtin")
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > profileMax:
		return nil, fmt.Errorf("must be a file of at most %d bytes", profileMax)
	}
	return kvfile.ReadFile(file)
}

func (d *Dir) filterFile(name string) string { return d.Path("seccomp", name) }

// savedFilter returns the filter that a record names; nil is the built-in one,
// or none if the record says so. Other processes of a container get their filter this way.
func (d *Dir) savedFilter(name string) (*seccomp.Filter, error) {
	if name == "" || name == store.SeccompUnconfined {
		return nil, nil
	}
	data, err := kvfile.ReadFile(d.filterFile(name))
	if err != nil {
		return nil, err
	}
	const flagsSize = 4
	if len(data) < flagsSize+unix.SizeofSockFilter || (len(data)-flagsSize)%unix.SizeofSockFilter != 0 {
		return nil, fmt.Errorf("read %s: %d bytes are not a filter", d.filterFile(name), len(data))
	}
	f := &seccomp.Filter{Flags: binary.NativeEndian.Uint32(data)}
	for data = data[flagsSize:]; len(data) > 0; data = data[unix.SizeofSockFilter:] {
		f.Code = append(f.Code, unix.SockFilter{
			Code: binary.NativeEndian.Uint16(data), Jt: data[2], Jf: data[3], K: binary.NativeEndian.Uint32(data[4:]),
		})
	}
	return f, nil
}

// filtersMax is how many compiled profiles are kept beside those in use.
const filtersMax = 64

// saveFilter keeps a compiled profile. Those that no container has are dropped
// when there are too many: they would only have to be compiled again.
func (d *Dir) saveFilter(name string, f *seccomp.Filter) error {
	dir := d.Path("seccomp")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	kept, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if len(kept) >= filtersMax {
		all, err := d.List()
		if err != nil {
			return err
		}
		used := map[string]bool{}
		for _, c := range all {
			used[c.Seccomp] = true
		}
		for _, e := range kept {
			if !used[e.Name()] {
				os.Remove(filepath.Join(dir, e.Name())) // another nsrun may have been quicker
			}
		}
	}
	data := append(binary.NativeEndian.AppendUint32(nil, f.Flags), filterBytes(f.Code)...)
	if err := atomicfile.WritePrivate(d.filterFile(name), data); err != nil { // two may compile the same at once
		return fmt.Errorf("keep the compiled profile: %w", err)
	}
	return nil
}
