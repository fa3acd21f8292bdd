package tunnelprobe

import "net"

// Echo sends one request to a gateway's [Port], and waits for the answer until conn's deadline.
// Members may ask, too.
func Echo(conn net.Conn) error {
	packet := message{kind: echo}.encode()
	if _, err := conn.Write(packet); err != nil {
		return err
	}
	_, err := conn.Read(packet)
	return err
}
