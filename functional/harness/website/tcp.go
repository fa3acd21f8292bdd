package website

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TCPCaller keeps one connection to a TCP route, behind which testdata/site answers.
type TCPCaller struct {
	net.Conn
	Answers *bufio.Reader
}

// DialRoute connects to a TCP route from outside the cluster.
func DialRoute(c *cluster.Cluster, address string) (*TCPCaller, error) {
	ctx, cancel := context.WithTimeout(c.Context(), 3*time.Second)
	defer cancel()
	conn, err := c.Lab.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	c.Cleanup(func() { conn.Close() })
	return &TCPCaller{conn, bufio.NewReader(conn)}, nil
}

// Ask returns the name of the site, or the error.
func (c *TCPCaller) Ask() string {
	c.SetDeadline(time.Now().Add(10 * time.Second))
	io.WriteString(c, "GET / HTTP/1.1\r\nHost: any\r\n\r\n")
	answer, err := http.ReadResponse(c.Answers, nil)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	return strings.TrimSpace(string(body))
}

// ConnectsTo waits until a new connection to an address gets an answer that has some text.
func ConnectsTo(c *cluster.Cluster, address, text string) (caller *TCPCaller) {
	c.Helper()
	c.Eventually(address+" answers "+text, 3*cluster.Soon, func() (string, bool) {
		var err error
		if caller, err = DialRoute(c, address); err != nil {
			return err.Error(), false
		}
		answer := caller.Ask()
		return answer, strings.Contains(answer, text)
	})
	return caller
}
