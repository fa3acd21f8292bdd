package outputd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/outputpipe"
)

// Reader reads all pipes of a machine. Those that lead to the journal share a thread:
// a pipe that is never empty gets its turn, like all others. For those that lead to
// files see follow.
type Reader struct {
	socket  int
	poll    int
	store   store
	log     io.Writer
	byFD    map[int32]*stream // those of the journal
	writing atomic.Int32      // how many files are being written to

	mu      sync.Mutex
	streams map[string]*stream // while one is in here its descriptors are open
}

// New returns a reader with what systemd has kept for it, as sd_listen_fds(3)
// tells. Nobody else may have taken these descriptors.
func New(log io.Writer) (*Reader, error) {
	poll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("make a poll: %w", err)
	}
	r := &Reader{socket: -1, poll: poll, log: log, streams: map[string]*stream{}, byFD: map[int32]*stream{}}
	if r.store, err = openStore(os.Getenv("NOTIFY_SOCKET")); err != nil {
		return nil, err
	}
	kept := map[string][]int{}
	for _, fd := range inherited() {
		if fd.name == outputpipe.SocketName {
			r.socket = fd.number
			continue
		}
		kept[fd.name] = append(kept[fd.name], fd.number)
	}
	if r.socket < 0 {
		return nil, errors.New("no socket: systemd starts this, by nsrun-output.socket; see nsrun-output setup")
	}
	for name, fds := range kept {
		r.restore(name, fds)
	}
	return r, r.watch(r.socket, unix.EPOLLIN)
}

// Run reads until the function replaced, which is called at each handoff, returns true: the program
// that runs this starts a newer reader then. At SIGTERM the reader leaves everything to the next one,
// though systemd may empty its store. It returns an error when the poll fails.
func (r *Reader) Run(replaced func() bool) error {
	stop, err := stopRequest()
	if err == nil {
		err = r.watch(stop, 0) // it hangs up
	}
	if err != nil {
		return err
	}
	if err := r.ready(); err != nil {
		return err
	}
	events := make([]unix.EpollEvent, 64)
	for due := time.Now().Add(reportEvery); ; {
		if time.Until(due) <= 0 {
			r.report()
			due = time.Now().Add(reportEvery)
		}
		n, err := unix.EpollWait(r.poll, events, int(max(time.Until(due), 0).Milliseconds())+1)
		if err != nil && err != unix.EINTR {
			return fmt.Errorf("wait for output: %w", err)
		}
		for _, e := range events[:max(n, 0)] {
			if e.Fd == int32(stop) {
				return r.handOver()
			}
			if e.Fd == int32(r.socket) {
				// A process with a thread that hangs in a write can't end, and no other
				// reader would start: then this one goes on.
				if r.writing.Load() == 0 && replaced() {
					return nil
				}
				r.admit()
			} else if s := r.byFD[e.Fd]; s != nil {
				r.serve(s)
			}
		}
	}
}

// stopRequest returns a descriptor that reports a hang-up once systemd asks this process to stop.
func stopRequest() (int, error) {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return -1, fmt.Errorf("wait for signals: %w", err)
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, unix.SIGTERM)
	go func() {
		<-signals
		unix.Close(pipe[1])
	}()
	return pipe[0], nil
}

// admit takes one handoff. The handoff is removed from the socket last, so that a
// reader that is killed in between gets it once more; that reader recognizes by
// name the pipes it already has.
func (r *Reader) admit() {
	text, rights := make([]byte, 1024), make([]byte, unix.CmsgSpace(4*8))
	n, rn, flags, _, err := unix.Recvmsg(r.socket, text, rights, unix.MSG_PEEK|unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		if !full(err) {
			fmt.Fprintf(r.log, "receive a message: %v\n", err)
		}
		return
	}
	fds := rightsOf(rights[:rn])
	handoff, err := outputpipe.Parse(string(text[:n]))
	if err == nil && (len(fds) < 3 || len(fds) > 4 || flags&(unix.MSG_TRUNC|unix.MSG_CTRUNC) != 0) {
		err = fmt.Errorf("%d descriptors came with it in place of 3 or 4", len(fds))
	}
	switch {
	case err != nil:
		fmt.Fprintf(r.log, "a message can't be read: %v\n", err)
		closeAll(fds)
	case r.hasStream(handoff.Name):
		closeAll(fds)
	default:
		err = r.begin(handoff, fds, text[:n])
		if err != nil {
			fmt.Fprintf(r.log, "read %s: %v\n", handoff.Name, err)
			closeAll(fds)
		}
	}
	unix.Recvfrom(r.socket, text[:0], unix.MSG_DONTWAIT)
}

func (r *Reader) hasStream(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.streams[name] != nil
}

// handOver writes handoffs to the next reader. They wait in systemd's socket, so that
// it starts one for them, also when somebody has stopped the service.
func (r *Reader) handOver() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	name, err := unix.Getsockname(r.socket)
	if err != nil {
		return fmt.Errorf("write to the next reader: %w", err)
	}
	own, ok := name.(*unix.SockaddrUnix)
	if !ok || len(r.streams) == 0 {
		return nil
	}
	conn, err := outputpipe.Dial(own.Name)
	if err != nil {
		return fmt.Errorf("write to the next reader: %w", err)
	}
	unix.SetNonblock(conn, true) // nobody takes any out by now
	for _, s := range r.streams {
		if err := s.Send(conn, s.pipe, s.sink, s.process, s.page.fd); err != nil {
			return fmt.Errorf("write to the next reader: %w", err)
		}
	}
	return nil
}

func (r *Reader) begin(handoff outputpipe.Handoff, fds []int, text []byte) (err error) {
	s := &stream{Handoff: handoff, pipe: fds[0], sink: fds[1], process: fds[2], journal: kindOf(fds[1]) == aSocket}
	if len(fds) > 3 {
		s.page, err = openPage(fds[3])
	} else {
		s.page, err = newPage(text)
	}
	if err != nil {
		return err
	}
	r.keep(s)
	return r.add(s)
}

// restore goes on with what an earlier reader has left. The store is unordered.
func (r *Reader) restore(name string, fds []int) {
	s := &stream{pipe: -1, sink: -1, process: -1}
	for _, fd := range fds {
		unix.CloseOnExec(fd)
		switch kindOf(fd) {
		case aPipe:
			s.pipe = fd
		case aProcess:
			s.process = fd
		case inMemory:
			if page, err := openPage(fd); err == nil {
				s.page = page
			}
		default:
			if s.sink < 0 || hungUp(s.sink) { // there may be one from before: see mend
				s.sink = fd
			}
		}
	}
	if s.process < 0 {
		s.process, _ = unix.Dup(s.pipe) // which is not a process that lives
	}
	err := errors.New("a part of it is missing")
	if s.pipe >= 0 && s.sink >= 0 && s.page != nil {
		s.Handoff, err = outputpipe.Parse(s.page.handoff())
	}
	if err != nil {
		fmt.Fprintf(r.log, "resume %s: %v\n", name, err)
		r.store.drop(name)
		closeAll(fds)
		return
	}
	s.journal = kindOf(s.sink) == aSocket
	if err := r.add(s); err != nil {
		fmt.Fprintf(r.log, "resume %s: %v\n", name, err)
	}
}

func (r *Reader) add(s *stream) error {
	unix.SetNonblock(s.pipe, true) // because splice applies its flag to the other end, too
	if s.journal {
		if err := r.watch(s.pipe, unix.EPOLLIN); err != nil {
			return err
		}
		r.byFD[int32(s.pipe)] = s
	}
	r.mu.Lock()
	r.streams[s.Name] = s
	r.mu.Unlock()
	if s.journal {
		r.serve(s)
	} else {
		go r.follow(s)
	}
	return nil
}

func (r *Reader) watch(fd int, events uint32) error {
	if err := unix.EpollCtl(r.poll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: events, Fd: int32(fd)}); err != nil {
		return fmt.Errorf("watch a descriptor: %w", err)
	}
	return nil
}

func (r *Reader) unwatch(fd int) { unix.EpollCtl(r.poll, unix.EPOLL_CTL_DEL, fd, nil) }

// serve gives a stream its turn. While its sink is full nobody reads its pipe.
func (r *Reader) serve(s *stream) {
	over, err := s.move()
	if err != nil && !full(err) && !over {
		r.reopenJournal(s, err)
		return
	}
	if over {
		r.end(s)
		return
	}
	if waits := full(err); waits != s.waits {
		r.wait(s, waits)
	}
}

// wait schedules a stream's next turn for when its sink has room, or when its pipe has data.
func (r *Reader) wait(s *stream, waits bool) {
	from, to, events := s.pipe, s.sink, uint32(unix.EPOLLOUT)
	if !waits {
		from, to, events = s.sink, s.pipe, unix.EPOLLIN
	}
	r.unwatch(from)
	if err := r.watch(to, events); err != nil {
		fmt.Fprintf(r.log, "%s: %v\n", s.Name, err)
	}
	r.byFD[int32(to)], s.waits = s, waits
}

// reopenJournal is for a journal that takes nothing any more. The program must not be blocked by
// that. journald may have lost its streams: then a new stream is opened, once.
func (r *Reader) reopenJournal(s *stream, cause error) {
	if s.waits {
		r.wait(s, false)
	}
	if r.warnOnce(s, cause) {
		if sink, err := openJournal(journalStreams, s.Handoff); err == nil {
			unix.Close(s.sink)
			s.sink = sink
			if err := r.store.keep(s.Name, sink); err != nil {
				fmt.Fprintf(r.log, "keep %s over a restart: %v\n", s.Name, err)
			}
			return
		}
	}
	s.page.skip(s.page.next(true))
}

// warnOnce says once why a sink takes nothing, until it does again.
func (r *Reader) warnOnce(s *stream, cause error) (first bool) {
	if s.failed {
		return false
	}
	s.failed = true
	fmt.Fprintf(r.log, "%s: write its output: %v\n", cmp.Or(s.Unit, s.Name), cause)
	return true
}

func (r *Reader) keep(s *stream) {
	if err := r.store.keep(s.Name, s.pipe, s.sink, s.process, s.page.fd); err != nil {
		fmt.Fprintf(r.log, "keep %s over a restart: %v\n", s.Name, err)
	}
}

func (r *Reader) end(s *stream) {
	if s.journal {
		for _, fd := range []int{s.pipe, s.sink} {
			r.unwatch(fd)
			delete(r.byFD, int32(fd))
		}
	}
	r.mu.Lock()
	delete(r.streams, s.Name)
	r.mu.Unlock()
	r.store.drop(s.Name)
	closeAll([]int{s.pipe, s.sink, s.process})
	s.page.close()
}

// hungUp says that nobody is at the other end of a socket.
func hungUp(fd int) bool {
	poll := []unix.PollFd{{Fd: int32(fd)}}
	n, err := unix.Poll(poll, 0)
	return n == 1 && err == nil && poll[0].Revents&(unix.POLLHUP|unix.POLLERR) != 0
}

func rightsOf(control []byte) []int {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return nil
	}
	var fds []int
	for _, m := range messages {
		if list, err := unix.ParseUnixRights(&m); err == nil {
			fds = append(fds, list...)
		}
	}
	return fds
}

func closeAll(fds []int) {
	for _, fd := range fds {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
}
