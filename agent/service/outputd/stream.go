package outputd

import (
	"bytes"
	"errors"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/outputpipe"
)

// stream is one pipe on its way to where it leads.
type stream struct {
	outputpipe.Handoff
	pipe    int
	sink    int
	process int
	page    *page
	journal bool // the sink is a socket, and takes a writer's name
	waits   bool // the sink was full
	failed  bool // it took nothing, and that was reported

	moves atomic.Uint64 // how often the sink has taken data
	stall stall         // guarded by the reader's lock

	introduced time.Time // when journald was last told to ask who writes
	since      int       // bytes sent after that
	group      uint32    // the group that the writer is reported with
}

// journald believes for a second that lines are root's, and then goes by the process's
// owner. So it must ask again who writes after this time, and after so many bytes: it may
// be behind, and files lines of one character at 30,000 a second.
const (
	introduceEvery = 200 * time.Millisecond
	introduceBytes = 16 << 10
)

// move reads once and files what it can. The error is EAGAIN when the journal
// is full. Over says that everything is passed on and nothing will come.
func (s *stream) move() (over bool, err error) {
	ended, err := s.page.fill(s.pipe)
	if err != nil && !full(err) {
		return true, err
	}
	for {
		data := s.page.next(ended)
		if len(data) == 0 {
			return ended, nil
		}
		if err = s.file(data); err != nil {
			return false, err
		}
		s.failed = false
		s.moves.Add(1)
	}
}

// introduce makes journald ask again who writes, where that is due before the next bytes.
// It does so when another process has written in between, and the writer's group isn't
// what it was. So we write an empty line ourselves, which journald leaves out.
//
// Lines that it takes for another user's go to another file than their neighbours, and
// may change places when they are read.
func (s *stream) introduce(bytes int) error {
	if s.since+bytes <= introduceBytes && time.Since(s.introduced) < introduceEvery || !s.page.atStart() {
		return nil
	}
	us := unix.UnixCredentials(&unix.Ucred{Pid: int32(os.Getpid())})
	if err := unix.Sendmsg(s.sink, []byte("\n"), us, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL); err != nil {
		return err
	}
	s.introduced, s.since, s.group = time.Now(), 0, 1-s.group
	return nil
}

// limitLines returns no more whole lines of data than journald files in a moment.
func limitLines(data []byte) []byte {
	if len(data) <= introduceBytes {
		return data
	}
	if end := bytes.LastIndexByte(data[:introduceBytes], '\n'); end >= 0 {
		return data[:end+1]
	}
	return data[:introduceBytes]
}

// file sends lines to the journal as coming from the container's
// process, and from root: for each user that isn't a system user,
// journald keeps a file of 8 MiB, and containers have many.
func (s *stream) file(data []byte) error {
	who := &unix.Ucred{Pid: int32(s.PID)}
	if s.process >= 0 && unix.PidfdSendSignal(s.process, 0, nil, 0) == nil { // otherwise the id may belong to another process by now
		data := limitLines(data)
		if err := s.introduce(len(data)); err != nil {
			return err
		}
		who.Gid = s.group
		before := s.page.turn().sent()
		err := s.page.send(s.sink, data, who)
		s.since += int(s.page.turn().sent() - before)
		if !errors.Is(err, unix.ESRCH) {
			return err
		}
	}
	part, pid, release, err := chooseSender(data)
	if err != nil { // under our own name rather than not at all
		part, pid, release = data, os.Getpid(), func() {}
	}
	defer release()
	who.Pid = int32(pid)
	return s.page.send(s.sink, part, who)
}
