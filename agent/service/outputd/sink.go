package outputd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/outputpipe"
)

// send puts data, which is p's next, into a socket, with a process named as the
// writer. It returns EAGAIN when the socket is full. It takes all of it or a part;
// the page knows how much.
func (p *page) send(socket int, data []byte, who *unix.Ucred) error {
	t := p.turn()
	if atomic.LoadUint32(&t.send.sent) > 0 {
		p.turnTo(t.sent(), atomic.LoadInt64(&t.end))
		t = p.turn()
	}
	p.vector = unix.Iovec{Base: &data[0]}
	p.vector.SetLen(len(data))
	p.rights = unix.UnixCredentials(who)
	t.send = mmsghdr{
		vector: address(&p.vector), vectorLen: 1,
		control: address(&p.rights[0]), controlLen: uintptr(len(p.rights)),
	}
	_, _, errno := unix.Syscall6(unix.SYS_SENDMMSG, uintptr(socket), uintptr(unsafe.Pointer(&t.send)), 1, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0)
	runtime.KeepAlive(p)
	if errno != 0 {
		return errno
	}
	return nil
}

// address is the address of something in the page, which never moves.
func address[T any](p *T) uintptr { return uintptr(unsafe.Pointer(p)) }

// write appends data, which is p's next, to a file. The file's own position tells
// the next reader how much of that was done: it belongs to the
// descriptor, which outlives us.
func (p *page) write(file int, data []byte) error {
	t := p.turn()
	from := io.SeekCurrent
	if flags, err := unix.FcntlInt(uintptr(file), unix.F_GETFL, 0); err == nil && flags&unix.O_APPEND != 0 {
		from = io.SeekEnd // where the kernel will write
	}
	spot, err := unix.Seek(file, 0, from)
	if err != nil {
		spot = -1 // not a file after all: nothing will tell
	}
	atomic.StoreInt64(&t.spot, spot+1)
	n, err := unix.Write(file, data)
	if err != nil {
		atomic.StoreInt64(&t.spot, 0)
		return err
	}
	p.turnTo(t.sent()+int64(n), atomic.LoadInt64(&t.end))
	return nil
}

// skip gives up data, which is p's next.
func (p *page) skip(data []byte) {
	t := p.turn()
	p.turnTo(t.sent()+int64(len(data)), atomic.LoadInt64(&t.end))
}

// recoverWrite finds out whether an earlier reader was killed right after a write.
func (p *page) recoverWrite(file int) {
	t := p.turn()
	before := atomic.LoadInt64(&t.spot)
	if before == 0 {
		return
	}
	written := int64(0)
	if now, err := unix.Seek(file, 0, io.SeekCurrent); err == nil {
		written = now + 1 - before
	}
	end := atomic.LoadInt64(&t.end)
	p.turnTo(min(t.sent()+max(written, 0), end), end)
}

// full says that an error only means "try again later".
func full(err error) bool { return errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) }

// journalStreams is where journald takes programs' output.
const journalStreams = "/run/systemd/journal/stdout"

// openJournal opens a stream as systemd does for a unit.
func openJournal(socket string, l outputpipe.Handoff) (int, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open a socket: %w", err)
	}
	err = unix.Connect(fd, &unix.SockaddrUnix{Name: socket})
	if err == nil {
		const info, prefixed, toSyslog, toKernel, toConsole = 6, 1, 0, 0, 0
		head := fmt.Appendf(nil, "%s\n%s\n%d\n%d\n%d\n%d\n%d\n", cmp.Or(l.Tag, "nsrun"), l.Unit, info, prefixed, toSyslog, toKernel, toConsole)
		_, err = unix.Write(fd, head)
	}
	if err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("open a stream of the journal's: %w", err)
	}
	return fd, nil
}
