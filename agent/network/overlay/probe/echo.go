package probe

import (
	"errors"
	"net"
)

// Echo sends one request to a gateway's [Port], and waits for the answer until conn's deadline.
// Members may ask, too. An older responder ignores them, so its answer to a machine is an error:
// a member's lost request then proves nothing.
func Echo(conn net.Conn) error {
	packet := message{kind: echo}.encode()
	if _, err := conn.Write(packet); err != nil {
		return err
	}
	n, err := conn.Read(packet)
	if m, _ := decode(packet[:n]); err == nil && !m.yes {
		return errors.New("its clusterd is older, and answers no members")
	}
	return err
}
