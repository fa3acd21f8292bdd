package rawcall

import (
	"runtime"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Flags say how the child judges what a system call returned.
type Flags uint64

const (
	Ignore  Flags = 1 << iota // a failure is not a failure: go on with the next call
	NonZero                   // zero is a failure (end of file, say)
	Zero                      // anything but zero is a failure (a poll that must find nothing)
	Quiet                     // fail without a message: the parent has said it already
	Unknown                   // EINVAL and ENOSYS are not a failure: the kernel doesn't know the call, or its flag
	Fork                      // Skip applies only to the process that got zero: the new one
)

// Failed is the exit code of a child in which a call failed, unless the call's Op
// says another, and of one that comes to the end of its table.
const Failed = 125

// Op is one system call of the child. The assembly loop knows this layout.
type Op struct {
	nr       uint64
	args     [6]uint64
	indirect uint64 // bit k: args[k] is the address of an int32 to load
	Flags    Flags
	store    uint64 // address of an int32 that takes the result, or 0
	Skip     uint64 // calls to leave out when this one succeeds
	msg      uint64 // what to print before the cause, when it fails: "mount proc on /proc"
	msgLen   uint64
	Exit     uint64 // the child's exit code when it fails ...
	Missing  uint64 // ... and when it fails with ENOENT or ENOTDIR
	_        uint64
}

// table is the child's whole life. The assembly loop knows this layout, too.
type table struct {
	clone     [2]uint64 // the first arguments of the call cloneNr
	allMask   uint64
	oldMask   uint64
	ops       unsafe.Pointer
	count     uint64
	errors    unsafe.Pointer // text of each errno
	iov       [5]text        // prefix, message, ": ", text of the errno, newline
	cloneNr   uint64
	cloneArg2 uint64
}

// text is a string as writev wants it.
type text struct {
	ptr unsafe.Pointer
	len uintptr
}

func textOf(s string) text { return text{unsafe.Pointer(unsafe.StringData(s)), uintptr(len(s))} }

// Builder collects calls and keeps alive what they point to: the table holds
// addresses as numbers, which the garbage collector does not follow. It must itself
// be kept alive for as long as a child shares our memory.
type Builder struct {
	TooOld string // is appended to "function not implemented" in a message

	prefix string // of every message: "nsrun: run web: "
	ops    []Op
	pins   []any
	texts  []string
	room   []byte // for strings, so that not each one needs an allocation
	cells  map[string]*int32
	t      *table

	carrier *carrier // where the table is stored, if not in our memory
}

// New returns a builder without any call. The prefix begins each message that the
// child prints.
func New(prefix string) *Builder {
	b := &Builder{
		prefix: prefix, t: new(table),
		ops: make([]Op, 0, 288), pins: make([]any, 0, 384), texts: make([]string, 0, 288), cells: make(map[string]*int32, 64),
	}
	Pin(b, b.t)
	return b
}

// Cell returns the int32 that holds a result, usually a descriptor, by name.
// It starts as -1, which is not a descriptor.
func (b *Builder) Cell(name string) *int32 {
	c, ok := b.cells[name]
	if !ok {
		c = new(int32)
		*c = -1
		b.cells[name] = c
	}
	return c
}

// SetCell makes a name stand for c from now on. The caller keeps c alive.
func (b *Builder) SetCell(name string, c *int32) { b.cells[name] = c }

// Keep keeps what calls point to alive, as long as the builder is.
func (b *Builder) Keep(what ...any) { b.pins = append(b.pins, what...) }

// Bytes keeps data for the child and returns its address there.
func (b *Builder) Bytes(data []byte) uint64 {
	if b.carrier != nil {
		return b.carrier.put(data)
	}
	b.pins = append(b.pins, data)
	return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(data))))
}

// Text does the same for s with a NUL after it.
func (b *Builder) Text(s string) uint64 {
	if b.carrier != nil {
		return b.carrier.put(append([]byte(s), 0))
	}
	if len(s) >= cap(b.room)-len(b.room) {
		b.room = make([]byte, 0, max(8192, len(s)+1))
		b.pins = append(b.pins, b.room)
	}
	start := len(b.room)
	b.room = append(append(b.room, s...), 0)
	return uint64(uintptr(unsafe.Pointer(&b.room[start])))
}

// Vector does it for a list of strings as execve wants it.
func (b *Builder) Vector(list []string) uint64 {
	v := make([]uintptr, len(list)+1)
	for i, s := range list {
		v[i] = uintptr(b.Text(s))
	}
	return b.Words(v)
}

// Words does it for a list of numbers, or addresses.
func (b *Builder) Words(v []uintptr) uint64 {
	if b.carrier != nil {
		return b.carrier.put(raw(v))
	}
	b.pins = append(b.pins, v)
	return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(v))))
}

// Pin keeps p for the child and returns its address there. In a carrier that is a
// copy of what p points to now.
func Pin[T any](b *Builder, p *T) uint64 {
	if b.carrier != nil {
		return b.carrier.copyOf(unsafe.Pointer(p), unsafe.Sizeof(*p))
	}
	b.pins = append(b.pins, p)
	return uint64(uintptr(unsafe.Pointer(p)))
}

// Call adds one system call. what says what it is for, in case it fails. An
// argument is a number, a string, or a cell, which is read when the call is made.
// The Op may be changed until the next call is added.
func (b *Builder) Call(what string, nr uintptr, args ...any) *Op {
	o := Op{nr: uint64(nr), Exit: Failed, Missing: Failed}
	for i, arg := range args {
		switch a := arg.(type) {
		case int:
			o.args[i] = uint64(a)
		case uint64:
			o.args[i] = a
		case string:
			o.args[i] = b.Text(a)
		case *int32:
			o.args[i] = Pin(b, a)
			o.indirect |= 1 << i
		default:
			panic("argument of a kind the table has no space for: " + what)
		}
	}
	// The child writes the message itself, maybe to a terminal, and it names paths from an image.
	if strings.ContainsFunc(what, unicode.IsControl) || !utf8.ValidString(what) {
		what = strings.Trim(strconv.Quote(what), `"`)
	}
	o.msgLen = uint64(len(what))
	if b.carrier != nil {
		o.msg = b.Text(what)
	} else {
		b.texts = append(b.texts, what)
		o.msg = uint64(uintptr(unsafe.Pointer(unsafe.StringData(what))))
	}
	b.ops = append(b.ops, o)
	return b.Last()
}

// CallInto is Call for one whose result is to be stored in a cell.
func (b *Builder) CallInto(result *int32, what string, nr uintptr, args ...any) *Op {
	o := b.Call(what, nr, args...)
	o.store = Pin(b, result)
	return o
}

// Fork is Call for clone(2), with its flags, and with the new process's id for the
// result, or nil. Where the table is interpreted in Go, the two processes don't
// share memory, whatever flags says.
func (b *Builder) Fork(result *int32, what string, flags uint64) *Op {
	args := cloneArgs(flags &^ unshared)
	o := b.Call(what, unix.SYS_CLONE, args[0], args[1], 0, 0, 0)
	if result != nil {
		o.store = Pin(b, result)
	}
	return o
}

// cloneArgs are the first two arguments of clone(2): the flags, and no stack, which
// s390x wants first.
func cloneArgs(flags uint64) [2]uint64 {
	if runtime.GOARCH == "s390x" {
		return [2]uint64{0, flags}
	}
	return [2]uint64{flags, 0}
}

// Again repeats the last call up to that many times while it fails. After this, [Builder.Last]
// is the last attempt, whose failure counts.
func (b *Builder) Again(times int) {
	o, text := *b.Last(), ""
	if b.carrier == nil {
		text = b.texts[len(b.texts)-1]
	}
	for left := times; left > 0; left-- {
		before := b.Last()
		before.Flags |= Ignore
		before.Skip = uint64(left)
		b.ops = append(b.ops, o)
		if b.carrier == nil {
			b.texts = append(b.texts, text)
		}
	}
}

// Last returns the call that was added last.
func (b *Builder) Last() *Op { return &b.ops[len(b.ops)-1] }

// Calls goes through the calls so far, by number and what each is for; of a
// [Carrier] only the numbers are available.
func (b *Builder) Calls(yield func(number uintptr, what string) bool) {
	for i, o := range b.ops {
		what := ""
		if b.carrier == nil {
			what = b.texts[i]
		}
		if !yield(uintptr(o.nr), what) {
			return
		}
	}
}

// Silence makes all calls up to here fail without a message.
func (b *Builder) Silence() {
	for i := range b.ops {
		b.ops[i].Flags |= Quiet
	}
}

// WhenDone adds a call that may fail, and what to do when it doesn't: the calls
// added by the function then are left out when this one fails.
func (b *Builder) WhenDone(then func(), what string, nr uintptr, args ...any) {
	question := b.Call(what, nr, args...)
	question.Flags, question.Skip = Ignore, 1
	b.Call("go on", unix.SYS_GETPID)
	jump := len(b.ops) - 1
	then()
	b.ops[jump].Skip = uint64(len(b.ops) - 1 - jump)
}

// TakeSignals adds the call by which the child, which begins with all signals
// blocked, unblocks those that its parent has unblocked.
func (b *Builder) TakeSignals() {
	b.Call("take signals again", unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, Pin(b, &b.t.oldMask), 0, 8)
}
