package containerview

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

// The variables that configure a probe. They are not reported.
const (
	Identity = "PROBE_IDENTITY" // PROJECT/SERVICE
	Listen   = "PROBE_LISTEN"   // such as "tcp:80 udp:53"
)

// The descriptors of a probe's pipes.
const (
	QuestionFD = 60
	AnswerFD   = 61
)

// Question says what to report, besides the properties of the process.
type Question struct {
	ID       int64
	Write    bool // first write to each mount, and to the container's own layer
	Mounts   []Mount
	Calls    []Call
	Settings []Topic
}

// Topic is one thing that a probe observes, such as the variable HOME.
type Topic struct {
	Kind, Subject string
	// Peer is the service that is called, or that has written a file.
	Peer string
}

// Fact is an observation.
type Fact struct {
	Topic
	Value string
}

// Answer belongs to the question with the same ID.
type Answer struct {
	ID    int64
	Facts []Fact
}

func (a *Answer) add(kind, subject, value string) {
	a.Facts = append(a.Facts, Fact{Topic{Kind: kind, Subject: subject}, value})
}

// Main runs one of the probe's commands:
//
//	serve [WORD…]  answer questions and calls, until a signal comes
//	ok             succeed
//	mark FILE      create a file
//	call ADDRESS   succeed if a probe answers there
func Main(args []string) error {
	switch {
	case len(args) > 0 && args[0] == "serve":
		return serve()
	case len(args) == 1 && args[0] == "ok":
		return nil
	case len(args) == 2 && args[0] == "mark":
		return os.WriteFile(args[1], nil, 0o644)
	case len(args) == 2 && args[0] == "call":
		_, err := greeting("tcp", args[1])
		return err
	}
	return fmt.Errorf("%q is no command; use serve, ok, mark or call", args)
}

func serve() error {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGWINCH)
	questions, _, err := pipeAt(QuestionFD)
	if err != nil {
		return err
	}
	for port := range strings.FieldsSeq(os.Getenv(Listen)) {
		network, number, _ := strings.Cut(port, ":")
		if err := greet(network, ":"+number); err != nil {
			fmt.Fprintln(os.Stderr, "probe:", err) // its callers report the consequence
		}
	}
	_, answers, err := pipeAt(AnswerFD)
	if err != nil {
		return err
	}
	go func() {
		for in := json.NewDecoder(questions); ; {
			var q Question
			if in.Decode(&q) != nil || json.NewEncoder(answers).Encode(q.Answer()) != nil {
				return
			}
		}
	}()
	received := <-stop
	if file := os.Getenv("SIGNAL_FILE"); file != "" {
		return os.WriteFile(file, []byte(received.String()), 0o644)
	}
	return nil
}

// pipeAt makes a pipe that the host can open by a known descriptor.
func pipeAt(fd int) (r, w *os.File, err error) {
	var ends [2]int
	if err := syscall.Pipe(ends[:]); err != nil {
		return nil, nil, err
	}
	hostsEnd := ends[0]
	if fd == QuestionFD {
		hostsEnd = ends[1]
	}
	err = syscall.Dup3(hostsEnd, fd, 0)
	return os.NewFile(uintptr(ends[0]), "pipe"), os.NewFile(uintptr(ends[1]), "pipe"), err
}

// greet tells each caller of an address who we are.
func greet(network, address string) error {
	identity := []byte(os.Getenv(Identity))
	if network == "udp" {
		conn, err := net.ListenPacket(network, address)
		if err != nil {
			return err
		}
		go func() {
			for {
				_, from, err := conn.ReadFrom(make([]byte, 1))
				if err != nil {
					return
				}
				_, _ = conn.WriteTo(identity, from)
			}
		}()
		return nil
	}
	listener, err := net.Listen(network, address)
	if err != nil {
		return err
	}
	go greetCallers(listener, identity)
	return nil
}

// greetCallers also tells each caller the two addresses of its connection, as we see them.
func greetCallers(listener net.Listener, identity []byte) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		_, _ = fmt.Fprintf(conn, "%s %s %s", identity, hostOf(conn.RemoteAddr()), hostOf(conn.LocalAddr()))
		conn.Close()
	}
}

// Answer observes the calling process.
func (q Question) Answer() Answer {
	a := Answer{ID: q.ID}
	a.process()
	a.layer(q.Write)
	for _, m := range q.Mounts {
		if q.Write {
			m.write()
		}
		a.mount(m, q.Mounts)
	}
	for _, topic := range q.Settings {
		a.Facts = append(a.Facts, Fact{topic, setting(topic)})
	}
	a.calls(q.Calls)
	return a
}

func identity() (project, service string) {
	project, service, _ = strings.Cut(os.Getenv(Identity), "/")
	return project, service
}
