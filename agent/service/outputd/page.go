package outputd

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A page is the reader's notes on one pipe and what it has read of it: a file in
// memory that outlives the reader. Everything that changes is in one of two turns,
// and a single store makes the other one current, so that a page is consistent
// whenever its reader is killed.
type page struct {
	fd   int
	mem  []byte
	head *head

	vector unix.Iovec // what a message points to
	rights []byte
}

const (
	headRoom = 4096
	dataRoom = 64 << 10 // as much as a pipe holds
	pageRoom = headRoom + dataRoom
)

// magic begins each page. Another layout needs another one; a reader that finds
// one it doesn't know must leave the pipe to a newer reader.
var magic = [8]byte{'n', 's', 'r', 'u', 'n', '-', 'o', '1'}

// head is what a page begins with. Its layout is kept in memory across an upgrade.
type head struct {
	magic   [8]byte
	current uint32 // which turn is current
	length  uint32 // of the handoff
	handoff [512]byte
	turns   [2]turn
}

// turn is how far a pipe has been read, and what of that has gone out.
type turn struct {
	end   int64 // in the file: after what was read; splice writes it
	begin int64 // of what hasn't gone out before this turn
	spot  int64 // the position of the output file before the write, plus one; zero: nothing was begun
	send  mmsghdr
}

// mmsghdr is the kernel's: sendmmsg writes how many bytes went out. Addresses are
// numbers here, because those of an earlier reader mean nothing to Go.
type mmsghdr struct {
	name, nameLen       uintptr
	vector, vectorLen   uintptr
	control, controlLen uintptr
	flags               uintptr
	sent                uint32
	_                   uint32
}

func newPage(handoff []byte) (*page, error) {
	fd, err := unix.MemfdCreate("nsrun-output", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("make a file in memory: %w", err)
	}
	if err = unix.Ftruncate(fd, pageRoom); err == nil {
		var p *page
		if p, err = mapPage(fd); err == nil {
			p.head.length = uint32(copy(p.head.handoff[:], handoff))
			p.turnTo(headRoom, headRoom)
			p.head.magic = magic
			return p, nil
		}
	}
	unix.Close(fd)
	return nil, fmt.Errorf("make a file in memory: %w", err)
}

var errNoPage = errors.New("not a page of this reader's")

// openPage takes over the page of an earlier reader.
func openPage(fd int) (*page, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG || st.Size != pageRoom {
		return nil, errNoPage
	}
	p, err := mapPage(fd)
	if err != nil {
		return nil, errNoPage // a log file of that size, open for writing only
	}
	if p.head.magic != magic || p.head.length > uint32(len(p.head.handoff)) {
		unix.Munmap(p.mem)
		return nil, errNoPage
	}
	return p, nil
}

func mapPage(fd int) (*page, error) {
	mem, err := unix.Mmap(fd, 0, pageRoom, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	return &page{fd: fd, mem: mem, head: (*head)(unsafe.Pointer(&mem[0]))}, nil
}

func (p *page) close() {
	unix.Munmap(p.mem)
	unix.Close(p.fd)
}

func (p *page) handoff() string { return string(p.head.handoff[:p.head.length]) }

func (p *page) turn() *turn { return &p.head.turns[atomic.LoadUint32(&p.head.current)&1] }

// turnTo begins a turn.
func (p *page) turnTo(begin, end int64) {
	next := 1 - atomic.LoadUint32(&p.head.current)&1
	p.head.turns[next] = turn{begin: begin, end: end}
	atomic.StoreUint32(&p.head.current, next)
}

// sent is where what hasn't gone out begins.
func (t *turn) sent() int64 { return t.begin + int64(atomic.LoadUint32(&t.send.sent)) }

// fill moves what a pipe has into the page. The error is EAGAIN when the pipe is
// empty; ended says that there never will be anything.
func (p *page) fill(pipe int) (ended bool, err error) {
	p.makeRoom()
	t := p.turn()
	room := pageRoom - atomic.LoadInt64(&t.end)
	if room == 0 {
		return false, nil
	}
	for {
		n, err := unix.Splice(pipe, nil, p.fd, &t.end, int(room), unix.SPLICE_F_NONBLOCK)
		if err != unix.EINTR {
			return n == 0 && err == nil, err
		}
	}
}

// makeRoom moves what is left to the front, once it fits before where it is.
func (p *page) makeRoom() {
	t := p.turn()
	from, end := t.sent(), atomic.LoadInt64(&t.end)
	switch {
	case from == end && end > headRoom:
		p.mem[headRoom-1] = p.mem[from-1] // for atStart
		p.turnTo(headRoom, headRoom)
		if end > headRoom+dataRoom/4 { // a burst: keep no memory for the next one
			unix.Fallocate(p.fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, headRoom, dataRoom)
		}
	case end == pageRoom && end-from <= from-headRoom:
		copy(p.mem[headRoom-1:], p.mem[from-1:end])
		p.turnTo(headRoom, headRoom+end-from)
	}
}

// atStart says whether what is to go out next begins a line: the byte before it tells.
// A new page has none there.
func (p *page) atStart() bool {
	last := p.mem[p.turn().sent()-1]
	return last == '\n' || last == 0
}

// next returns what is to go out: whole lines, or all of it when that is asked
// for, or when a line is so long that there will be no room for its end.
func (p *page) next(all bool) []byte {
	t := p.turn()
	from, end := t.sent(), atomic.LoadInt64(&t.end)
	data := p.mem[from:end]
	lines := bytes.LastIndexByte(data, '\n') + 1
	if all || lines == 0 && end == pageRoom && end-from > from-headRoom {
		return data
	}
	return data[:lines]
}
