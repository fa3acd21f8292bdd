package runtime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/outputpipe"
)

// Programs open their standard output and error by name: /dev/stdout,
// /proc/self/fd/2, /proc/1/fd/1. A socket can't be opened that way, and nothing in
// a container can open what belongs to the machine's root. Then there has to be a
// pipe in between, and a process that reads it.

// outlet is what standard output or error needs for that.
type outlet int

const (
	asItIs   outlet = iota // any process in there may open it
	openedUp               // a pipe whose mode can be changed so that any process may open it
	copied                 // a pipe in between that nsrun reads
	readFor                // a pipe in between that this machine's reader reads
)

// Outlets are what a container's standard output and error need.
type Outlets struct {
	Out, Err outlet
	Same     bool // both are the same file: they get the same pipe, or lines would be reordered
}

// outletInfo are what an outlet is judged by.
type outletInfo struct {
	mode    uint32
	pipe    bool // without a name, so that only processes that have it open are affected
	mine    bool // it belongs to this process's user
	journal bool // a stream of journald's
}

// judge decides. Without root a container has one id, the caller's own. handOver
// says that nsrun won't be there to copy.
func (f outletInfo) judge(root, handOver bool) outlet {
	const othersWrite = 0o002
	kind := f.mode & unix.S_IFMT
	// A file can be opened by any user with the rights, but "echo x >/dev/stdout" would empty it.
	file := kind == unix.S_IFREG
	opens := !file && kind != unix.S_IFSOCK && (f.mode&othersWrite != 0 || f.mine && !root)
	switch {
	case f.pipe && (root || f.mine):
		return openedUp
	case kind == 0, opens:
		return asItIs
	case root && (f.journal || handOver && file):
		return readFor
	case handOver: // a terminal, or a connection that the unit was started for
		return asItIs
	}
	return copied
}

// inspectOutlets judges this process's standard output and error.
func inspectOutlets(root, handOver bool) Outlets {
	var (
		judged [3]outlet
		stats  [3]unix.Stat_t
	)
	for fd := 1; fd <= 2; fd++ {
		st := &stats[fd]
		if unix.Fstat(fd, st) != nil {
			continue
		}
		f := outletInfo{mode: st.Mode, mine: int(st.Uid) == os.Geteuid()}
		switch st.Mode & unix.S_IFMT {
		case unix.S_IFIFO:
			var fs unix.Statfs_t
			f.pipe = unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.PIPEFS_MAGIC
		case unix.S_IFSOCK:
			peer, err := unix.Getpeername(fd)
			name, ok := peer.(*unix.SockaddrUnix)
			f.journal = err == nil && ok && strings.HasPrefix(name.Name, "/run/systemd/journal") && strings.HasSuffix(name.Name, "/stdout")
		}
		judged[fd] = f.judge(root, handOver)
	}
	same := stats[1].Mode != 0 && stats[1].Dev == stats[2].Dev && stats[1].Ino == stats[2].Ino
	return Outlets{Out: judged[1], Err: judged[2], Same: same}
}

func (o Outlets) of(fd int) outlet {
	if fd == 1 {
		return o.Out
	}
	return o.Err
}

// needed says whether there is anything to do.
func (o Outlets) needed() bool { return o.Out != asItIs || o.Err != asItIs }

// byHand has nsrun copy what the machine's reader would read: nsrun keeps running in any case.
func (o Outlets) byHand() Outlets {
	for _, one := range []*outlet{&o.Out, &o.Err} {
		if *one == readFor {
			*one = copied
		}
	}
	return o
}

// read says whether the machine's reader reads one of them.
func (o Outlets) read() bool { return o.Out == readFor || o.Err == readFor }

// handOutlets hands those over.
type handOutlets struct{}

func (handOutlets) String() string { return "hand the pipes to nsrun-output, with what they stand for" }

// makeOutlets makes them, before the new process is cloned.
type makeOutlets struct{ Outlets }

func (s makeOutlets) String() string {
	words := [...]string{
		openedUp: "the pipe there is, opened to all",
		copied:   "a pipe that nsrun copies",
		readFor:  "a pipe that nsrun-output reads for the unit",
	}
	var parts []string
	for fd, name := range map[int]string{1: "standard output", 2: "standard error"} {
		if o := s.of(fd); o != asItIs {
			parts = append(parts, name+": "+words[o])
		}
	}
	if len(parts) == 2 && parts[0] > parts[1] {
		parts[0], parts[1] = parts[1], parts[0]
	}
	return "let all who are in there open by name " + strings.Join(parts, ", ")
}

// channel is a pipe in between.
type channel struct {
	from  int // we, or the reader, read here
	into  int // the container has this for standard output or error ...
	sink  int // ... in place of this
	whose outlet
	err   error // from writing to sink: what was printed is lost
}

// channels are those of one container or program.
type channels struct {
	list      []*channel
	fds       [3]int // what the new process takes for 1 and 2, or zero
	audiences []*pipeWatch
	nobody    bool // nobody reads one of them any more, and something was printed
}

// openChannels makes what o asks for. dial connects to the machine's reader; where
// there is none, nsrun copies if it stays, and otherwise everything is left as it is.
func openChannels(o Outlets, handOver bool, dial func() (int, error)) (c *channels, reader int, err error) {
	c, reader = &channels{}, -1
	if o.read() {
		if reader, err = dial(); err != nil {
			instead := copied
			if handOver {
				instead = asItIs
			}
			for _, one := range []*outlet{&o.Out, &o.Err} {
				if *one == readFor {
					*one = instead
				}
			}
		}
	}
	for fd := 1; fd <= 2; fd++ {
		whose := o.of(fd)
		switch {
		case whose == openedUp:
			unix.Fchmod(fd, 0o666) // only a process that has it open can reach it
			if who := watchPipe(fd); who != nil && !handOver {
				c.audiences = append(c.audiences, who)
			}
		case whose == asItIs:
		case fd == 2 && o.Same && len(c.list) > 0:
			c.fds[fd] = c.fds[1]
		default:
			one, openErr := openChannel(fd, whose)
			if openErr != nil {
				c.close()
				return nil, reader, openErr
			}
			c.list, c.fds[fd] = append(c.list, one), one.into
		}
	}
	return c, reader, err
}

func openChannel(sink int, whose outlet) (*channel, error) {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return nil, fmt.Errorf("make a pipe for its output: %w", err)
	}
	c := &channel{from: pipe[0], into: pipe[1], sink: sink, whose: whose}
	err := unix.Fchmod(c.into, 0o666)
	if err == nil && whose == readFor {
		// Open for reading, too, so that nobody gets SIGPIPE while there is no reader.
		var both int
		if both, err = unix.Open(fmt.Sprintf("/proc/self/fd/%d", c.into), unix.O_RDWR|unix.O_CLOEXEC, 0); err == nil {
			unix.Close(c.into)
			c.into = both
		}
	}
	if err == nil && whose == copied {
		err = unix.SetNonblock(c.from, true)
	}
	if err != nil {
		unix.Close(c.from)
		unix.Close(c.into)
		return nil, fmt.Errorf("make a pipe for its output: %w", err)
	}
	return c, nil
}

// ends are what a new process takes for its standard descriptors; zero means no change.
func (c *channels) ends() [3]int {
	if c == nil {
		return [3]int{}
	}
	return c.fds
}

// cloned lets go of the ends that the new process has now.
func (c *channels) cloned() {
	if c == nil {
		return
	}
	for _, one := range c.list {
		unix.Close(one.into)
		one.into = -1
	}
}

// hand passes the pipes that the reader is to read to the reader.
func (c *channels) hand(reader int, l outputpipe.Handoff) error {
	if reader < 0 { // there is none
		return nil
	}
	name := l.Name
	left := c.list[:0]
	for _, one := range c.list {
		if one.whose != readFor {
			left = append(left, one)
			continue
		}
		l.Name = fmt.Sprintf("%s-%d", name, one.sink)
		// One for each: systemd keeps nothing twice. The process waits at the gate.
		process, err := unix.PidfdOpen(l.PID, 0)
		if err != nil {
			return fmt.Errorf("hand its output over: its process is gone: %w", err)
		}
		err = l.Send(reader, one.from, one.sink, process)
		unix.Close(process)
		if err != nil {
			return err
		}
		unix.Close(one.from)
	}
	c.list = left
	return nil
}

// watch adds to a poll what may have been printed.
func (c *channels) watch(poll []unix.PollFd) []unix.PollFd {
	if c != nil {
		for _, one := range c.list {
			poll = append(poll, unix.PollFd{Fd: int32(one.from), Events: unix.POLLIN})
		}
		for _, who := range c.audiences {
			poll = append(poll, who.poll())
		}
	}
	return poll
}

// move passes on what a poll of watch has found.
func (c *channels) move(found []unix.PollFd) {
	if c == nil {
		return
	}
	for i, one := range c.list {
		if found[i].Revents != 0 {
			one.pass()
		}
	}
	for i, who := range c.audiences {
		c.nobody = who.handlePoll(found[len(c.list)+i].Revents) || c.nobody
	}
}

// drain passes on what is left when the program has ended.
func (c *channels) drain() {
	if c == nil {
		return
	}
	for _, one := range c.list {
		for one.from >= 0 && one.pass() {
		}
	}
}

func (c *channels) close() {
	if c == nil {
		return
	}
	for _, one := range c.list {
		for _, fd := range []int{one.from, one.into} {
			if fd >= 0 {
				unix.Close(fd)
			}
		}
	}
	c.list = nil
	for _, who := range c.audiences {
		if who.left >= 0 {
			unix.Close(who.left)
		}
	}
	c.audiences = nil
}

// pass copies once and says whether there may be more. The program
// must notice when its output can't be written, for example to a full
// disk: the pipe is closed, and it gets SIGPIPE.
func (c *channel) pass() bool {
	more, err := copyAvailable(c.from, c.sink)
	if more && err != nil {
		c.err = err
	}
	if more && err == nil || errors.Is(err, unix.EAGAIN) {
		return more
	}
	unix.Close(c.from)
	c.from = -1
	return false
}

// lost says what became of output that somebody wanted and that wasn't written.
// A reader that has stopped doesn't want it.
func (c *channels) lost() error {
	if c == nil {
		return nil
	}
	for _, one := range c.list {
		if one.err != nil && !nobodyReads(one.err) && !errors.Is(one.err, unix.EIO) {
			return fmt.Errorf("write %s: %w; its output is incomplete", [...]string{1: "standard output", 2: "standard error"}[one.sink], one.err)
		}
	}
	return nil
}

// copyAvailable copies what can be read for now. More is false at the end of file, and
// with EAGAIN when there is nothing yet. Other errors come from the write.
func copyAvailable(from, to int) (more bool, err error) {
	data := make([]byte, 16<<10)
	n, err := unix.Read(from, data)
	switch {
	case err == unix.EINTR:
		return true, nil
	case err != nil:
		return false, err
	case n == 0:
		return false, nil
	}
	for data = data[:n]; len(data) > 0; {
		n, err := unix.Write(to, data)
		switch {
		case n > 0:
			data = data[n:]
		case err == unix.EAGAIN: // somebody has made it non-blocking
			unix.Poll([]unix.PollFd{{Fd: int32(to), Events: unix.POLLOUT}}, -1)
		case err != unix.EINTR:
			return true, err
		}
	}
	return true, nil
}

func (l *launch) makeOutlets(step makeOutlets) (err error) {
	dial := l.dir.reader
	if dial == nil {
		dial = func() (int, error) { return outputpipe.Dial(outputpipe.Socket) }
	}
	l.channels, l.reader, err = openChannels(step.Outlets, l.plan.HandOver, dial)
	if errors.Is(err, outputpipe.ErrNoReader) {
		return nil
	}
	if l.channels != nil && err != nil { // the container can mostly do without it
		fmt.Fprintf(os.Stderr, "nsrun: run %s: warning: %v; programs that open /dev/stdout by name may fail\n", l.plan.Spec.Name, err)
		err = nil
	}
	return err
}

func (l *launch) handOutlets() error {
	defer func() {
		if l.reader >= 0 {
			unix.Close(l.reader)
		}
	}()
	s := l.plan.Spec
	// A short name: a restarted reader gets all the names in one variable.
	return l.channels.hand(l.reader, outputpipe.Handoff{Name: s.ID[:12], PID: l.pid, Unit: s.Unit, Tag: tag()})
}

// UseReader has dial connect to the machine's reader of output, which it may have
// to set up first.
func (d *Dir) UseReader(dial func() (conn int, err error)) { d.reader = dial }

// tag is what systemd calls us in the journal, without SyslogIdentifier=.
func tag() string { return filepath.Base(os.Args[0]) }
