package api

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// Exec is a program to run in a unit, on the unit's machine, or on a machine itself.
type Exec struct {
	Argv    []string `json:"argv,omitempty"` // empty: on a machine, root's shell
	Env     []string `json:"env,omitempty"`  // NAME=value; overrides the unit's own
	User    string   `json:"user,omitempty"` // user[:group]; empty: the unit's
	WorkDir string   `json:"workDir,omitempty"`
	Stdin   bool     `json:"stdin,omitempty"` // it is given input; otherwise that is empty
	TTY     bool     `json:"tty,omitempty"`   // on a terminal of its own
	Size    TTYSize  `json:"size,omitzero"`   // of that terminal

	Bytes *ExecBytes `json:"bytes,omitempty"` // takes the place of Argv, Env, User and WorkDir

	// Confined allows only a container in a user namespace. It is sent as another path.
	// Only the server sets it.
	Confined bool `json:"-"`
}

// TTYSize is how large a terminal is, in characters.
type TTYSize struct {
	Rows    uint16 `json:"rows"`
	Columns uint16 `json:"columns"`
}

// ExecProtocol is the protocol that a connection changes to when it runs a program: frames in
// both directions. A frame has one letter for its kind, four bytes for the length, and the
// payload.
const ExecProtocol = "clusterd-exec"

// The kinds of frames. To the program:
const (
	FrameInput = 'i' // for its standard input; an empty one is the end
	FrameSize  = 'w' // a TTYSize: the terminal's, from now on
)

// From the program:
const (
	FrameOutput = 'o' // of its standard output, or terminal
	FrameErrors = 'e' // of its standard error
	FrameTaken  = 't' // four bytes: how many bytes of input were consumed
	FrameEnd    = 'x' // an ExecEnd; always the last frame
)

// ExecEnd is how a program ended.
type ExecEnd struct {
	Exit  int        `json:"exit"`
	Error *ErrorBody `json:"error,omitempty"` // it could not be run
}

const (
	// FrameMax is the largest payload of a frame, in bytes.
	FrameMax = 64 << 10
	// InputAhead is how many bytes of input may be in flight. Without a limit, a
	// program that reads no input would keep its machine from noticing that the client
	// is gone.
	InputAhead = 256 << 10
)

// Session is a connection to a program. Several goroutines may send frames at once;
// only one may receive.
type Session struct {
	conn io.ReadWriteCloser
	in   *bufio.Reader
	mu   sync.Mutex // guards sending
}

// NewSession wraps a connection that has changed to ExecProtocol. Bytes that were already
// read from it come first.
func NewSession(conn io.ReadWriteCloser, read *bufio.Reader) *Session {
	if read == nil {
		read = bufio.NewReader(conn)
	}
	return &Session{conn: conn, in: read}
}

// Close ends the connection, which ends the program.
func (s *Session) Close() error { return s.conn.Close() }

// Send sends a frame.
func (s *Session) Send(kind byte, data []byte) error {
	frame := binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(data)))
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.conn.Write(append(frame, data...))
	return err
}

// SendJSON sends a frame with a value as its payload.
func (s *Session) SendJSON(kind byte, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.Send(kind, data)
}

// Receive waits for the next frame.
func (s *Session) Receive() (kind byte, data []byte, err error) {
	head := make([]byte, 5)
	if _, err := io.ReadFull(s.in, head); err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(head[1:])
	if length > FrameMax {
		return 0, nil, fmt.Errorf("got a frame of %d bytes; the limit is %d", length, FrameMax)
	}
	data = make([]byte, length)
	_, err = io.ReadFull(s.in, data)
	return head[0], data, err
}

// Join copies everything between two sessions until one of them ends, and ends both.
func (s *Session) Join(other *Session) {
	done := make(chan struct{}, 2)
	pass := func(to, from *Session) {
		_, _ = io.Copy(to.conn, from.in) // the last frame has already said how it ended
		done <- struct{}{}
	}
	go pass(s, other)
	go pass(other, s)
	<-done
	s.Close()
	other.Close()
	<-done
}

// Writer returns a writer that sends its input in frames of one kind.
func (s *Session) Writer(kind byte) io.Writer { return frames{s, kind} }

type frames struct {
	session *Session
	kind    byte
}

func (f frames) Write(p []byte) (n int, err error) {
	for part := range slices.Chunk(p, FrameMax) {
		if err := f.session.Send(f.kind, part); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// Exec runs a program in a unit. The machine may be empty if only one has the unit.
func (c *Client) Exec(ctx context.Context, name unit.Name, m apitypes.MachineID, e Exec) (*Session, error) {
	return c.OpenSession(ctx, ExecCall.At(string(name)).With("machine", optional(m)...), e)
}

// ExecOn runs a program on a machine itself, as root.
func (c *Client) ExecOn(ctx context.Context, m apitypes.MachineID, e Exec) (*Session, error) {
	return c.OpenSession(ctx, ExecOnCall.At(string(m)), e)
}

// MayExecOn returns the error that ExecOn would give for lack of rights or of an answer. It runs
// nothing: servers check the caller's role first, and then refuse a program without a name.
func (c *Client) MayExecOn(ctx context.Context, m apitypes.MachineID) error {
	s, err := c.ExecOn(ctx, m, Exec{Argv: []string{""}})
	switch {
	case err == nil:
		return s.Close()
	case ExitCode(err) == ExitUsage:
		return nil
	}
	return err
}

// OpenSession makes a call that goes on as a session, which ends with ctx.
func (c *Client) OpenSession(ctx context.Context, call Call[Exec, None], e Exec) (*Session, error) {
	e = e.encoded()
	res, err := call.Open(ctx, c, e)
	if err != nil {
		return nil, err
	}
	conn, ok := res.Body.(io.ReadWriteCloser)
	if !ok || res.StatusCode != http.StatusSwitchingProtocols {
		res.Body.Close()
		return nil, NoAnswer("%s: the server can't forward a program's input and output", call.Path)
	}
	s := NewSession(conn, nil)
	context.AfterFunc(ctx, func() { s.Close() })
	return s, nil
}

// Play runs the client's side of a session: it passes on the input, if any, and the
// program's output, and returns the program's exit code.
func (s *Session) Play(stdin io.Reader, stdout, stderr io.Writer) (exit int, err error) {
	room := &window{left: InputAhead, more: make(chan struct{}, 1)}
	ended := make(chan struct{})
	defer close(ended)
	if stdin != nil {
		go s.sendInput(stdin, room, ended) // a read from a terminal can't be interrupted
	}
	for {
		kind, data, err := s.Receive()
		if err != nil {
			return 0, NoAnswer("the connection was lost: %v; the program was ended", err)
		}
		switch kind {
		case FrameOutput:
			_, err = stdout.Write(data)
		case FrameErrors:
			_, err = stderr.Write(data)
		case FrameTaken:
			if len(data) == 4 {
				room.add(int(binary.BigEndian.Uint32(data)))
			}
		case FrameEnd:
			var end ExecEnd
			if err := json.Unmarshal(data, &end); err != nil {
				return 0, fmt.Errorf("read how the program ended: %w", err)
			}
			if end.Error != nil {
				return 0, &Problem{ID: end.Error.ID, Status: end.Error.Status, Exit: end.Error.Exit, Message: end.Error.Message}
			}
			return end.Exit, nil
		}
		if err != nil {
			return 0, fmt.Errorf("print the program's output: %w", err)
		}
	}
}

// window is how many bytes may be sent until the program consumes more.
type window struct {
	mu   sync.Mutex
	left int
	more chan struct{}
}

func (r *window) add(n int) {
	r.mu.Lock()
	r.left += n
	r.mu.Unlock()
	select {
	case r.more <- struct{}{}:
	default:
	}
}

// reserve waits until there is room, and returns a number of bytes up to most; 0: the
// program has ended.
func (r *window) reserve(most int, ended <-chan struct{}) int {
	for {
		r.mu.Lock()
		n := min(most, r.left)
		r.left -= n
		r.mu.Unlock()
		if n > 0 {
			return n
		}
		select {
		case <-r.more:
		case <-ended:
			return 0
		}
	}
}

func (s *Session) sendInput(stdin io.Reader, room *window, ended <-chan struct{}) {
	buffer := make([]byte, FrameMax/2)
	for {
		n, err := stdin.Read(buffer)
		for rest := buffer[:n]; len(rest) > 0; {
			part := room.reserve(len(rest), ended)
			if part == 0 || s.Send(FrameInput, rest[:part]) != nil {
				return
			}
			rest = rest[part:]
		}
		if err != nil { // the end, as far as the program is concerned
			_ = s.Send(FrameInput, nil) // without a connection the program has ended
			return
		}
	}
}

// ExecBytes has the strings of an Exec of which some are not UTF-8, which JSON would mangle.
// The client's methods and [Exec.Decoded] convert.
type ExecBytes struct {
	Argv    [][]byte `json:"argv,omitempty"`
	Env     [][]byte `json:"env,omitempty"`
	User    []byte   `json:"user,omitempty"`
	WorkDir []byte   `json:"workDir,omitempty"`
}

// encoded returns e as it is sent. JSON strings can only hold UTF-8.
func (e Exec) encoded() Exec {
	if !slices.ContainsFunc(slices.Concat(e.Argv, e.Env, []string{e.User, e.WorkDir}), func(s string) bool { return !utf8.ValidString(s) }) {
		return e
	}
	e.Bytes = &ExecBytes{Argv: convert[[]byte](e.Argv), Env: convert[[]byte](e.Env), User: []byte(e.User), WorkDir: []byte(e.WorkDir)}
	e.Argv = nil
	e.Env = nil
	e.User = ""
	e.WorkDir = ""
	return e
}

// Decoded returns e with the strings that were sent as Bytes.
func (e Exec) Decoded() Exec {
	if b := e.Bytes; b != nil {
		e.Argv, e.Env, e.User, e.WorkDir, e.Bytes = convert[string](b.Argv), convert[string](b.Env), string(b.User), string(b.WorkDir), nil
	}
	return e
}

func convert[To, From string | []byte](list []From) (converted []To) {
	for _, s := range list {
		converted = append(converted, To(s))
	}
	return converted
}

// Order is one of systemctl's verbs for a unit, to be carried out on the machine it is on.
type Order struct {
	Verb       string   `json:"verb"`                 // show, list-dependencies; kill, reload, reset-failed, freeze, thaw
	Properties []string `json:"properties,omitempty"` // of show; empty: all
	Signal     string   `json:"signal,omitempty"`     // of kill; empty: SIGTERM
	Whom       string   `json:"whom,omitempty"`       // of kill: main, control or all; empty: all
	// Also are further units of the same machine for show, which prints an empty line before
	// each.
	Also []unit.Name `json:"also,omitempty"`
}

// OrderUnitsMax is how many units one order may be about.
const OrderUnitsMax = 100

// Looks reports whether the order is read-only.
func (o Order) Looks() bool { return o.Verb == "show" || o.Verb == "list-dependencies" }

// Check returns an error for an order that no machine would carry out.
func (o Order) Check() error {
	if !o.Looks() && !slices.Contains([]string{"kill", "reload", "reset-failed", "freeze", "thaw"}, o.Verb) {
		return BadRequest("%q is not a systemctl command that can be forwarded", o.Verb)
	}
	if len(o.Also) > 0 && o.Verb != "show" || len(o.Also) >= OrderUnitsMax {
		return BadRequest("%s of %d units: only show takes several, and at most %d", o.Verb, len(o.Also)+1, OrderUnitsMax)
	}
	for _, name := range o.Also {
		if full, err := unit.ParseName(string(name)); err != nil || full != name {
			return BadRequest("%s: %q is not the full name of a unit", o.Verb, name)
		}
	}
	return nil
}

// Order asks a unit's machine to carry out an order, and copies the output of systemctl
// to w. It returns that command's exit code. The machine may be empty if only one has
// the unit.
func (c *Client) Order(ctx context.Context, name unit.Name, m apitypes.MachineID, o Order, w io.Writer) (int, error) {
	return o.call(LookCall, OrderCall).At(string(name)).With("machine", optional(m)...).Copy(ctx, c, o, w)
}

// call chooses the call for the order. There are two, because a viewer may only read.
func (o Order) call(reading, changing Call[Order, None]) Call[Order, None] {
	if o.Looks() {
		return reading
	}
	return changing
}
