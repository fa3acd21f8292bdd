package rawcall

import "unsafe"

// carrier is the memory of a table that is a program of its own.
type carrier struct {
	data []byte                    // begins with the table itself
	seen map[unsafe.Pointer]uint64 // where a copy of what is at an address is
}

// Where a carrier's parts are, in the file and in memory. Pages have 64 KiB at
// most.
const (
	carrierCode     = 0x400000
	carrierDataFile = 0x10000
	carrierData     = carrierCode + carrierDataFile
	carrierHead     = 0x100 // the ELF header and three program headers
)

// put adds data and returns its address in the carrier.
func (c *carrier) put(data []byte) uint64 {
	for len(c.data)%8 != 0 {
		c.data = append(c.data, 0)
	}
	at := uint64(carrierData + len(c.data))
	c.data = append(c.data, data...)
	return at
}

// copyOf adds what is at p, once, and returns its address in the carrier.
func (c *carrier) copyOf(p unsafe.Pointer, size uintptr) uint64 {
	at, ok := c.seen[p]
	if !ok {
		at = c.put(unsafe.Slice((*byte)(p), size))
		c.seen[p] = at
	}
	return at
}

// raw is the memory of a list.
func raw[T any](list []T) []byte {
	var one T
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(list))), uintptr(len(list))*unsafe.Sizeof(one))
}
