package runtime

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
)

// The real-time signals, as the C library numbers them for programs.
const (
	sigRTMin = 34
	sigRTMax = 64
)

// otherNames are signals' second names, which the standard table lacks.
var otherNames = map[string]unix.Signal{"SIGCLD": unix.SIGCHLD, "SIGIOT": unix.SIGABRT, "SIGPOLL": unix.SIGIO}

// ParseSignal reads TERM, SIGTERM, 15, or RTMIN+3, which systemd
// takes as the request to halt.
func ParseSignal(s string) (unix.Signal, error) {
	if n, err := strconv.Atoi(s); err == nil && n > 0 && n <= sigRTMax {
		return unix.Signal(n), nil
	}
	name := strings.ToUpper(s)
	if !strings.HasPrefix(name, "SIG") {
		name = "SIG" + name
	}
	if sig := unix.SignalNum(name); sig != 0 {
		return sig, nil
	}
	if sig := otherNames[name]; sig != 0 {
		return sig, nil
	}
	if sig, ok := realTime(strings.TrimPrefix(name, "SIG")); ok {
		return sig, nil
	}
	return 0, fmt.Errorf("signal %s: no such signal; see signal(7)", s)
}

// realTime reads RTMIN, RTMAX, and what is counted up from one or down from the
// other.
func realTime(name string) (unix.Signal, bool) {
	from, sign := sigRTMin, 1
	rest, ok := strings.CutPrefix(name, "RTMIN")
	if !ok {
		from, sign = sigRTMax, -1
		rest, ok = strings.CutPrefix(name, "RTMAX")
	}
	if !ok || rest == "" {
		return unix.Signal(from), ok
	}
	if rest[0] != "-+"[(sign+1)/2] {
		return 0, false
	}
	n, err := strconv.Atoi(rest[1:])
	return unix.Signal(from + sign*n), err == nil && n >= 0 && n <= sigRTMax-sigRTMin
}

// stopSignals are the signals by which systemd asks a unit to stop, bit n-1 for signal
// n; none where the container isn't handed over. From MAINPID= on they come to the
// container's first process, which works through its table with all signals
// blocked. When such a process unblocks a signal that it has no handler for, the
// kernel drops it. systemd runs no ExecStop= before a unit has started, and would
// wait its whole TimeoutStopSec=. So the child checks for these signals itself.
type stopSignals uint64

// stopSignals returns those signals for p: what systemd may have as KillSignal= and, for
// a unit that repeats it there, the container's own stop signal.
func (p *Plan) stopSignals() stopSignals {
	if !p.HandOver {
		return 0
	}
	set := stopSignals(0)
	signals := []unix.Signal{unix.SIGTERM, unix.SIGINT, unix.SIGQUIT}
	if sig, err := ParseSignal(p.Spec.StopSignal); err == nil {
		signals = append(signals, sig)
	}
	for _, sig := range signals {
		set |= 1 << (sig - 1)
	}
	return set
}

// askedOps is how many calls compile adds.
const askedOps = 2

// compile lets the child exit with 0, which is a clean stop, if one of the signals
// is there, or comes within limit.
func (set stopSignals) compile(b *builder, limit time.Duration) {
	const what = "look whether we are asked to stop"
	mask, wait := uint64(set), unix.NsecToTimespec(limit.Nanoseconds())
	fd := &unix.PollFd{Fd: -1, Events: unix.POLLIN}
	b.Keep(fd)
	see := b.CallInto(&fd.Fd, what, unix.SYS_SIGNALFD4, -1, pin(b, &mask), 8, unix.SFD_CLOEXEC)
	see.Flags = rawcall.Ignore
	look := b.Call(what, unix.SYS_PPOLL, pin(b, fd), 1, pin(b, &wait), 0, 0)
	look.Flags, look.Exit, look.Missing = rawcall.Zero|rawcall.Quiet, 0, 0
}
