package backends

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/pki"
)

const receiverVariable = "TEST_RECEIVER_DIR"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startReceiver runs a test again as the process of a receiver without ports, and returns its address.
func startReceiver(t *testing.T) string {
	dir := pki.Dir{Path: t.TempDir()}
	authority, err := pki.NewAuthority("c1", "test", time.Now())
	check(t, err)
	id := pki.Identity{Cluster: "c1", Role: pki.Machine, Name: "00000000000000000000000000000001"}
	certificate, key, err := authority.NewCertificate(id, nil, time.Now())
	check(t, err)
	check(t, dir.Write(pki.CACertificate, authority.CertificatePEM()))
	check(t, errors.Join(dir.Write(pki.MachineCertificate, certificate), dir.Write(pki.MachineKey, key)))

	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	socket, err := listener.File()
	check(t, err)
	defer socket.Close()
	process := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	process.Env = append(os.Environ(), "LISTEN_FDS=1", receiverVariable+"="+dir.Path)
	process.ExtraFiles = []*os.File{socket}
	check(t, process.Start())
	t.Cleanup(func() { _ = process.Wait() }) // it is killed
	return listener.Addr().String()
}

func TestReceiverWithoutPortsAnswersWhileItHasAConnection(t *testing.T) {
	if dir := os.Getenv(receiverVariable); dir != "" {
		receiver := Receiver{PKI: pki.Dir{Path: dir}, Directory: Directory(dir)}
		check(t, serve(t.Context(), "receiver", receiver, io.Discard))
		return
	}
	address := startReceiver(t)
	const step = idleCheck / 5
	for range 7 { // each connection stays open until its handshake times out
		silent, err := net.Dial("tcp", address)
		check(t, err)
		defer silent.Close()
		<-time.After(step)
	}
	call, err := net.Dial("tcp", address)
	check(t, err)
	defer call.Close()
	check(t, call.SetDeadline(time.Now().Add(step)))
	_, err = io.WriteString(call, "this is no TLS\n")
	check(t, err)
	if _, err := io.ReadAll(call); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("nobody has accepted the call")
	}
}
