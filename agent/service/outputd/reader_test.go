package outputd

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/outputpipe"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// asReader has this program be a reader in place of running tests.
const asReader = "NSRUN_OUTPUT_TEST_READER"

func TestMain(m *testing.M) {
	if os.Getenv(asReader) == "" {
		os.Exit(m.Run())
	}
	os.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid()))
	r, err := New(os.Stderr)
	if err == nil {
		err = r.Run(func() bool { return false })
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// daemon does for a reader what systemd does: it holds the socket and the store,
// and starts the reader again when that has ended.
type daemon struct {
	*testing.T
	socket  string // where handoffs go
	letters *os.File
	notify  int
	address string
	stored  []kept
	reader  *exec.Cmd
	ready   bool
}

type kept struct {
	name string
	file *os.File
}

func newDaemon(t *testing.T) *daemon {
	needs.Root(t) // the reader names other processes as the writers of lines
	dir := t.TempDir()
	k := &daemon{T: t, socket: filepath.Join(dir, "letters"), address: filepath.Join(dir, "notify")}
	k.letters = os.NewFile(uintptr(k.listen(k.socket)), "letters")
	k.notify = k.listen(k.address)
	k.start()
	t.Cleanup(func() {
		k.kill()
		k.letters.Close()
		unix.Close(k.notify)
		for _, s := range k.stored {
			s.file.Close()
		}
	})
	return k
}

func (k *daemon) listen(path string) int {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrUnix{Name: path})
	}
	must(k, err)
	return fd
}

func (k *daemon) start() {
	k.Helper()
	k.reader = exec.Command("/proc/self/exe")
	k.reader.Stderr = os.Stderr
	names := []string{outputpipe.SocketName}
	k.reader.ExtraFiles = []*os.File{k.letters}
	for _, s := range k.stored {
		names = append(names, s.name)
		k.reader.ExtraFiles = append(k.reader.ExtraFiles, s.file)
	}
	k.reader.Env = append(os.Environ(), asReader+"=1", "NOTIFY_SOCKET="+k.address,
		"LISTEN_FDS="+strconv.Itoa(len(names)), "LISTEN_FDNAMES="+strings.Join(names, ":"))
	k.ready = false
	must(k, k.reader.Start())
}

// begun waits until the reader reads: one that is killed earlier,
// again and again, makes no progress.
func (k *daemon) begun() {
	k.Helper()
	for until := time.Now().Add(20 * time.Second); !k.ready; k.hear() {
		if time.Now().After(until) {
			k.Fatal("the reader doesn't begin in 20 s")
		}
		unix.Poll([]unix.PollFd{{Fd: int32(k.notify), Events: unix.POLLIN}}, 1000)
	}
}

// kill ends the reader without warning, and reads what it had sent.
func (k *daemon) kill() {
	k.reader.Process.Kill()
	k.reader.Wait()
	k.hear()
}

func (k *daemon) hear() {
	for {
		text, rights := make([]byte, 4096), make([]byte, 1024)
		n, rn, _, _, err := unix.Recvmsg(k.notify, text, rights, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
		if err != nil {
			return
		}
		said := string(text[:n])
		k.ready = k.ready || strings.HasPrefix(said, "READY=1\n")
		_, name, _ := strings.Cut(said, "FDNAME=")
		if strings.HasPrefix(said, "FDSTOREREMOVE=1") {
			left := k.stored[:0]
			for _, s := range k.stored {
				if s.name == name {
					s.file.Close()
				} else {
					left = append(left, s)
				}
			}
			k.stored = left
		}
		for _, fd := range rightsOf(rights[:rn]) {
			if slices.ContainsFunc(k.stored, func(s kept) bool { return sameFile(int(s.file.Fd()), fd) }) {
				unix.Close(fd)
				continue
			}
			k.stored = append(k.stored, kept{name, os.NewFile(uintptr(fd), name)})
		}
	}
}

// sameFile is systemd's same_fd.
func sameFile(a, b int) bool {
	const kcmpFile = 0
	self := uintptr(os.Getpid())
	order, _, errno := unix.Syscall6(unix.SYS_KCMP, self, self, kcmpFile, uintptr(a), uintptr(b), 0)
	return errno == 0 && order == 0
}

// program makes a pipe as nsrun does, and tells the reader that this process
// writes to it. What is written comes out of the sink.
func (k *daemon) program(name string, sink int) *os.File {
	k.Helper()
	var pipe [2]int
	must(k, unix.Pipe2(pipe[:], unix.O_CLOEXEC))
	self, err := unix.PidfdOpen(os.Getpid(), 0)
	must(k, err)
	conn, err := outputpipe.Dial(k.socket)
	if err == nil {
		err = outputpipe.Handoff{Name: name, PID: os.Getpid()}.Send(conn, pipe[0], sink, self)
	}
	must(k, err)
	closeAll([]int{conn, self, pipe[0]})
	return os.NewFile(uintptr(pipe[1]), name)
}

// Lines of many lengths, a reader that is killed again and again, and a sink that
// is slow now and then: what arrives is what was written.
func TestReader_KilledAtAnyMomentLosesAndDoublesNothing(t *testing.T) {
	for _, kind := range []string{"socket", "file"} {
		t.Run(kind, func(t *testing.T) {
			seed := rand.Uint64()
			random := rand.New(rand.NewPCG(seed, 0))
			k := newDaemon(t)
			sink, finish := sinkOf(t, kind)
			out := k.program("web-1", sink)
			unix.Close(sink)

			var want bytes.Buffer
			for i := range 60_000 {
				fmt.Fprintf(&want, "%d %s\n", i, strings.Repeat("x", random.IntN(200)))
			}
			fmt.Fprint(&want, "an end without a newline")
			written := make(chan error, 1)
			go func() {
				_, err := out.Write(want.Bytes())
				written <- errors.Join(err, out.Close())
			}()
			kills := 0
			for done := false; !done && kills < 25; kills++ {
				select {
				case err := <-written:
					must(t, err)
					done = true
				case <-time.After(time.Duration(random.IntN(8000)) * time.Microsecond):
				}
				if kills%4 != 0 { // the others may hit it while it takes over
					k.begun()
				}
				k.kill()
				k.start()
			}
			k.begun()
			if got := finish(); !bytes.Equal(got, want.Bytes()) {
				t.Fatalf("seed %d, %d kills: %s", seed, kills, difference(got, want.Bytes()))
			}
			t.Logf("%d kills", kills)
		})
	}
}

// TestReader_AsksJournaldToLookAgain: journald goes by a line's sender for a second only,
// unless another one comes between; see stream.introduce. Lines in quick succession
// are one sending.
func TestReader_AsksJournaldToLookAgain(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		err = unix.SetsockoptInt(pair[1], unix.SOL_SOCKET, unix.SO_PASSCRED, 1)
	}
	must(t, err)
	defer unix.Close(pair[1])
	k := newDaemon(t)
	out := k.program("web-1", pair[0])
	defer out.Close()
	unix.Close(pair[0])
	for i := range 3 {
		line := fmt.Sprintf("line %d\n", i)
		fmt.Fprint(out, line)
		for _, want := range []struct {
			text string
			pid  int
		}{{"\n", k.reader.Process.Pid}, {line, os.Getpid()}} {
			data, control := make([]byte, 100), make([]byte, 100)
			n, rn, _, _, err := unix.Recvmsg(pair[1], data, control, 0)
			must(t, err)
			messages, err := unix.ParseSocketControlMessage(control[:rn])
			if err != nil || len(messages) != 1 {
				t.Fatal(messages, err)
			}
			who, err := unix.ParseUnixCredentials(&messages[0])
			if err != nil || string(data[:n]) != want.text || int(who.Pid) != want.pid || who.Uid != 0 || want.pid == os.Getpid() && who.Gid != uint32(1-i%2) {
				t.Fatalf("%q by %+v, %v; want %q by %d", data[:n], who, err, want.text, want.pid)
			}
		}
		time.Sleep(introduceEvery + time.Millisecond) // what is tested is that time passes
	}
}

// sinkOf returns where output goes, and a function that returns it when everything has arrived.
func sinkOf(t *testing.T, kind string) (sink int, finish func() []byte) {
	if kind == "file" {
		name := filepath.Join(t.TempDir(), "log")
		fd, err := unix.Open(name, unix.O_WRONLY|unix.O_APPEND|unix.O_CREAT|unix.O_CLOEXEC, 0o644)
		must(t, err)
		return fd, func() []byte {
			var last []byte
			for until := time.Now().Add(20 * time.Second); time.Now().Before(until); {
				data, err := os.ReadFile(name)
				must(t, err)
				if last = data; bytes.HasSuffix(data, []byte("newline")) {
					break
				}
				unix.Poll(nil, 5)
			}
			return last
		}
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	all := make(chan []byte)
	go func() {
		var got []byte
		data := make([]byte, 8192)
		for {
			n, err := unix.Read(pair[1], data)
			if n <= 0 || err != nil {
				all <- got
				return
			}
			if got = append(got, data[:n]...); len(got)%97 == 0 {
				unix.Poll(nil, 2)
			}
			if bytes.HasSuffix(got, []byte("newline")) {
				all <- got
				return
			}
		}
	}()
	return pair[0], func() []byte {
		select {
		case got := <-all:
			return asJournald(got)
		case <-time.After(20 * time.Second):
			t.Fatal("not all has come in 20 s")
			return nil
		}
	}
}

// asJournald leaves out empty lines.
func asJournald(got []byte) []byte {
	var lines []byte
	for line := range bytes.Lines(got) {
		if len(line) > 1 {
			lines = append(lines, line...)
		}
	}
	return lines
}

func difference(got, want []byte) string {
	a, b := bytes.Split(got, []byte("\n")), bytes.Split(want, []byte("\n"))
	for i := range min(len(a), len(b)) {
		if !bytes.Equal(a[i], b[i]) {
			return fmt.Sprintf("line %d is %.60q, want %.60q", i, a[i], b[i])
		}
	}
	return fmt.Sprintf("%d lines, want %d", len(a), len(b))
}

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
