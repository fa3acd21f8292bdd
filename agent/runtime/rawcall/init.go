//go:build (amd64 || arm64) && !purego

package rawcall

import (
	"bytes"
	"encoding/binary"
	"unsafe"
)

// initCode is the address of the first process's program, which is written in
// assembly and uses nothing of ours; holdCode is a pod's. codeEnd follows them.
var initCode, holdCode uintptr

const (
	codeEnd = 0x7c0de0ed // appears twice
	codeMax = 2048       // bytes; init has about 400
)

// InitFile returns an executable file for the first process of a pid namespace: it
// runs what its first argument names, with the others as arguments, passes signals
// on to that, waits for every process that ends, and ends with the status of the program it
// ran. It is a few hundred bytes, so that no second Go program stays in memory.
func InitFile() []byte { return programFile(&initCode) }

// HoldFile returns an executable file that does nothing but wait. It reaps the
// processes that end below it, and exits with 0 when it is asked to end.
func HoldFile() []byte { return programFile(&holdCode) }

// programFile puts a header before a program.
func programFile(at *uintptr) []byte {
	code := unsafe.Slice((*byte)(unsafe.Pointer(*(**byte)(unsafe.Pointer(at)))), codeMax)
	end := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, codeEnd), codeEnd)
	n := bytes.Index(code, end)
	if n < 0 {
		panic("the end of a program's code is not where it should be")
	}
	const (
		address = 0x400000
		headers = 64 + 2*56
	)
	file := make([]byte, 0, headers+n)
	file = append(file, "\x7fELF\x02\x01\x01"...) // 64 bit, little-endian
	file = append(file, make([]byte, 9)...)
	u16 := func(v uint16) { file = binary.LittleEndian.AppendUint16(file, v) }
	u32 := func(v uint32) { file = binary.LittleEndian.AppendUint32(file, v) }
	u64 := func(v uint64) { file = binary.LittleEndian.AppendUint64(file, v) }
	u16(2) // an executable
	u16(elfMachine)
	u32(1)
	u64(address + headers) // where it begins
	u64(64)                // program headers, and no sections
	u64(0)
	u32(0)
	for _, v := range []uint16{64, 56, 2, 64, 0, 0} {
		u16(v)
	}
	u32(1) // PT_LOAD: all of it, to read and execute
	u32(4 | 1)
	for _, v := range []uint64{0, address, address, uint64(headers + n), uint64(headers + n), 4096} {
		u64(v)
	}
	u32(0x6474e551) // PT_GNU_STACK: to read and write, no more
	u32(4 | 2)
	for _, v := range []uint64{0, 0, 0, 0, 0, 16} {
		u64(v)
	}
	return append(file, code[:n]...)
}
