//go:build (amd64 || arm64) && !purego

package rawcall

import (
	"bytes"
	"debug/elf"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// TestLayout compares table and op with what the assembly knows.
func TestLayout(t *testing.T) {
	var o Op
	var tab table
	for _, row := range []struct {
		name      string
		got, want uintptr
	}{
		{"Op", unsafe.Sizeof(o), 128}, {"Op.args", unsafe.Offsetof(o.args), 8}, {"Op.indirect", unsafe.Offsetof(o.indirect), 56},
		{"Op.Flags", unsafe.Offsetof(o.Flags), 64}, {"Op.store", unsafe.Offsetof(o.store), 72}, {"Op.Skip", unsafe.Offsetof(o.Skip), 80},
		{"Op.msg", unsafe.Offsetof(o.msg), 88}, {"Op.Exit", unsafe.Offsetof(o.Exit), 104}, {"Op.Missing", unsafe.Offsetof(o.Missing), 112},
		{"table.cloneNr", unsafe.Offsetof(tab.cloneNr), 136}, {"table.cloneArg2", unsafe.Offsetof(tab.cloneArg2), 144},
		{"table.allMask", unsafe.Offsetof(tab.allMask), 16}, {"table.oldMask", unsafe.Offsetof(tab.oldMask), 24},
		{"table.ops", unsafe.Offsetof(tab.ops), 32}, {"table.errors", unsafe.Offsetof(tab.errors), 48}, {"table.iov", unsafe.Offsetof(tab.iov), 56},
		{"Ignore", uintptr(Ignore), 1}, {"NonZero", uintptr(NonZero), 2}, {"Zero", uintptr(Zero), 4},
		{"Quiet", uintptr(Quiet), 8}, {"Unknown", uintptr(Unknown), 16}, {"Fork", uintptr(Fork), 32},
	} {
		if row.got != row.want {
			t.Errorf("%s is %d, the assembly thinks %d", row.name, row.got, row.want)
		}
	}
}

// TestCarrierIsPlain: loaders and tools that inspect programs take it for an
// ordinary one, with nothing that is both writable and executable.
func TestCarrierIsPlain(t *testing.T) {
	b := Carrier("test: ", 0)
	b.Call("exit", unix.SYS_EXIT_GROUP, 7)
	file, err := b.file()
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(file)
	if _, err := unix.Pwrite(file, []byte{0}, 0); err == nil {
		t.Error("the file can be written to")
	}
	f, err := elf.NewFile(bytes.NewReader(append(b.carrier.elf(), make([]byte, carrierDataFile)...)))
	if err != nil {
		t.Fatal(err)
	}
	if f.Type != elf.ET_EXEC || f.Entry != carrierCode+carrierHead {
		t.Errorf("type %v, entry %#x", f.Type, f.Entry)
	}
	for _, p := range f.Progs {
		if p.Flags&(elf.PF_X|elf.PF_W) == elf.PF_X|elf.PF_W {
			t.Errorf("%v is writable and executable", p.ProgHeader)
		}
	}
}
